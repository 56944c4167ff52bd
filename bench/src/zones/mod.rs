//! Three modelled zones on one machine, with a network volume for each server.
//!
//! Every server listens on loopback as usual. Whoever is in another zone is given the address of a
//! [`Relay`] instead, which holds all bytes for half a round trip.

mod volumes;

pub use volumes::{Model, Speed, Volumes};

use crate::relay::Relay;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The number of zones.
pub const ZONES: usize = 3;

/// The volumes and the relays of one system.
pub struct Zones {
    /// The volumes of its servers.
    pub volumes: Volumes,
    hold: Duration,
    /// By the addresses of their servers.
    relays: Mutex<BTreeMap<SocketAddr, Relay>>,
}

/// Where the servers of a system run.
#[derive(Clone)]
pub enum Site {
    /// On the machine's own disk, with nothing between them.
    Local,
    /// Each in a zone of its own.
    Zones(Arc<Zones>),
}

impl Zones {
    /// Makes zones whose relays hold bytes for so long in each direction.
    pub fn new(model: &Model, hold: Duration) -> io::Result<Arc<Zones>> {
        Ok(Arc::new(Zones { volumes: Volumes::new(model)?, hold, relays: Mutex::default() }))
    }

    /// The address at which other zones reach a server.
    pub fn afar(&self, server: SocketAddr) -> SocketAddr {
        self.afar_at((Ipv4Addr::LOCALHOST, 0).into(), server)
    }

    /// The same for a server that needs a certain address. Only the first call chooses it.
    pub fn afar_at(&self, address: SocketAddr, server: SocketAddr) -> SocketAddr {
        let mut relays = self.relays.lock().expect("no relay has failed to open");
        relays.entry(server).or_insert_with(|| Relay::open(address, server, self.hold)).address
    }

    /// The address at which each zone reaches a system's only server for clients, which is in the
    /// first zone.
    pub fn ways_to(&self, server: SocketAddr) -> Vec<SocketAddr> {
        (0..ZONES).map(|zone| if zone == 0 { server } else { self.afar(server) }).collect()
    }
}

impl Site {
    /// The address at which the other servers reach a server.
    pub fn afar(&self, server: SocketAddr) -> SocketAddr {
        match self {
            Site::Local => server,
            Site::Zones(zones) => zones.afar(server),
        }
    }

    /// The variables of a server that uses the C library.
    pub fn environment(&self) -> BTreeMap<String, OsString> {
        match self {
            Site::Local => BTreeMap::new(),
            Site::Zones(zones) => zones.volumes.environment(),
        }
    }

    /// The command of a server that is written in Go, and so bypasses the C library.
    pub fn go_command(&self, program: impl AsRef<OsStr>) -> Command {
        match self {
            Site::Local => Command::new(program),
            Site::Zones(zones) => zones.volumes.supervised(program),
        }
    }
}
