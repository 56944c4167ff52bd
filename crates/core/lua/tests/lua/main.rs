//! Scripts whose answers come from Redis, and scripts that try to break the sandbox.

mod hostile;
mod redis;
