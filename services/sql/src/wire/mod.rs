//! MySQL's client/server protocol, as version 8.4 speaks it.
//!
//! | module | what it does |
//! | --- | --- |
//! | `packet`, `fields` | framing, and the fields of a payload |
//! | `handshake`, `login` | the packets that begin a connection, and the login |
//! | `accept` | takes a new connection through TLS and the login |
//! | `connection` | reads commands and has the session run them |
//! | `reply`, `rows` | OK, ERR and results in both encodings |
//! | `parameters` | the parameters of a prepared statement |

mod accept;
mod connection;
pub mod fields;
pub mod handshake;
mod login;
pub mod packet;
mod parameters;
mod reply;
mod rows;

pub use accept::{TlsPreamble, serve};
