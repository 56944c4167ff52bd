//! The SDK's locks on servers that are not set up by default: restricted users, no autocommit, TLS.

use lock::redis::Redis as RedisLock;
use lock::sql::{self, MariaDb, Postgres, Sql};
use lock::{Backend, Lock, Options, Settings};
use std::time::Duration;
use underpin_e2e::cluster::Servers;
use underpin_e2e::database::{Database, Kind};
use underpin_e2e::redis::Redis;
use underpin_e2e::{resp, wait};

/// One owner waits in vain, and gets the lock once the other has released it.
fn take_turns<K: Backend>(backend: impl Fn() -> K) {
    let settings = Settings { lease: Duration::from_secs(600), ..Settings::default() };
    let [mut first, mut second] = [(); 2].map(|()| backend().lock(settings.clone()));
    assert_eq!(first.acquire(wait::READY), Ok(true));
    assert_eq!(second.acquire(Duration::from_millis(200)), Ok(false));
    assert_eq!(first.release(), Ok(true));
    assert_eq!((second.acquire(wait::READY), second.release()), (Ok(true), Ok(true)));
}

/// The first row of a query's answer.
fn row(mut database: impl sql::Database, query: &str) -> Vec<String> {
    database.run(query, &[]).unwrap().rows.remove(0)
}

#[test]
fn a_redis_user_needs_no_channels() {
    let (redis, servers) = (Redis::start(&[]), Servers::start(1));
    for address in [redis.address, servers.address(0)] {
        let rules = ["ACL", "SETUSER", "app", "on", ">pw", "~*", "resetchannels", "+@all"];
        assert_eq!(resp::reply(address, &rules).text(), "OK");
        let (user, password) = (Some("app".into()), Some("pw".into()));
        let defaults = Options::new([address.to_string()]);
        let options = Options { user, password, timeout: wait::READY, ..defaults };
        take_turns(|| RedisLock::new(&options, "reports"));
    }
}

#[test]
fn mariadb_locks_work_over_tls_and_without_autocommit() {
    let mut server = Database::start(Kind::MariaDb);
    server.arguments.push("--autocommit=0".into());
    let ca = server.restart_with_tls();
    let url = format!("{}?ssl-mode=REQUIRED&ssl-ca={}", server.url(), ca.display());
    let open = |url: &str| MariaDb::new(url).unwrap();
    take_turns(|| Sql::new(open(&url), "reports"));
    assert_eq!(row(open(&url), "SELECT fence FROM underpin_locks"), ["2"]);
    assert!(row(open(&url), "SHOW STATUS LIKE 'Ssl_version'")[1].starts_with("TLS"));
    let mut untrusting = open(&format!("{}?ssl-mode=REQUIRED", server.url()));
    assert!(sql::Database::run(&mut untrusting, "SELECT 1", &[]).is_err());
}

#[test]
fn postgres_locks_work_over_tls() {
    let mut server = Database::start(Kind::Postgres);
    let ca = server.restart_with_tls();
    let url = format!("{}?sslmode=verify-full&sslrootcert={}", server.url(), ca.display());
    let open = |url: &str| Postgres::new(url).unwrap();
    take_turns(|| Sql::new(open(&url), "reports"));
    let query = "SELECT ssl::text FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    assert_eq!(row(open(&url), query), ["true"]);
    assert_eq!(row(open(&server.url()), query), ["false"]);
    let mut untrusting = open(&format!("{}?sslmode=require", server.url()));
    assert!(sql::Database::run(&mut untrusting, "SELECT 1", &[]).is_err());
}
