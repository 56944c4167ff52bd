//! Topics: their catalog, records and offsets.

use kit::Service;

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "topics", ..Service::EMPTY };
