//! The systems that are compared.

use super::client::{connect, execute};
use crate::machine;
use crate::servers::galera::Galera;
use crate::spread::Spread;
use mysql::Conn;
use std::time::Duration;
use std::{io, thread};
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;

/// The database that each subject has.
pub const DATABASE: &str = "sbtest";
/// The caches of each server, unless an option sets them.
pub const CACHES: Caches = Caches { mib: 512, rows_mib: None };
/// Underpin has written a commit's rows to their shards so long after its answer.
const APPLIER_DELAY: Duration = Duration::from_secs(6);
/// Underpin has begun to delete a version so long after it was replaced.
const COLLECTION_DELAY: Duration = Duration::from_secs(13);

/// Which system a subject is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    Underpin,
    Galera,
    MySql,
}

/// The sizes of a server's caches.
#[derive(Clone, Copy, Debug)]
pub struct Caches {
    /// Of all together.
    pub mib: usize,
    /// The part of that in Underpin's `sql.row_cache_bytes`, unless it is a third, as by default.
    pub rows_mib: Option<usize>,
}

/// One running system.
pub struct Subject {
    /// Which one it is.
    pub system: System,
    /// Where its nodes take clients.
    pub ports: Vec<u16>,
    /// Its servers.
    pub processes: Vec<u32>,
}

/// Underpin's nodes, one MySQL, and perhaps three nodes of Galera.
pub struct Comparison {
    /// Underpin's nodes.
    pub ours: SqlServers,
    /// The systems, in that order.
    pub subjects: Vec<Subject>,
    _peers: (MySql, Option<Galera>),
}

impl System {
    /// Its name on a page.
    pub fn name(self) -> &'static str {
        match self {
            System::Underpin => "Underpin",
            System::Galera => "Galera",
            System::MySql => "MySQL",
        }
    }
}

impl Subject {
    /// Creates the database in Underpin.
    pub fn underpin(nodes: &SqlServers) -> io::Result<Subject> {
        Subject::new(System::Underpin, nodes.ports.clone().collect(), nodes.servers.ids())
    }

    /// Creates the database in MySQL, and gives it as much cache as the others have.
    pub fn mysql(mysql: &MySql) -> io::Result<Subject> {
        let settings = "SET GLOBAL innodb_buffer_pool_size = 536870912, local_infile = ON";
        execute(&mut connect(mysql.address.port()), settings)?;
        Subject::new(System::MySql, vec![mysql.address.port()], vec![mysql.process.id()])
    }

    fn galera(galera: &Galera) -> io::Result<Subject> {
        let processes = galera.processes.iter().map(|it| it.id()).collect();
        Subject::new(System::Galera, galera.ports.clone(), processes)
    }

    /// Creates the database in any system.
    pub fn new(system: System, ports: Vec<u16>, processes: Vec<u32>) -> io::Result<Subject> {
        execute(&mut connect(ports[0]), &format!("CREATE DATABASE {DATABASE}"))?;
        let subject = Subject { system, ports, processes };
        subject.catch_up().map(|()| subject)
    }

    /// Connects to the database. Consecutive numbers get different nodes.
    pub fn connect(&self, number: usize) -> io::Result<Conn> {
        let mut conn = connect(self.ports[number % self.ports.len()]);
        execute(&mut conn, &format!("USE {DATABASE}")).map(|()| conn)
    }

    /// Waits until every node shows all commits. Only Galera's nodes can lag.
    pub fn catch_up(&self) -> io::Result<()> {
        for port in self.ports.iter().filter(|_| self.system == System::Galera) {
            let mut conn = connect(*port);
            execute(&mut conn, "SET wsrep_sync_wait = 1")?;
            execute(&mut conn, "SELECT COUNT(*) FROM mysql.db")?;
        }
        Ok(())
    }

    /// Waits until the shards have all commits, and the servers are idle.
    pub fn settle(&self) {
        if self.system == System::Underpin {
            thread::sleep(APPLIER_DELAY);
        }
        machine::wait_until_idle(&self.processes);
    }

    /// Waits until the versions that commits have replaced are deleted, and the servers are idle.
    pub fn clean_up(&self) {
        if self.system == System::Underpin {
            thread::sleep(COLLECTION_DELAY);
        }
        machine::wait_until_idle(&self.processes);
    }

    /// Names the system in an error.
    pub fn blame(&self, error: io::Error) -> io::Error {
        io::Error::other(format!("{}: {error}", self.system.name()))
    }
}

impl Comparison {
    /// Starts all servers.
    pub fn start(nodes: u16, caches: Caches, has_galera: bool) -> io::Result<Comparison> {
        let settings = caches.settings();
        let (ours, mysql) = (SqlServers::start_with(nodes, &settings), MySql::start(1));
        let galera = has_galera.then(Galera::start);
        let mut subjects = vec![Subject::underpin(&ours)?, Subject::mysql(&mysql)?];
        subjects.extend(galera.as_ref().map(Subject::galera).transpose()?);
        if caches.mib != CACHES.mib {
            let resize = format!("SET GLOBAL innodb_buffer_pool_size = {}", caches.mib << 20);
            let mut ports = subjects[1..].iter().flat_map(|subject| &subject.ports);
            ports.try_for_each(|port| execute(&mut connect(*port), &resize))?;
        }
        Ok(Comparison { ours, subjects, _peers: (mysql, galera) })
    }
}

impl Caches {
    /// Underpin's settings. Its other three caches share the rest in the proportions of their defaults.
    fn settings(self) -> String {
        let rows = self.rows_mib.map_or((self.mib << 20) / 3, |mib| mib << 20);
        let quarter = ((self.mib << 20) - rows) / 4;
        format!(
            "\n[storage]\nrow_cache_bytes = {}\nblock_cache_bytes = {quarter}\n\
             [sql]\nrow_cache_bytes = {rows}\nrange_cache_bytes = {quarter}\n",
            2 * quarter
        )
    }
}

/// Measures `count` subjects, given by their places, in each round. They take turns at going first.
pub fn in_turns<T>(
    rounds: usize,
    count: usize,
    mut measure: impl FnMut(usize) -> io::Result<T>,
) -> io::Result<Vec<Vec<T>>> {
    let round = |number: usize| -> io::Result<Vec<T>> {
        let turns = (0..count).map(|turn| measure((number + turn) % count));
        let mut round = turns.collect::<io::Result<Vec<T>>>()?;
        round.rotate_right(number % count);
        Ok(round)
    };
    (0..rounds).map(round).collect()
}

/// The spread of a figure over the rounds.
pub fn spread<T>(rounds: &[Vec<T>], figure: impl Fn(&[T]) -> f64) -> Spread {
    Spread::of(rounds.iter().map(|round| figure(round))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subject_goes_first_once_and_keeps_its_place() {
        let mut order = Vec::new();
        let rounds = in_turns(3, 3, |who| {
            order.push(who);
            Ok(who)
        });
        assert_eq!(order, [0, 1, 2, 1, 2, 0, 2, 0, 1]);
        assert_eq!(rounds.unwrap(), [[0, 1, 2]; 3]);
    }
}
