//! Ports for a cluster on one machine: the wanted ones, or free ones where those are taken, with
//! a word on who has them.

use crate::report::{Exit, Failed};
use crate::services;
use clap::{Arg, ArgMatches, Command};
use kit::Listener;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;

/// The first port of each listener that services declare: the flags `--NAME-port`.
#[derive(Debug)]
pub struct ServicePorts(pub Vec<(Listener, u16)>);

impl clap::Args for ServicePorts {
    fn augment_args(command: Command) -> Command {
        let flag = |Listener { name, protocol, default_port, .. }| {
            Arg::new(name)
                .long(format!("{name}-port"))
                .value_name("PORT")
                .value_parser(clap::value_parser!(u16))
                .default_value(default_port.to_string())
                .default_value_ifs(super::for_programs("0"))
                .help(format!("{protocol} clients connect here and on the next ports"))
        };
        command.args(services::listeners().into_iter().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for ServicePorts {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let port =
            |it: Listener| (it, matches.get_one(it.name).copied().unwrap_or(it.default_port));
        Ok(ServicePorts(services::listeners().into_iter().map(port).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// A bound port, and why it is not the wanted one.
#[derive(Debug)]
pub struct Bound {
    /// The socket.
    pub listener: TcpListener,
    /// Its address.
    pub address: SocketAddr,
    /// Why another port was wanted and not taken.
    pub note: Option<String>,
}

/// Binds `wanted`, or any free port if it is taken. `what` is named in the note, `flag` is how
/// to choose.
pub fn bind(wanted: SocketAddr, what: &str, flag: &str) -> Result<Bound, Failed> {
    let (ip, wanted) = (wanted.ip(), wanted.port());
    match TcpListener::bind((ip, wanted)) {
        Ok(listener) => bound(listener, None),
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            let mut bound = bound(any_on(ip)?, None)?;
            let whose = owner(wanted).map(|owner| format!(" by {owner}")).unwrap_or_default();
            let port = bound.address.port();
            bound.note = Some(format!(
                "port {wanted} is in use{whose}, so {what} listens on {port}   (change: {flag})"
            ));
            Ok(bound)
        }
        Err(error) if error.kind() == ErrorKind::AddrNotAvailable => {
            Err(Failed::new(Exit::Usage, format!("{ip} is not an address of this machine"))
                .help("use --listen 0.0.0.0, and name the address for clients with --advertise"))
        }
        Err(error) => {
            Err(Failed::new(Exit::No, format!("cannot listen on port {wanted}: {error}"))
                .help(format!("choose another with {flag}")))
        }
    }
}

/// Binds any free port on loopback.
pub fn any() -> Result<TcpListener, Failed> {
    any_on(Ipv4Addr::LOCALHOST.into())
}

fn any_on(ip: IpAddr) -> Result<TcpListener, Failed> {
    TcpListener::bind((ip, 0))
        .map_err(|error| Failed::new(Exit::No, format!("cannot listen on any port: {error}")))
}

fn bound(listener: TcpListener, note: Option<String>) -> Result<Bound, Failed> {
    let address = listener.local_addr();
    let address = address
        .map_err(|error| Failed::new(Exit::No, format!("a socket without an address: {error}")))?;
    Ok(Bound { listener, address, note })
}

/// Who listens on a port of this machine, as far as Linux tells: its name and process id.
fn owner(port: u16) -> Option<String> {
    let inodes: Vec<String> = ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .filter_map(|table| std::fs::read_to_string(table).ok())
        .flat_map(|table| listening_inodes(&table, port))
        .collect();
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    processes.map(|process| process.path()).find_map(|process| {
        let id = process.file_name()?.to_str()?.parse::<u32>().ok()?;
        if !holds(&process, &inodes) {
            return None;
        }
        let name = std::fs::read_to_string(process.join("comm")).ok()?;
        Some(format!("{} (process {id})", name.trim()))
    })
}

/// The socket inodes that listen on `port` in a table of `/proc/net/tcp`'s form.
fn listening_inodes(table: &str, port: u16) -> Vec<String> {
    const LISTEN: &str = "0A";
    let rows = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row.len() > 9 && row[3] == LISTEN)
        .filter(|row| row[1].ends_with(&format!(":{port:04X}")))
        .map(|row| row[9].to_owned())
        .collect()
}

fn holds(process: &Path, inodes: &[String]) -> bool {
    let Ok(files) = std::fs::read_dir(process.join("fd")) else { return false };
    files.flatten().filter_map(|file| std::fs::read_link(file.path()).ok()).any(|target| {
        let target = target.to_string_lossy();
        inodes.iter().any(|inode| target == format!("socket:[{inode}]"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_free_port_is_taken_as_it_is() {
        let free = any().unwrap().local_addr().unwrap();
        let bound = bind(free, "n1", "--resp-port").unwrap();
        assert_eq!((bound.address, bound.note), (free, None));
    }

    #[test]
    fn a_busy_port_falls_back_and_says_who_has_it() {
        let holder = any().unwrap();
        let busy = holder.local_addr().unwrap().port();
        let bound = bind(holder.local_addr().unwrap(), "n1", "--resp-port").unwrap();
        assert_ne!(bound.address.port(), busy);
        let note = bound.note.unwrap();
        assert!(note.starts_with(&format!("port {busy} is in use")), "{note}");
        assert!(note.contains(&format!("(process {})", std::process::id())), "{note}");
    }
}
