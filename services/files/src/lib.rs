//! Files, on S3's API.

use kit::Service;

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "files", ..Service::EMPTY };
