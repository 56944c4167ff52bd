//! A small service on the handle, and a trial of it. It knows nothing but the handle, so the tests of the
//! simulator, of the SDK and of a node's process all run this very code.

pub mod office;
pub mod trial;
