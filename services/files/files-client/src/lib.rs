//! The commands that use files, and the client that they share with jobs.
//!
//! | module | what it is about |
//! | --- | --- |
//! | [`client`] | a blocking S3 client with the command line's login |
//! | `commands` | `underpin fs` |
//! | `mount` | `underpin mount` |

pub mod client;
mod commands;
mod mount;

pub use client::{Client, Metadata, Object, Reader, Url, Writer};

use kit::Service;

/// What this crate adds to the binary.
pub const SERVICE: Service =
    Service { name: "fs", commands: &[commands::FS, mount::MOUNT], ..Service::EMPTY };
