//! What the replica stores, and the operations that change it.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `handle` | one node's handle, `Replica` |
//! | `state` | the configuration and the positions |
//! | `control` | changing the source, starting, stopping, and the status |
//! | `relay` | the relay log |
//! | `pieces` | stores a large transaction a part at a time |
//! | `stream` | reads such a transaction |
//! | `xa` | prepared XA transactions until they end |
//! | `recopy` | the tables that are to be copied again |
//! | `missing` | the stored programs that could not be created here |
//! | `progress` | how far an import has come |
//! | `hold` | waits for the applier to reach a position, and keeps it there |
//! | `exclusion` | lets one promotion or import run at a time |

pub mod control;
pub mod exclusion;
pub mod handle;
pub mod hold;
pub mod missing;
pub mod pieces;
pub mod progress;
pub mod recopy;
pub mod relay;
pub mod state;
pub mod stream;
pub mod xa;
