//! Keeps a node's settings current, and gives them to the parts that are no services.
//! [`kit::settings`] has the model, and [`kit::cluster_settings`] the store.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `declared` | the settings of the node, the gateways and the HTTP port, and how they reach those |
//! | `keeper` | reads the stored values, and makes clients wait for the first reading |
//! | `remembered` | the file that has them while the cluster is out of reach |
//! | `gateways` | the gateways' side: their values, and `CONFIG SET` |
//! | `routes` | the HTTP API, which `underpin config` and the web page use |
//! | `upgrade` | stores the keyspace notifications that were chosen before an upgrade was finalized |

mod declared;
mod gateways;
mod keeper;
mod remembered;
mod routes;
mod upgrade;

pub(crate) use declared::tune;
pub use gateways::ForGateways;
pub use keeper::FirstReading;
pub(crate) use keeper::Keeper;
pub(crate) use remembered::remembered;
pub(crate) use routes::{after_first_reading, routes};

use kit::Service;
use kit::settings::Section;

/// The declared settings of a node with these services.
pub fn sections(services: &'static [Service]) -> impl Iterator<Item = Section> {
    declared::SECTIONS
        .iter()
        .copied()
        .chain(services.iter().map(|service| (service.name, service.settings)))
}
