//! RocketMQ's protocol on topics.

use kit::Service;

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "rocketmq", ..Service::EMPTY };
