//! The schema registry, on Confluent's API.

use kit::Service;

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "schemas", ..Service::EMPTY };
