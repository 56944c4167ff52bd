//! Keeps deep statements from overflowing the stack.

/// Runs one level of a recursion, on a new stack if little is left. What is left is enough to walk
/// or evaluate an expression of the greatest height.
pub fn with_stack<T>(run: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(768 << 10, 4 << 20, run)
}
