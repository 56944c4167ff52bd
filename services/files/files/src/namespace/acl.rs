//! S3's canned ACLs, and the settings of a bucket that restrict public access.

use serde::{Deserialize, Serialize};

/// Who may use a bucket or a version besides the users whose rules allow it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Acl {
    #[default]
    Private,
    PublicRead,
    PublicReadWrite,
    AuthenticatedRead,
}

/// The four switches of S3's public access block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicBlock {
    pub refuses_acls: bool,
    pub ignores_acls: bool,
    pub refuses_policies: bool,
    pub restricts_policies: bool,
}

/// The object ownership that disables ACLs.
pub const ENFORCED: &str = "BucketOwnerEnforced";

impl PublicBlock {
    /// The switches that are on in either.
    pub fn union(self, other: PublicBlock) -> PublicBlock {
        PublicBlock {
            refuses_acls: self.refuses_acls || other.refuses_acls,
            ignores_acls: self.ignores_acls || other.ignores_acls,
            refuses_policies: self.refuses_policies || other.refuses_policies,
            restricts_policies: self.restricts_policies || other.restricts_policies,
        }
    }
}

impl Acl {
    pub const ALL: [Acl; 4] =
        [Acl::Private, Acl::PublicRead, Acl::PublicReadWrite, Acl::AuthenticatedRead];

    pub fn name(self) -> &'static str {
        match self {
            Acl::Private => "private",
            Acl::PublicRead => "public-read",
            Acl::PublicReadWrite => "public-read-write",
            Acl::AuthenticatedRead => "authenticated-read",
        }
    }

    pub fn lets_read(self, has_login: bool) -> bool {
        match self {
            Acl::Private => false,
            Acl::PublicRead | Acl::PublicReadWrite => true,
            Acl::AuthenticatedRead => has_login,
        }
    }
}
