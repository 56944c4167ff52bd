//! Connections, whatever is spoken on them.

pub mod alarm;
pub mod dial;
pub mod framing;
pub mod interim;
pub mod io;
pub mod listen;
pub mod relay;
pub mod task;
pub mod tls;

pub use kit::proxy::protocol as proxy_protocol;
