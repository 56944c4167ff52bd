//! Who may do what with a node: access control lists as ZooKeeper has them (programmer's guide,
//! "access control using ACLs").
//!
//! An entry grants some of [`READ`], [`WRITE`], [`CREATE`], [`DELETE`] and [`ADMIN`] to whoever has
//! an [`Id`]: `world:anyone`, `digest:user:hash` or `ip:10.0.0.0/8`. A connection has the id of its
//! address, and one more for each time it authenticated. `CREATE` and `DELETE` are about a node's
//! children.

use super::Error;
use std::net::IpAddr;
use std::sync::Arc;

/// May read the node and list its children.
pub const READ: u32 = 1;
/// May set its data.
pub const WRITE: u32 = 2;
/// May create children.
pub const CREATE: u32 = 4;
/// May delete children.
pub const DELETE: u32 = 8;
/// May set its list.
pub const ADMIN: u32 = 16;
/// All of that.
pub const ALL: u32 = 31;

/// Somebody: a scheme, and an id whose form is the scheme's.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// "world", "digest", "sasl", "ip", "super"; in a request "auth" too.
    pub scheme: String,
    /// The id.
    pub id: String,
}

impl Id {
    /// An id of a scheme.
    pub fn new(scheme: &str, id: &str) -> Id {
        Id { scheme: scheme.into(), id: id.into() }
    }

    pub(super) fn bytes(&self) -> usize {
        2 + self.scheme.len() + self.id.len()
    }
}

/// An entry of a list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Acl {
    /// What is granted.
    pub perms: u32,
    /// To whom.
    pub id: Id,
}

/// A list. Nodes that were created alike share it.
pub type Acls = Arc<[Acl]>;

/// Everybody may do this.
pub fn anyone(perms: u32) -> Acls {
    [Acl { perms, id: Id::new("world", "anyone") }].into()
}

/// The list of a request of somebody with `ids` as it is kept: without entries that stand there
/// twice, and with the ids that stand behind "auth".
pub fn settle(wanted: &[Acl], ids: &[Id]) -> Result<Acls, Error> {
    let mut settled = Vec::new();
    for (at, acl) in wanted.iter().enumerate() {
        if wanted[..at].contains(acl) {
            continue;
        }
        match &acl.id.scheme[..] {
            "auth" => {
                // An address proves nothing about who somebody is.
                let mut proven = ids.iter().filter(is_proven).peekable();
                proven.peek().ok_or(Error::InvalidAcl)?;
                settled.extend(proven.map(|id| Acl { perms: acl.perms, id: id.clone() }));
            }
            _ if is_valid(&acl.id) => settled.push(acl.clone()),
            _ => return Err(Error::InvalidAcl),
        }
    }
    if settled.is_empty() { Err(Error::InvalidAcl) } else { Ok(settled.into()) }
}

/// Whether somebody with `ids` may do any of `perms` where `acls` hold.
pub fn check(acls: &[Acl], perms: u32, ids: &[Id]) -> Result<(), Error> {
    let grants = |acl: &Acl| {
        let matches = |id: &Id| id.scheme == acl.id.scheme && matches(id, &acl.id.id);
        acl.perms & perms != 0 && (is_anyone(&acl.id) || ids.iter().any(matches))
    };
    let is_super = ids.iter().any(|id| id.scheme == "super");
    if acls.is_empty() || is_super || acls.iter().any(grants) { Ok(()) } else { Err(Error::NoAuth) }
}

/// The list as somebody sees it who may not change it: without the hashes of passwords.
pub fn masked(acls: &[Acl]) -> Vec<Acl> {
    let mask = |acl: &Acl| match (&acl.id.scheme[..], acl.id.id.split_once(':')) {
        ("digest", Some((user, _))) => {
            Acl { perms: acl.perms, id: Id::new("digest", &format!("{user}:x")) }
        }
        _ => acl.clone(),
    };
    acls.iter().map(mask).collect()
}

fn is_proven(id: &&Id) -> bool {
    id.scheme == "digest" || id.scheme == "sasl"
}

fn is_anyone(id: &Id) -> bool {
    id.scheme == "world" && id.id == "anyone"
}

fn is_valid(id: &Id) -> bool {
    match &id.scheme[..] {
        "world" => is_anyone(id),
        "digest" => id.id.trim_end_matches(':').split(':').count() == 2,
        "sasl" => !id.id.is_empty(),
        "ip" => Net::parse(&id.id).is_some(),
        _ => false,
    }
}

fn matches(id: &Id, entry: &str) -> bool {
    match &id.scheme[..] {
        "ip" => {
            let (address, net) = (id.id.parse(), Net::parse(entry));
            address.ok().zip(net).is_some_and(|(address, net)| net.has(address))
        }
        _ => id.id == entry,
    }
}

/// Addresses that begin with the same bits: `10.1.0.0/16`.
struct Net {
    address: IpAddr,
    bits: u32,
}

impl Net {
    fn parse(text: &str) -> Option<Net> {
        let (address, bits) = text.split_once('/').map_or((text, None), |(a, b)| (a, Some(b)));
        let address: IpAddr = address.parse().ok()?;
        let bits_max = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(bits_max), |bits| bits.parse().ok())?;
        (bits <= bits_max).then_some(Net { address, bits })
    }

    fn has(&self, address: IpAddr) -> bool {
        let differ = match (self.address, address) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            _ => return false,
        };
        differ >= self.bits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(perms: u32, scheme: &str, id: &str) -> Acl {
        Acl { perms, id: Id::new(scheme, id) }
    }

    #[test]
    fn a_list_is_settled_before_it_is_kept() {
        let ids = [Id::new("ip", "10.0.0.7"), Id::new("digest", "ann:hash")];
        let twice = [acl(READ, "auth", ""), acl(ALL, "world", "anyone"), acl(READ, "auth", "")];
        let kept = settle(&twice, &ids).unwrap();
        assert_eq!(&kept[..], [acl(READ, "digest", "ann:hash"), acl(ALL, "world", "anyone")]);
        for wrong in [
            vec![],
            vec![acl(ALL, "world", "ann")],
            vec![acl(ALL, "digest", "ann")],
            vec![acl(ALL, "digest", "ann:")],
            vec![acl(ALL, "ip", "10.0.0.0/33")],
            vec![acl(ALL, "ip", "ten")],
            vec![acl(ALL, "sasl", "")],
            vec![acl(ALL, "kerberos", "ann")],
        ] {
            assert_eq!(settle(&wrong, &ids), Err(Error::InvalidAcl), "{wrong:?}");
        }
        assert_eq!(settle(&twice, &ids[..1]), Err(Error::InvalidAcl));
    }

    #[test]
    fn an_entry_grants_what_it_says_to_whom_it_says() {
        let list = [
            acl(READ, "world", "anyone"),
            acl(WRITE, "digest", "ann:hash"),
            acl(CREATE, "ip", "10.1.0.0/16"),
            acl(CREATE, "ip", "fd00::/8"),
        ];
        let at = |address: &str| vec![Id::new("ip", address)];
        assert_eq!(check(&list, READ, &[]), Ok(()));
        assert_eq!(check(&list, READ | ADMIN, &[]), Ok(()));
        assert_eq!(check(&list, WRITE, &at("10.1.2.3")), Err(Error::NoAuth));
        assert_eq!(check(&list, WRITE, &[Id::new("digest", "ann:hash")]), Ok(()));
        assert_eq!(check(&list, WRITE, &[Id::new("digest", "ann:other")]), Err(Error::NoAuth));
        assert_eq!(check(&list, CREATE, &at("10.1.2.3")), Ok(()));
        assert_eq!(check(&list, CREATE, &at("10.2.2.3")), Err(Error::NoAuth));
        assert_eq!(check(&list, CREATE, &at("fd12::1")), Ok(()));
        assert_eq!(check(&list, ADMIN, &[Id::new("super", "")]), Ok(()));
        assert_eq!(masked(&list)[1], acl(WRITE, "digest", "ann:x"));
    }
}
