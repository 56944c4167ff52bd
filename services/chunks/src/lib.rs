//! The chunk store: immutable chunks in volume files on several nodes.
