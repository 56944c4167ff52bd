//! Tells the web page what its user may do.

use base::Bytes;
use gateway::book::Book;
use state::users::{Denied, User};
use std::sync::Arc;

/// The users as this node has last read them.
#[derive(Debug)]
pub struct Permissions(pub Arc<Book>);

impl web::Permissions for Permissions {
    fn are_known(&self) -> bool {
        self.0.generation() > 0
    }

    fn user(&self, name: &[u8]) -> Option<User> {
        self.0.with_creation(name, |user, _| user.clone())
    }

    fn judge(&self, user: &User, command: &[Bytes], bucket: &str) -> Option<Result<(), Denied>> {
        gateway::resp::judge(user, command, bucket)
    }
}
