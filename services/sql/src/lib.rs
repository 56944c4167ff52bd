//! SQL on MySQL's protocol.

use kit::Service;

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "sql", ..Service::EMPTY };
