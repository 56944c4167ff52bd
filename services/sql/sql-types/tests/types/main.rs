//! Values as MySQL computes them, and as earlier versions have stored them.

mod recorded;
mod stored;
