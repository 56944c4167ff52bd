//! Each node's processor time for a commit as the cluster grows, and the manager's share of it.
//!
//! The product does not report the manager's processor time apart from its node's. So all nodes get
//! equal shares of everything else, and the excess of the manager's node is taken for its work.

use super::client::{execute, expect, insert};
use super::options::Scale as Options;
use super::paced;
use super::shards::{self, Shard};
use super::subject::Subject;
use crate::closed_loop::Client;
use crate::op::Random;
use crate::{machine, run};
use std::fmt::Write as _;
use std::ops::Range;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::cluster;
use underpin_e2e::metrics::Metrics;
use underpin_e2e::sql::SqlServers;

/// The ids of each table.
const IDS: Range<u64> = 1_000..2_000;
const CONNECTIONS_PER_NODE: usize = 4;

/// What a node has used and done, in all or in one second.
#[derive(Clone, Copy)]
struct Usage {
    cpu_seconds: f64,
    /// The commits that it has published as the manager.
    published: f64,
    /// The batches that it has written.
    batches: f64,
}

/// What one measurement showed.
struct Found {
    /// The microseconds that each node spends on a commit, whichever node's client has sent it.
    costs_us: Vec<f64>,
    manager: usize,
    commits_per_second: f64,
    commits_per_batch: f64,
    /// The shards at the end.
    shards: Vec<Shard>,
    /// How many of them changed their leader or their nodes meanwhile.
    moved: usize,
}

/// Measures each size of cluster, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    let Options { timed, rate, warmup, .. } = options;
    let folder = run::folder(&timed.out, &timed.name)?;
    let (mut totals, mut details) = (String::new(), String::new());
    for count in (0..timed.rounds).flat_map(|_| &options.nodes) {
        let found = measure(*count, options)?;
        eprint!("{}{}", found.total_line(), found.node_lines());
        totals += &found.total_line();
        details += &found.node_lines();
    }
    let page = format!(
        "# SQL commits on more nodes\n\nA cluster of n nodes has n tables of {} rows. The tables \
         and the binlog each lie in n shards, and one more shard has the \
         manager's records. The cluster places their three replicas and their leaders. Each \
         node has {CONNECTIONS_PER_NODE} connections, and all connections send equal shares of \
         {rate} commits a second. A commit updates one random row of a random \
         table. The load is measured for {} s after {warmup} s, and what each idle node \
         uses is subtracted. All nodes share this machine.\n\n**The manager's share is an \
         estimate.** It is the excess of the manager's node over the mean of the other nodes, \
         divided by the sum of all nodes. The brackets show the same against the busiest and the \
         least busy other node. It includes the journal and the applier, \
         but not the work that the manager's own writes cause on other nodes. It holds \
         only as far as the second table shows equal leaders, replicas and requests.\n\n\
         | nodes | commits/s | commits in a batch | all nodes, µs a commit | manager's node, µs | \
         mean of the others, µs | manager's share, % | shards that moved or changed leaders |\n\
         |{}\n{totals}\n\
         | nodes | node | µs a commit | leaders | replicas | requests/s to its leaders |\n\
         |{}\n{details}\n",
        IDS.count(),
        timed.seconds,
        " --- |".repeat(8),
        " --- |".repeat(6),
    );
    run::publish(&folder, page)
}

fn measure(count: usize, options: &Options) -> io::Result<Found> {
    let nodes = SqlServers::start(count as u16);
    cluster::registered(&nodes.servers);
    let subject = Subject::underpin(&nodes)?;
    shards::split(&nodes, &borders(count));
    let mut conn = subject.connect(0)?;
    for table in 1..=count {
        execute(&mut conn, &format!("CREATE TABLE t{table} (id INT PRIMARY KEY, n INT, c TEXT)"))?;
        let row = |id| format!("{id}, 0, '{}'", "c".repeat(100));
        insert(&mut conn, &format!("t{table}"), IDS.map(row))?;
    }
    let clients = (0..count * CONNECTIONS_PER_NODE).map(|number| client(&subject, number));
    let mut clients = clients.collect::<io::Result<Vec<_>>>()?;
    machine::wait_until_idle(&subject.processes);
    let time = Duration::from_secs(options.timed.seconds as u64);
    let idle = usage_per_second(&nodes, time / 3)?;
    let watch = || {
        thread::sleep(Duration::from_secs(options.warmup as u64));
        let (before, busy) = (shards::list(&nodes)?, usage_per_second(&nodes, time)?);
        Found::of(&idle, &busy, &before, shards::list(&nodes)?)
    };
    let (found, latencies) =
        shards::expect_writes(&nodes, || paced::during(&mut clients, options.rate, watch))?;
    let sums = Vec::from_iter((1..=count).map(|table| format!("(SELECT SUM(n) FROM t{table})")));
    expect(&mut conn, &format!("SELECT {}", sums.join(" + ")), &[latencies.count()])?;
    Ok(found)
}

/// The keys that make so many shards each of the tables and of the slots.
fn borders(count: usize) -> Vec<Vec<u8>> {
    let tables = || 1..=count as u64;
    let mut keys = Vec::from_iter(tables().skip(1).map(|table| shards::index_key(table, 0)));
    keys.push(shards::RECORDS.into());
    keys.extend((0..count).map(|part| shards::slots_key(part, count)));
    keys
}

fn client(subject: &Subject, number: usize) -> io::Result<Client<'static>> {
    let (mut conn, tables) = (subject.connect(number)?, subject.ports.len() as u64);
    let mut random = Random::new(2 * number as u64);
    Ok(Box::new(move || {
        let (table, id) = (random.between(1, tables), random.between(IDS.start, IDS.end - 1));
        execute(&mut conn, &format!("UPDATE t{table} SET n = n + 1 WHERE id = {id}"))
    }))
}

/// Watches every node for a time.
fn usage_per_second(nodes: &SqlServers, time: Duration) -> io::Result<Vec<Usage>> {
    let of = |(node, process): (usize, u32)| -> io::Result<(Instant, Usage)> {
        let metrics = Metrics::of(nodes.servers.http(node))?;
        let usage = Usage {
            cpu_seconds: machine::cpu_seconds(&[process]),
            published: metrics.value("underpin_sql_commits_total"),
            batches: metrics.value("underpin_sql_written_batches_total"),
        };
        Ok((Instant::now(), usage))
    };
    let all =
        || nodes.servers.ids().into_iter().enumerate().map(of).collect::<io::Result<Vec<_>>>();
    let before = all()?;
    thread::sleep(time);
    let rates = before.into_iter().zip(all()?).map(|((began, old), (ended, new))| {
        let seconds = (ended - began).as_secs_f64();
        Usage {
            cpu_seconds: (new.cpu_seconds - old.cpu_seconds) / seconds,
            published: (new.published - old.published) / seconds,
            batches: (new.batches - old.batches) / seconds,
        }
    });
    Ok(rates.collect())
}

impl Found {
    fn of(idle: &[Usage], busy: &[Usage], old: &[Shard], shards: Vec<Shard>) -> io::Result<Found> {
        let managers = Vec::from_iter((0..busy.len()).filter(|node| busy[*node].published > 0.0));
        let [manager] = managers[..] else {
            return Err(io::Error::other(format!(
                "{} nodes have published commits",
                managers.len()
            )));
        };
        let commits = busy[manager].published;
        let cost = |node: usize| 1e6 * (busy[node].cpu_seconds - idle[node].cpu_seconds) / commits;
        let has_stayed = |new: &Shard| {
            old.iter().any(|it| (it.id, it.leader, &it.nodes) == (new.id, new.leader, &new.nodes))
        };
        Ok(Found {
            costs_us: (0..busy.len()).map(cost).collect(),
            manager,
            commits_per_second: commits,
            commits_per_batch: commits / busy.iter().map(|it| it.batches).sum::<f64>(),
            moved: shards.iter().filter(|it| !has_stayed(it)).count(),
            shards,
        })
    }

    fn total_line(&self) -> String {
        let Found { costs_us, commits_per_second, commits_per_batch, moved, .. } = self;
        let (mut others, total) = (costs_us.clone(), costs_us.iter().sum::<f64>());
        let own = others.remove(self.manager);
        others.sort_by(f64::total_cmp);
        let mean = (total - own) / others.len() as f64;
        let [share, low, high] =
            [mean, others[others.len() - 1], others[0]].map(|it| 100.0 * (own - it) / total);
        format!(
            "| {} | {commits_per_second:.0} | {commits_per_batch:.1} | {total:.0} | {own:.0} | \
             {mean:.0} | {share:.1} [{low:.1} to {high:.1}] | {moved} |\n",
            costs_us.len()
        )
    }

    fn node_lines(&self) -> String {
        let mut lines = String::new();
        for (node, cost) in self.costs_us.iter().enumerate() {
            let led = || self.shards.iter().filter(|it| it.leader == Some(node));
            let _ = writeln!(
                lines,
                "| {} | n{}{} | {cost:.0} | {} | {} | {} |",
                self.costs_us.len(),
                node + 1,
                if node == self.manager { ", **manager**" } else { "" },
                led().count(),
                self.shards.iter().filter(|it| it.nodes.contains(&node)).count(),
                led().map(|it| it.requests).sum::<i64>(),
            );
        }
        lines
    }
}
