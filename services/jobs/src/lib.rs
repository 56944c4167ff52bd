//! MapReduce jobs and their workers.

use kit::Service;

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "jobs", ..Service::EMPTY };
