//! The commands that use files: underpin fs and underpin mount.

use kit::Service;

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "fs", ..Service::EMPTY };
