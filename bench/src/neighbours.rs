//! The latency of quiet clients of every service, beside each kind of heavy request.
//!
//! The requests are those of the tests of isolation, so the measurement lies with them.

use crate::options::Timed;
use std::io;
use underpin_e2e::cluster::use_all_memory;
use underpin_e2e::isolation::Node;

pub fn run(options: &Timed) -> io::Result<()> {
    use_all_memory();
    let node = Node::start(&[], false);
    let seconds = options.seconds.to_string();
    let status = node.python().args(["measure.py", &seconds]).status()?;
    status.success().then_some(()).ok_or_else(|| io::Error::other("the measurement failed"))
}
