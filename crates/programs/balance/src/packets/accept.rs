//! The other side of direct routing: a server takes packets for an address that is the balancer's.
//!
//! It has the address on its loopback interface, and must never say so when somebody asks the network
//! who has it, or clients would find the server in place of the balancer. Both are undone at the end.

use std::net::Ipv4Addr;
use std::path::PathBuf;

/// Answer only for addresses of the interface that is asked (1), and name only those when asking (2).
const SILENCE: [(&str, &str); 2] = [("arp_ignore", "1"), ("arp_announce", "2")];

/// While this lives, this machine takes packets for the address.
#[derive(Debug)]
pub struct Accepting {
    address: Ipv4Addr,
    /// Settings as they were.
    before: Vec<(PathBuf, String)>,
    added: bool,
}

impl Accepting {
    /// Sets it up. It needs root and the program `ip`.
    pub fn start(address: Ipv4Addr) -> Result<Accepting, String> {
        let mut accepting = Accepting { address, before: Vec::new(), added: false };
        // First silence, then the address. What was done so far is undone if the rest fails.
        for (name, value) in SILENCE {
            let path = PathBuf::from("/proc/sys/net/ipv4/conf/all").join(name);
            let failed = |error: std::io::Error| {
                format!("cannot set {}: {error}; this needs root", path.display())
            };
            let before = std::fs::read_to_string(&path).map_err(failed)?;
            std::fs::write(&path, value).map_err(failed)?;
            accepting.before.push((path, before.trim().to_owned()));
        }
        ip("add", address)?;
        accepting.added = true;
        Ok(accepting)
    }
}

impl Drop for Accepting {
    fn drop(&mut self) {
        let removed = if self.added { ip("del", self.address) } else { Ok(()) };
        if let Err(problem) = removed {
            tracing::warn!(%problem, "the address could not be removed");
        }
        for (path, before) in self.before.drain(..).rev() {
            if let Err(error) = std::fs::write(&path, before) {
                tracing::warn!(path = %path.display(), %error, "a setting could not be restored");
            }
        }
    }
}

fn ip(verb: &str, address: Ipv4Addr) -> Result<(), String> {
    crate::address::ip(&["address", verb, &format!("{address}/32"), "dev", "lo"]).map(drop)
}
