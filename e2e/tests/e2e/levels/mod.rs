//! What each level of consistency excludes, on real processes: clients go from node to node, while one node is
//! stopped or killed now and then, so that copies are behind. At each level nothing happens that it excludes; at
//! the next weaker one it does, or this would prove nothing. `UNDERPIN_LEVELS_SECONDS` makes it last longer.

mod client;
mod leaderless;

use client::{Circle, Client, Letters};
use sim::check::levels::{LEVELS, Level, Story, WEAKER, What, excluded};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::number;
use underpin_e2e::resp::{Conn, Outcome};
use underpin_e2e::wait;

/// Clients of each level.
const CLIENTS: u64 = 4;

/// How often clients work until each weaker level has shown what it allows.
const ROUNDS: usize = 6;

#[test]
#[ignore = "deep tier"]
fn deep_each_level_excludes_what_it_says_and_the_next_one_does_not() {
    let mut cluster = Servers::start(3);
    let words = ["bucket", "create", leaderless::BUCKET, "--read", "1", "--write", "1"];
    cluster.tell(0, &words);
    let lasts = Duration::from_secs(number("UNDERPIN_LEVELS_SECONDS", 15));
    let mut counts = vec![vec![0; WEAKER.len()]; LEVELS.len() + 1];
    let mut reads = vec![0; counts.len()];
    for round in 0..ROUNDS {
        for (level, stories) in work(&mut cluster, lasts, round as u64).iter().enumerate() {
            let seen = stories.iter().flatten().filter(|event| event.what == What::Read);
            reads[level] += seen.count();
            counts[level].iter_mut().zip(excluded(stories, 0)).for_each(|(all, more)| *all += more);
        }
        if WEAKER.iter().enumerate().all(|(at, weaker)| counts[*weaker][at] > 0) {
            break;
        }
    }
    show(&reads, &counts);
    for (at, (name, ..)) in LEVELS[..WEAKER.len()].iter().enumerate() {
        assert_eq!(counts[at][at], 0, "{name:?} excludes what was read at that level");
        assert!(counts[WEAKER[at]][at] > 0, "what {name:?} excludes was read at no weaker level");
    }
    assert_eq!(counts[0], [0; WEAKER.len()], "strong keeps all promises");
    converged(&cluster);
}

/// Clients of all levels, and of a bucket without a leader, work for so long; what they did, by level.
fn work(cluster: &mut Servers, lasts: Duration, round: u64) -> Vec<Vec<Story>> {
    let addresses = &cluster.addresses()[..];
    let circle = |(level, takes, _): Level| Circle {
        level,
        takes,
        clients: CLIENTS,
        letters: Letters::default(),
    };
    let circles = &LEVELS.map(circle);
    let (started, ends) = (Instant::now(), &AtomicBool::new(false));
    thread::scope(|scope| {
        let mut threads: Vec<Vec<ScopedJoinHandle<Vec<Story>>>> = Vec::new();
        for circle in circles {
            let run = move |number| Client::new(circle, number, addresses, started, ends).run();
            threads.push((0..CLIENTS).map(|number| scope.spawn(move || run(number))).collect());
        }
        let mut others = Vec::new();
        for writer in 0..2 {
            let first = round * 1_000_000 + 1;
            let write = move || vec![leaderless::write((writer, first), addresses, started, ends)];
            others.push(scope.spawn(write));
            for address in addresses {
                let read = move || vec![leaderless::read(writer, *address, started, ends)];
                others.push(scope.spawn(read));
            }
        }
        threads.push(others);
        hurt(cluster, started + lasts);
        ends.store(true, Ordering::Relaxed);
        let of = |threads: Vec<ScopedJoinHandle<Vec<Story>>>| {
            threads.into_iter().flat_map(|thread| thread.join().expect("a client")).collect()
        };
        threads.into_iter().map(of).collect()
    })
}

#[test]
fn a_transaction_in_a_leaderless_bucket_runs_none_of_its_commands() {
    let cluster = Servers::start(1);
    cluster.tell(0, &["bucket", "create", "carts", "--copies", "1"]);
    let mut conn = Conn::open(cluster.addresses()[0], wait::READY).unwrap();
    conn.repeated(&["SELECT", "carts"]);
    conn.repeated(&["SET", "k", "before"]);
    conn.call(&["MULTI"]).unwrap();
    conn.call(&["SET", "k", "after"]).unwrap();
    assert!(conn.call(&["EXEC"]).unwrap().text().contains("EXECABORT"));
    assert_eq!(conn.repeated(&["GET", "k"]).text(), "before");
    // A key with the name of the command does not end the transaction, but a wrapped EXEC does.
    conn.call(&["MULTI"]).unwrap();
    assert!(!conn.call(&["WATCH", "exec"]).unwrap().text().contains("EXECABORT"));
    assert_eq!(conn.call(&["SET", "k", "after"]).unwrap().text(), "QUEUED");
    assert!(conn.call(&["LOCK.FENCED", "l", "1", "EXEC"]).unwrap().text().contains("EXECABORT"));
    assert_eq!(conn.repeated(&["GET", "k"]).text(), "before");
}

#[test]
fn flushall_is_refused_while_a_bucket_is_selected() {
    let cluster = Servers::start(1);
    cluster.tell(0, &["bucket", "create", "carts", "--copies", "1"]);
    cluster.tell(0, &["bucket", "create", "orders", "--shards", "2"]);
    let mut conn = Conn::open(cluster.addresses()[0], wait::READY).unwrap();
    let is_refused = |conn: &mut Conn, words: &[&str]| {
        format!("{:?}", conn.call(words).unwrap()).contains("a bucket is selected")
    };
    for name in ["0", "carts", "orders"] {
        conn.repeated(&["SELECT", name]);
        conn.repeated(&["SET", "k", name]);
        assert!(name == "0" || is_refused(&mut conn, &["FLUSHALL"]), "{name}");
    }
    assert!(is_refused(&mut conn, &["EVAL", "return redis.call('FLUSHALL')", "1", "k"]));
    conn.call(&["MULTI"]).unwrap();
    conn.call(&["FLUSHALL"]).unwrap();
    assert!(is_refused(&mut conn, &["EXEC"]));
    for name in ["0", "carts", "orders"] {
        conn.repeated(&["SELECT", name]);
        assert_eq!(conn.repeated(&["GET", "k"]).text(), name);
    }
}

/// Stops one node after the other for a while, and kills some.
fn hurt(cluster: &mut Servers, until: Instant) {
    let nodes = cluster.addresses().len();
    for turn in 0.. {
        thread::sleep(Duration::from_millis(250));
        if Instant::now() >= until {
            return;
        }
        let (node, away) = (turn % nodes, Duration::from_millis(500));
        if turn % 8 == 7 {
            cluster.kill(node);
            thread::sleep(away);
            cluster.start(node);
        } else {
            cluster.freeze(node);
            thread::sleep(away);
            cluster.thaw(node);
        }
    }
}

fn show(reads: &[usize], counts: &[Vec<usize>]) {
    let names = LEVELS.map(|(level, ..)| level.join(" "));
    println!("how many reads of clients at a level each level excludes:");
    println!("{:<18}{:>7}  {}", "", "reads", names[..WEAKER.len()].join("  "));
    for (at, counts) in counts.iter().enumerate() {
        let name = names.get(at).map_or("without a leader", |name| name);
        print!("{name:<18}{:>7}", reads[at]);
        counts.iter().zip(&names).for_each(|(count, name)| print!("  {count:>0$}", name.len()));
        println!();
    }
}

/// In peace all copies become the same, and each node shows it by itself.
fn converged(cluster: &Servers) {
    cluster::agree(cluster);
    let shown = |address: &SocketAddr, first: &[&str], read: &[String]| {
        let mut conn = Conn::open(*address, Duration::from_secs(2)).ok()?;
        matches!(conn.once(first), Outcome::Done(_)).then_some(())?;
        match conn.once(read) {
            Outcome::Done(reply) => Some(reply.text()),
            _ => None,
        }
    };
    let addresses = cluster.addresses();
    let same = |first: &[&str], read: &[String]| {
        let all: Option<Vec<String>> = addresses.iter().map(|it| shown(it, first, read)).collect();
        all.filter(|all| all.windows(2).all(|pair| pair[0] == pair[1]))
    };
    for writer in 0..2 {
        let read = [vec!["MGET".to_owned()], leaderless::names(writer)].concat();
        wait::until("copies without a leader to be the same", wait::READY, || {
            same(&["SELECT", leaderless::BUCKET], &read)
        });
    }
    let read = (0..CLIENTS).map(|key| format!("eventual:{key}"));
    let read: Vec<String> = ["MGET".to_owned()].into_iter().chain(read).collect();
    wait::until("eventual reads to be the same", wait::READY, || {
        same(&["UNDERPIN.CONSISTENCY", "eventual"], &read)
    });
}
