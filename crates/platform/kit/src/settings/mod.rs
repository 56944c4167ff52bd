//! Settings: how one is declared, and which value a node uses. [`crate::cluster_settings`] is the
//! cluster's store of them.
//!
//! ```
//! use underpin_kit::settings::{Alias, Setting};
//!
//! const PARTITIONS: Setting = Setting::number("partitions", 1, 4096, "1")
//!     .aliases(&[Alias::kafka("num.partitions")])
//!     .about(&["How many partitions a topic gets if its creator does not say."]);
//! ```
//!
//! That declaration makes a key of the configuration file, a row of the reference, a name for
//! `underpin config set` and `underpin apply`, and a key of Kafka's AlterConfigs. A node uses the
//! first value that it finds in this order:
//!
//! 1. the flag `--set` with which it was started,
//! 2. the value that the cluster stores,
//! 3. its environment or its file,
//! 4. the default.
//!
//! The value may change at any time, so a service asks its [`Settings`] at each use, or hands its
//! parts a [`Live`] value. A setting that it can read only at its start has [`Scope::Node`].
//!
//! | file | what it is about |
//! | --- | --- |
//! | `declaration` | a setting's type, bounds, default and scope |
//! | `alias` | its names and units in the protocols |
//! | `value` | values, and how they are read from text and JSON |
//! | `table` | the values that are in force on one node |

mod alias;
mod declaration;
mod table;
mod value;

pub use alias::{Alias, Protocol};
pub use declaration::{Kind, Scope, Setting};
pub use handle::Live;
pub use table::{Configured, Entry, Given, Origin, Section, Settings, Stored};
pub use value::Value;
