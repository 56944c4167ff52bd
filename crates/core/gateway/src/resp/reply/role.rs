//! What a node is to a client, as ROLE, HELLO and INFO show it.

use wire::resp::Out;

/// See the [module](self).
#[derive(Debug)]
pub enum Role {
    Master,
    /// The client's master is another node. This one takes its writes all the same.
    Replica {
        host: String,
        port: u16,
    },
    /// The client is on the Sentinel port. It has no master while no node is known to be up.
    Sentinel {
        master: Option<(String, u16)>,
        nodes: usize,
    },
}

impl Role {
    /// The `mode` of HELLO and INFO.
    pub fn mode(&self) -> &'static str {
        if matches!(self, Role::Sentinel { .. }) { "sentinel" } else { "standalone" }
    }

    /// Writes the reply to ROLE. A Sentinel lists the names of its masters.
    pub fn write(&self, names: &[String], out: &mut Out) {
        match self {
            Role::Master => {
                out.array(3);
                out.bulk(b"master");
                out.integer(0);
                out.array(0);
            }
            Role::Replica { host, port } => {
                out.array(5);
                out.bulk(b"slave");
                out.bulk(host.as_bytes());
                out.integer((*port).into());
                out.bulk(b"connected");
                out.integer(0);
            }
            Role::Sentinel { .. } => {
                out.array(2);
                out.bulk(b"sentinel");
                out.array(names.len());
                names.iter().for_each(|name| out.bulk(name.as_bytes()));
            }
        }
    }
}
