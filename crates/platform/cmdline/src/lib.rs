//! What the commands of the `underpin` binary share, in whichever crate they are.
//!
//! [`kit::cli`] declares a service's commands and has their errors and tables. This crate adds the
//! parts that need a client, a terminal or the operating system.
//!
//! | module | what it is about |
//! | --- | --- |
//! | [`connect`] | the connection flags |
//! | [`address`] | Redis URLs |
//! | [`remote`], [`session`] | how a command reaches a node's HTTP port |
//! | [`http`] | single requests to other ports, and a command's own HTTP port |
//! | [`tree`] | the connection flags and errors of the coordination tree |
//! | [`progress`] | progress bars |
//! | [`text`] | text files in any encoding of Unicode |
//! | [`signals`], [`logs`], [`descriptors`] | what a command that keeps running needs |

pub mod address;
pub mod connect;
pub mod descriptors;
pub mod http;
pub mod logs;
pub mod progress;
pub mod remote;
pub mod session;
pub mod signals;
pub mod text;
pub mod tree;

/// What a command ends with.
pub type Done = Result<(), kit::cli::report::Failed>;
