//! The example's transfers between MariaDB and PostgreSQL, with and without faults.

use super::{coordinators, python, succeed};
use std::process::Command;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::database::{Database, Kind};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::{http, wait};

/// The two banks and their two relays.
struct Example {
    folder: Folder,
    port: u16,
    programs: Vec<(Command, Process)>,
}

/// The example's own client, and then a few transfers in each way with an audit.
pub fn without_faults(servers: &Servers, databases: &[Database]) {
    let example = Example::start(servers, databases);
    let mut pay = python("../../examples/transfer/pay.py", servers, databases);
    pay.args(["saga", "10", "--payer-bank", &example.bank(0), "--payee-bank", &example.bank(1)]);
    let said = succeed(pay.args(["--coordinator", &format!("http://{}", servers.http(0))]));
    assert!(said.ends_with("was accepted\n"), "{said}");
    succeed(&mut example.transfers(servers, databases, 10, 2));
}

/// `UNDERPIN_TRANSFERS` sets the number in each way, `UNDERPIN_CLIENTS` how many run at a time, and
/// `UNDERPIN_KILL_EVERY` how many transfers lie between two kills.
#[test]
#[ignore = "deep tier"]
fn deep_transfers_keep_every_balance_while_everything_is_killed() {
    let mut servers = coordinators(3).set("coordinator.timeout_ms=10000").started();
    let mut databases = [Kind::MariaDb, Kind::Postgres].map(Database::start);
    let mut example = Example::start(&servers, &databases);
    let count = place::number("UNDERPIN_TRANSFERS", 10_000);
    let clients = place::number("UNDERPIN_CLIENTS", 8);
    let between_kills = place::number("UNDERPIN_KILL_EVERY", 500) as usize;
    let mut command = example.transfers(&servers, &databases, count, clients);
    let mut transfers = Process::start(&mut command, &example.folder.join("transfers"));
    let mut kills = 0;
    // Kills follow the transfers and not the clock, so a slow machine gets no more of them.
    while transfers.ended().is_none() && !transfers.out().contains("transfers done") {
        if transfers.out().matches("progress").count() * 100 < (kills + 1) * between_kills {
            std::thread::sleep(Duration::from_millis(200));
            continue;
        }
        match (kills % 3, kills / 3) {
            (0, round) => {
                servers.kill(round % 3);
                servers.start(round % 3);
                cluster::ready(&servers);
            }
            (1, round) => example.kill_and_restart(round % 4),
            (_, round) => databases[round % 2].kill_and_restart(),
        }
        kills += 1;
    }
    let status = transfers.wait(Duration::from_secs(1800));
    println!("{}{kills} kills", transfers.out().replace("progress\n", ""));
    assert!(status.success(), "{}", transfers.log());
}

impl Example {
    fn start(servers: &Servers, databases: &[Database]) -> Example {
        let (folder, port) = (Folder::new("transfer"), place::ports(2));
        let mut example = Example { folder, port, programs: Vec::new() };
        for (side, (name, balance)) in [("bob", 10_000_000), ("smith", 0)].into_iter().enumerate() {
            let mut bank = python("../../examples/transfer/bank.py", servers, databases);
            let (url, port) = (databases[side].url(), (port + side as u16).to_string());
            bank.args(["--database", &url, "--port", &port, &format!("{name}={balance}")]);
            bank.args((1..50).map(|number| format!("{name}{number}={balance}")));
            example.add(bank);
        }
        for (side, database) in databases.iter().enumerate() {
            let outbox = |verb| {
                let mut command = Command::new(place::underpin());
                command.args(["outbox", verb, "--database", &database.url()]);
                command
            };
            succeed(&mut outbox("init"));
            let mut relay = outbox("relay");
            relay.args(["--to", &format!("{}/messages/{{topic}}", example.bank(1 - side))]);
            example.add(relay);
        }
        (0..2).for_each(|side| example.wait_for_bank(side));
        example
    }

    fn add(&mut self, mut command: Command) {
        let process =
            Process::start(&mut command, &self.folder.join(&self.programs.len().to_string()));
        self.programs.push((command, process));
    }

    fn kill_and_restart(&mut self, index: usize) {
        let (command, process) = &mut self.programs[index];
        process.kill();
        *process = Process::start(command, &self.folder.join(&index.to_string()));
        if index < 2 {
            self.wait_for_bank(index);
        }
    }

    fn wait_for_bank(&self, side: usize) {
        let address = ([127, 0, 0, 1], self.port + side as u16).into();
        wait::until("a bank", wait::READY, || http::get(address, "/").ok());
    }

    fn bank(&self, side: usize) -> String {
        format!("http://127.0.0.1:{}", self.port + side as u16)
    }

    fn transfers(
        &self,
        servers: &Servers,
        databases: &[Database],
        count: u64,
        clients: u64,
    ) -> Command {
        let mut command = python("transfers.py", servers, databases);
        command.args([count.to_string(), clients.to_string(), self.bank(0), self.bank(1)]);
        command
    }
}
