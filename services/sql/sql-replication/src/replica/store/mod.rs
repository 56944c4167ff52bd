//! What the replica stores, and the operations that change it.

pub mod barrier;
pub mod catch_up;
pub mod control;
pub mod copies;
pub mod exclusion;
pub mod handle;
pub mod missing;
pub mod pause;
pub mod pieces;
pub mod progress;
pub mod recopy;
pub mod relay;
pub mod state;
pub mod stream;
pub mod xa;
