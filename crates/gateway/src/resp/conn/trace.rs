//! Which requests of a connection are traced.

use api::trace;

/// What a connection wants to be traced.
#[derive(Clone, Copy, Debug)]
pub struct Wish {
    pub context: trace::Context,
    /// All requests from now on, not only the next.
    pub all: bool,
}

impl Wish {
    /// All that it asks, as steps of this one.
    pub fn all(context: trace::Context) -> Wish {
        Wish { context, all: true }
    }
}
