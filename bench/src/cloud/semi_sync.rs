//! MySQL 8.4 with one semi-synchronous replica.
//!
//! The source syncs its redo log and its binlog at each commit, and then waits until the replica has
//! written the transaction to its relay log. By default the replica does not sync that.

use crate::sql::{connect, execute, expect};
use crate::zones::Site;
use mysql::Conn;
use mysql::prelude::Queryable;
use std::{io, thread};
use underpin_e2e::mysql::MySql;
use underpin_e2e::wait;

/// The arguments of both servers. InnoDB writes through the page cache and without asynchronous
/// I/O, because the model of a volume sees only such writes. The source never stops waiting for the
/// replica.
pub const ARGUMENTS: [&str; 6] = [
    "--innodb-flush-method=fsync",
    "--innodb-use-native-aio=OFF",
    "--innodb-buffer-pool-size=512M",
    "--plugin-load-add=semisync_source.so;semisync_replica.so",
    "--rpl-semi-sync-source-timeout=3600000",
    "--rpl-semi-sync-replica-enabled=ON",
];

/// The running servers.
pub struct SemiSync {
    /// The one that takes clients.
    pub source: MySql,
    replica: MySql,
}

impl SemiSync {
    /// Starts both, and waits until the replica acknowledges.
    pub fn start(site: &Site) -> io::Result<SemiSync> {
        let start = |id| MySql::start_with(id, &ARGUMENTS, &site.environment());
        let (source, replica) = thread::scope(|scope| {
            let replica = scope.spawn(|| start(2));
            (start(1), replica.join().expect("the replica starts"))
        });
        let servers = SemiSync { source, replica };
        let (mut source, mut replica) = (conn(&servers.source), conn(&servers.replica));
        execute(&mut source, "SET GLOBAL rpl_semi_sync_source_enabled = ON")?;
        let port = site.afar(servers.source.address).port();
        let follow = format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
             SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1"
        );
        execute(&mut replica, &follow)?;
        execute(&mut replica, "START REPLICA")?;
        wait::until("a semi-synchronous replica", wait::READY, || {
            expect(&mut source, &status("clients"), &[1]).ok()
        });
        Ok(servers)
    }

    /// Waits until the replica has applied all that the source has committed.
    pub fn catch_up(&self) -> io::Result<()> {
        let done = conn(&self.source).query_first("SELECT @@gtid_executed");
        let done: String = done.map_err(io::Error::other)?.unwrap_or_default();
        let wait = format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{done}', 120)");
        expect(&mut conn(&self.replica), &wait, &[0])
    }

    /// From now on, the replica syncs its relay log before it acknowledges.
    pub fn sync_relay_log(&self) -> io::Result<()> {
        execute(&mut conn(&self.replica), "SET GLOBAL sync_relay_log = 1")
    }

    /// Fails if the source has answered a commit that the replica had not acknowledged.
    pub fn check(&self) -> io::Result<()> {
        expect(&mut conn(&self.source), &status("no_tx"), &[0])
    }
}

fn conn(server: &MySql) -> Conn {
    connect(server.address.port())
}

fn status(name: &str) -> String {
    format!(
        "SELECT variable_value FROM performance_schema.global_status \
         WHERE variable_name = 'Rpl_semi_sync_source_{name}'"
    )
}
