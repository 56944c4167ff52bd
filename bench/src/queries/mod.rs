//! Analytical and everyday queries beside MySQL 8.4: the processor time and the rows that each
//! takes. The tables and the queries are the SQL files in this folder, which [`script`] reads.

mod page;
mod script;
mod server;

use crate::options::Queries as Options;
use crate::{machine, run};
use mysql::prelude::Queryable;
use page::Outcome;
use script::Statement;
use server::{Cost, Server};
use std::{io, thread};
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

/// Lets MySQL's cache hold all data, and spares its load the syncs.
const MYSQL_SETTINGS: &str = "SET GLOBAL innodb_buffer_pool_size = 1073741824, \
    innodb_redo_log_capacity = 1073741824, sync_binlog = 0, innodb_flush_log_at_trx_commit = 0";

/// Measures, and writes the tables. It fails at the end if a query has not got MySQL's answer.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let parts = script::PARTS.map(|(title, file)| (title, chosen(options, file)));
    if parts.iter().all(|(_, queries)| queries.is_empty()) {
        return Err(io::Error::other("--only matches no name in bench/src/queries/*.sql"));
    }
    let (mut started_nodes, mut started_mysql) = (None, None);
    let (port, processes) = options.underpin.clone().unwrap_or_else(|| {
        underpin_e2e::cluster::use_all_memory();
        let nodes = started_nodes.insert(SqlServers::start(options.nodes));
        (nodes.ports.start, nodes.servers.ids())
    });
    let ours = Server { port, processes, is_mysql: false, options };
    let (port, processes) = options.mysql.clone().unwrap_or_else(|| {
        let mysql = started_mysql.insert(MySql::start(1));
        (mysql.address.port(), vec![mysql.process.id()])
    });
    let mysql = Server { port, processes, is_mysql: true, options };
    if started_mysql.is_some() {
        let mut conn = wait::until("MySQL", wait::READY, || mysql.connect(wait::READY).ok());
        conn.query_drop(MYSQL_SETTINGS).map_err(io::Error::other)?;
    }
    load(&ours, &mysql)?;
    let parts = parts.map(|(title, queries)| {
        let outcome = |query: &Statement| Outcome {
            name: query.name().to_owned(),
            costs: compare(&ours, &mysql, query),
        };
        let outcomes = queries.iter().map(outcome).inspect(|it| eprintln!("{}", it.row()));
        (title, Vec::from_iter(outcomes))
    });
    run::publish(&folder, page::page(options, &parts))?;
    match parts.iter().flat_map(|(_, outcomes)| outcomes).filter(|it| it.costs.is_err()).count() {
        0 => Ok(()),
        count => Err(io::Error::other(format!("{count} queries have not got MySQL's answer"))),
    }
}

fn chosen(options: &Options, file: &str) -> Vec<Statement> {
    let mut queries = script::parse(file, options.size);
    queries.retain(|query| options.only.iter().any(|part| query.name().contains(part.as_str())));
    queries
}

fn load(ours: &Server, mysql: &Server) -> io::Result<()> {
    let load = |name: &str, server: &Server| -> io::Result<()> {
        server.load().map_err(|error| io::Error::other(format!("loading {name}: {error}")))?;
        machine::wait_until_idle(&server.processes);
        eprintln!("{name} is loaded: port {}, processes {:?}", server.port, server.processes);
        Ok(())
    };
    thread::scope(|scope| {
        let other = scope.spawn(|| load("MySQL", mysql));
        load("Underpin", ours).and(other.join().expect("loading MySQL"))
    })
}

fn compare(ours: &Server, mysql: &Server, query: &Statement) -> Result<[Cost; 2], String> {
    let expected = mysql.measure(query).map_err(|error| format!("MySQL fails: {error}"))?;
    let seen = ours.measure(query).map_err(|error| format!("**fails**: {error}"))?;
    let rows = seen.answer.len().max(expected.answer.len());
    match (0..rows).find(|&at| seen.answer.get(at) != expected.answer.get(at)) {
        None => Ok([seen, expected]),
        Some(at) => {
            let [seen, expected] = [&seen, &expected]
                .map(|cost| cost.answer.get(at).map_or("nothing", String::as_str));
            Err(format!("**wrong answer** in row {}: {seen} instead of {expected}", at + 1))
        }
    }
}
