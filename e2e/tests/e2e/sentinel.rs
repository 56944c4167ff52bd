//! What Sentinel clients see: roles, events, and the port that is only a Sentinel.

use crate::discovery::{GET_MASTER, LOGIN, Stage};
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::redis::Redis;
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::wait;

fn start() -> Stage {
    Stage::start_with(false, "", &Vec::from_iter((place::ports(3)..).take(3)))
}

/// A connection of the application's user, which has named its library.
fn open(address: SocketAddr, library: &str) -> Conn {
    let mut conn = Conn::open(address, wait::READY).unwrap();
    conn.accepted(&LOGIN);
    conn.accepted(&["CLIENT", "SETINFO", "lib-name", library]);
    conn
}

fn call(conn: &mut Conn, line: &str) -> Reply {
    conn.call(&Vec::from_iter(line.split(' '))).unwrap()
}

#[test]
fn an_applications_user_sees_roles_and_events_that_agree() {
    let stage = start();
    let (old, addresses) = (stage.master(false), stage.servers.addresses());
    let roles = |library| {
        Vec::from_iter(addresses.iter().map(|address| {
            let conn = &mut open(*address, library);
            let role = call(conn, "ROLE").items()[0].text();
            assert!(call(conn, "INFO replication").text().contains(&format!("role:{role}")));
            role
        }))
    };
    let mut expected = ["slave"; 3];
    expected[old] = "master";
    wait::until("one master with two replicas", wait::READY, || {
        let replicas = call(&mut open(addresses[old], "reader"), "SENTINEL REPLICAS mymaster");
        let is_up = |it: &&Reply| it.field("flags").is_some_and(|flags| flags.text() == "slave");
        let count = replicas.items().iter().filter(is_up).count();
        (count == 2 && roles("reader") == expected).then_some(())
    });
    assert_eq!(roles("with-one-address"), ["master"; 3]);
    check_what_needs_no_rule(&stage, (old + 1) % 3);

    let mut sentinel = open(stage.sentinels[old], "reader");
    assert!(call(&mut sentinel, "GET shop:a").text().contains("only a Sentinel"));
    let too_long = call(&mut sentinel, &format!("SUBSCRIBE {}", "x".repeat(10_000)));
    assert!(too_long.text().contains("the Sentinel port allows 8192"), "{too_long:?}");
    let others = call(&mut sentinel, "SENTINEL SENTINELS mymaster");
    let ports = others.items().iter().map(|it| it.field("port").unwrap().text());
    assert!(ports.eq(stage.sentinels.iter().map(|it| it.port().to_string())), "{others:?}");
    call(&mut sentinel, "PSUBSCRIBE *");
    let mut by_name = open(addresses[old], "reader");
    by_name.accepted(&["SUBSCRIBE", "+switch-master"]);
    let mut by_pattern = Conn::open(addresses[old], wait::READY).unwrap();
    for line in ["SENTINEL SLAVES mymaster", "PSUBSCRIBE +*"] {
        call(&mut by_pattern, line);
    }
    assert_eq!(resp::ask_patiently(addresses[0], &["PUBLISH", "orders", "1"]).number(), Some(0));
    resp::reply(addresses[old], &GET_MASTER);
    resp::ask_patiently(addresses[old], &["UNDERPIN.NODE", "DRAIN", &(old + 1).to_string()]);
    let next = |conn: &mut Conn| {
        let texts = Vec::from_iter(conn.receive().unwrap().items().iter().map(Reply::text));
        texts[texts.len() - 2..].join(" ")
    };
    let heard = [&mut by_name, &mut by_pattern, &mut sentinel].map(next);
    let [old, new] = [
        addresses[old].port().to_string(),
        resp::reply(addresses[old], &GET_MASTER).items()[1].text(),
    ];
    assert_ne!(new, old);
    assert_eq!(heard, [&format!("+switch-master mymaster 127.0.0.1 {old} 127.0.0.1 {new}")[..]; 3]);
    let down = format!("+sdown slave 127.0.0.1:{old} 127.0.0.1 {old} @ mymaster 127.0.0.1 {new}");
    assert_eq!(next(&mut sentinel), down);
}

/// Discovery shows no more than the nodes, and does not change what another user sees.
fn check_what_needs_no_rule(stage: &Stage, replica: usize) {
    let (address, sentinel) = (stage.servers.address(replica), stage.sentinels[replica]);
    let shop = &mut open(address, "shared");
    for line in [
        "INFO",
        "INFO server keyspace",
        "CLIENT LIST",
        "PSUBSCRIBE *",
        "PSUBSCRIBE +switch-master",
        "SSUBSCRIBE +switch-master",
        "SUBSCRIBE +switch-master orders",
    ] {
        assert!(call(shop, line).text().starts_with("NOPERM"), "{line}");
    }
    let info = call(shop, "INFO server").text();
    assert!(info.ends_with("redis_mode:standalone\r\n"), "{info}");
    let info = call(&mut open(sentinel, "shared"), "INFO everything").text();
    assert!(info.contains("redis_mode:sentinel\r\n\r\n# Sentinel"), "{info}");
    assert!(call(&mut open(sentinel, "shared"), "CLIENT LIST").text().starts_with("NOPERM"));

    let admin = &mut Conn::open(address, wait::READY).unwrap();
    call(admin, "CLIENT SETINFO lib-name shared");
    call(shop, "SENTINEL REPLICAS mymaster");
    assert_eq!(call(admin, "ROLE").items()[0].text(), "master");
    // A client may have one login for the Sentinels, and another for the data.
    for line in ["CLIENT SETINFO lib-name with-two-logins", "SENTINEL REPLICAS mymaster"] {
        call(admin, line);
    }
    assert_eq!(call(&mut open(address, "with-two-logins"), "ROLE").items()[0].text(), "slave");
}

#[test]
fn the_sentinel_ports_ask_for_a_login() {
    let port = place::ports(1);
    let sentinel = SocketAddr::from(([127, 0, 0, 1], port));
    let servers = Servers::formatted(1).set(&format!("listen.sentinel={sentinel}")).started();
    resp::ask_patiently(servers.address(0), &["ACL", "SETUSER", "default", ">secret"]);
    for address in [servers.address(0), sentinel] {
        let is_closed = || resp::reply(address, &["ROLE"]).text().starts_with("NOAUTH");
        wait::until("the password", wait::READY, || is_closed().then_some(()));
        let conn = &mut Conn::open(address, wait::READY).unwrap();
        for line in ["SENTINEL MASTERS", "INFO server", "SUBSCRIBE +switch-master", "HELLO 2"] {
            assert!(call(conn, line).text().starts_with("NOAUTH"), "{line}");
        }
        conn.accepted(&["AUTH", "secret"]);
        assert_eq!(conn.accepted(&["SENTINEL", "MASTERS"]).items().len(), 1);
    }
}

/// What the clients that cannot be installed send to a Sentinel, by their sources.
const TO_A_SENTINEL: [(&str, &str); 6] = [
    (
        "Jedis",
        "SENTINEL get-master-addr-by-name mymaster; SUBSCRIBE +switch-master; PING; UNSUBSCRIBE; UNSUBSCRIBE",
    ),
    (
        "Lettuce",
        "HELLO 2; CLIENT SETNAME app; SENTINEL master mymaster; SENTINEL slaves mymaster; PSUBSCRIBE *; GET a; PUNSUBSCRIBE *",
    ),
    (
        "Redisson",
        "PING; SENTINEL get-master-addr-by-name other; SENTINEL slaves mymaster; SENTINEL master other",
    ),
    (
        "go-redis",
        "HELLO 2; SENTINEL replicas mymaster; SUBSCRIBE +switch-master; SUBSCRIBE +replica-reconf-done",
    ),
    (
        "StackExchange.Redis",
        "SENTINEL masters; INFO replication; INFO server; PING; SENTINEL sentinels other; \
         SUBSCRIBE __Booksleeve_MasterChanged; SUBSCRIBE +switch-master; SUBSCRIBE +sentinel",
    ),
    ("redis-rs", "ROLE; SENTINEL MASTERS; SENTINEL SLAVES mymaster; INFO sentinel; SELECT 1"),
];
/// What they send to the master and its replicas to check their roles.
const TO_A_SERVER: &str = "ROLE; INFO replication; INFO server; HELLO 2";

/// The fields that one of those clients reads.
const FIELDS: &str = "flags role-reported master-link-status slave-priority mode role redis_mode \
                      master_link_status master_host ip sentinel_masters";

/// A reply without what differs between two correct servers: ports, names, counts and versions.
fn essence(reply: &Reply) -> String {
    let is_read = |name: &str| FIELDS.split(' ').any(|it| it == name);
    match reply {
        Reply::Error(text) => String::from_iter(text.chars().take(19)),
        Reply::Bulk(_) if reply.text().starts_with('#') => {
            let text = reply.text();
            String::from_iter(text.lines().filter(|it| is_read(it.split(':').next().unwrap())))
        }
        Reply::Array(items) if items.len() >= 10 => {
            format!("{:?}", Vec::from_iter(FIELDS.split(' ').map(|it| reply.field(it))))
        }
        Reply::Array(items) if items.first().is_some_and(|it| it.text() == "master") => {
            "master".into()
        }
        Reply::Array(items) => {
            let mut parts = Vec::from_iter(items.iter().map(essence));
            parts.dedup();
            format!("{parts:?}")
        }
        Reply::Integer(_) => "an integer".into(),
        Reply::Bulk(_) if reply.number().is_some() => "digits".into(),
        other => format!("{other:?}"),
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_clients_exchanges_are_answered_as_by_a_real_sentinel() {
    let master = Redis::start(&["--repl-diskless-sync-delay", "0"]);
    let replica = Redis::start(&["--replicaof", "127.0.0.1", &master.address.port().to_string()]);
    let (folder, real) =
        (Folder::new("sentinel"), SocketAddr::from(([127, 0, 0, 1], place::ports(1))));
    let config = format!(
        "bind 127.0.0.1\nport {}\nsentinel monitor mymaster 127.0.0.1 {} 1\n",
        real.port(),
        master.address.port()
    );
    std::fs::write(folder.join("sentinel.conf"), config).unwrap();
    let mut command = Command::new(place::redis_server());
    command.args(["sentinel.conf", "--sentinel"]).current_dir(folder.path());
    let _sentinel = Process::start(&mut command, &folder.join("log"));
    wait::until("the real replica", wait::READY, || {
        let replicas = resp::ask(real, &["SENTINEL", "REPLICAS", "mymaster"]).ok()?;
        (replicas.items().first()?.field("master-link-status")?.text() == "ok").then_some(())
    });

    let stage = start();
    let ours = stage.master(false);
    let compare = |who: &str, lines: &str, [here, there]: [SocketAddr; 2]| {
        let mut conns = [open(here, "replayed"), Conn::open(there, wait::READY).unwrap()];
        for line in lines.split("; ") {
            let [here, there] = conns.each_mut().map(|conn| essence(&call(conn, line)));
            assert_eq!(here, there, "{who}: {line}");
        }
    };
    for (client, lines) in TO_A_SENTINEL {
        compare(client, lines, [stage.sentinels[0], real]);
    }
    compare("a reader", "SENTINEL slaves mymaster", [stage.servers.address(ours), real]);
    compare("the master", TO_A_SERVER, [stage.servers.address(ours), master.address]);
    compare("a replica", TO_A_SERVER, [stage.servers.address((ours + 1) % 3), replica.address]);
}
