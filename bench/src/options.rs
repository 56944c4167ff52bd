//! What a run measures, as its command line says.

use crate::case::{At, Case, Distribution, Pace, Workload};
use crate::locks::Kind;
use crate::plan::{self, Part};
use crate::redis::cases;
use crate::subject::Subject;
use std::env;
use std::time::Duration;

/// What `underpin-bench --help` prints.
pub const HELP: &str = "\
cargo xtask bench services [OPTIONS]  one workload of each service beside its peer, in one table; options as ids
cargo xtask bench cloud [OPTIONS]     keys, S3 and SQL in three modelled zones on network volumes, beside the peers
cargo xtask bench kv [OPTIONS]        throughput, latency, CPU and memory beside the peers
cargo xtask bench recovery [OPTIONS]  time without acknowledged writes after the leader is killed
cargo xtask bench plot FOLDER         page and plots of a folder's raw data again
cargo xtask bench tree [OPTIONS]      the coordination tree beside ZooKeeper, with sessions, watches, locks
cargo xtask bench ids [OPTIONS]       how fast ids are made, in a program and by a cluster
cargo xtask bench jobs [OPTIONS]      word count and sort beside PySpark, Dask and coreutils; memory; a small job
cargo xtask bench encodings [OPTIONS] Avro, Protobuf, Thrift and JSON in size and speed; options as ids
cargo xtask bench locks [OPTIONS]     locks in databases, Redis, ZooKeeper and Underpin: cost, and who lets two in
cargo xtask bench balance [OPTIONS]   the load balancer beside nginx, HAProxy and nsd; a slow server
cargo xtask bench tls [OPTIONS]       a client with a password, with TLS and without, beside Redis; options as ids
cargo xtask bench files [OPTIONS]     PUT, GET and listings of S3 beside MinIO, both syncing
cargo xtask bench levels [OPTIONS]    each level of consistency, R and W of buckets without a leader, and Redis
cargo xtask bench redis [OPTIONS]     one node beside Redis and Valkey: redis-benchmark's commands, a large sorted set
cargo xtask bench account [OPTIONS]   where the time of a request goes, beside Redis; needs perf; options as redis
cargo xtask bench scale [OPTIONS]     3, 5 and 9 nodes, and latency during rebalancing; options as ids
cargo xtask bench cold [OPTIONS]      a node with ten times as much data as cache; options as ids
cargo xtask bench size [OPTIONS]      the bytes that tables write and keep, at two sizes beside Kvrocks
cargo xtask bench topics [OPTIONS]    producing to a topic beside NATS JetStream, both syncing; options as ids
cargo xtask bench neighbours [--seconds N]  quiet clients of every service beside heavy requests
cargo xtask bench messages [OPTIONS]  a half message with its commit beside a plain one; options as ids
cargo xtask bench one-commit [OPTIONS] a message in a SQL transaction beside MySQL's outbox; options as ids
cargo xtask bench sagas [OPTIONS]     two-step sagas beside the same commits in PostgreSQL; options as ids
cargo xtask bench sql [OPTIONS]       sysbench on a table of many shards, beside three Galera nodes and one MySQL
cargo xtask bench sql-orders [OPTIONS] a load like TPC-C with its consistency conditions, beside the same peers
cargo xtask bench sql-large [OPTIONS] large statements on one node beside MySQL, and small commits during one
cargo xtask bench sql-scale [OPTIONS] each node's processor time for a commit, on 3, 5 and 9 nodes
cargo xtask bench queries [OPTIONS]   analytical and everyday SQL queries beside MySQL: processor time and rows read
cargo xtask million [--keys N]        a million keys: figures, and turns within their bounds
cargo xtask unique-ids [--ids N]      ids of servers that are killed again and again: none twice

kv measures a cluster of three underpin servers, each syncing before it acknowledges, beside peers.
Subjects take turns, A B B A …; each turn starts fresh servers and runs every case: every workload
with every one of the numbers in the lists. Results go to bench/results/NAME/.

  --peers LIST        of redis, redis-everysec, valkey-waitaof, etcd, zookeeper, nats, nats-always,
                      echo; or none                                     [redis]
  --suite NAME        goals, tree, grpc, ycsb or curves: cases of that name, instead of those below
  --parts LIST        of a suite only these: speed, memory, connections, values, tree     [all]
  --workloads LIST    of set, get, mixed (half each), mostly-get (one set in ten), create, ycsb-a
                      to ycsb-f, and of Underpin alone id and ids (a thousand at once)
                                                                        [set,get,mixed]
  --connections LIST  connections of the load generator                 [64]
  --pipeline LIST     requests in flight on each, at most               [1]
  --value LIST        bytes of a value                                  [100]
  --keys LIST         keys that are there before                        [100000]
  --dist LIST         how keys are drawn: uniform, zipfian              [uniform]
  --at LIST           where clients are: leader, spread (over all)      [spread]
  --pace LIST         closed; a number of requests a second; or half, of what the same subject does
                      in the closed loop                                [closed]
  --seconds N         measured seconds of each case                     [10]
  --warmup N          seconds before, not measured                      [2]
  --rounds N          turns of each subject                             [5]
  --floors yes|no     what the machine allows, measured beside: echo, one writer that syncs, look-ups
                      in a hash map                                     [yes]
  --name NAME         what the results are called                       [kv, or the suite]
  --out DIR           where they go                                     [bench/results]

goals takes the peers that it needs, nats-always only if UNDERPIN_NATS_SERVER names a nats-server
that knows `sync_interval: always`, and recovery with it.

cloud models three zones and a network volume for each server. It needs cc.

  --only LIST         of set, set-24, put-4k, put-100k, get-4k, update, update-12, read-write, and of
                      SETs beside bulk work: producer, upload, merge, backup, move      [all]
  --peers LIST        of zookeeper, etcd, valkey, nats, minio, mysql; or none           [all]
  --sync LIST         milliseconds that a sync takes                    [1,2]
  --seconds N         measured seconds of each line; more of bulk work  [3]
  --rounds N          turns                                             [3]
  --name, --out       as above                                          [cloud]

recovery kills the leader again and again, with each system's own election settings and with equal
ones, while eight clients write.

  --peers LIST        of etcd, zookeeper; or none                       [etcd,zookeeper]
  --times N           leaders killed, of each system and setting        [20]
  --name, --out       as above                                          [recovery]

tree takes --seconds, --warmup, --rounds, --name and --out as above; recipes is its second half alone.

ids measures everything in turn, and draws what it costs when the time goes back; balance lets one thread
of each take turns, and then each algorithm meet a slow server; levels has 64 connections, and one by one.

  --seconds N         measured seconds of each                          [3]
  --rounds N          turns                                             [5 of ids, 3 of balance and tls, 2 of levels and services]
  --name, --out       as above                                          [its own]

locks measures one owner and fifty, and then stops holders, kills servers, moves clocks and cuts networks.

  --kinds LIST        of underpin, mariadb, postgresql, redis, redis-synced, redlock, zookeeper  [all]
  --seconds N         measured seconds of each                          [2]
  --rounds N          turns                                             [3]
  --name, --out       as above                                          [locks]

jobs runs each job once on each system, and checks that all outputs are the same.

  --megabytes N       of text, beside the peers                         [1000]
  --peers LIST        of spark, dask, coreutils; or none                [all]
  --memory-at LIST    megabytes at which Underpin's memory is compared  [200,2000]
  --name, --out       as above                                          [jobs]

files compares one node with one MinIO, and three nodes with three MinIO servers at the erasure code 2+1.

  --only LIST         of small-get, list, small-put, large-get, large-put       [all]
  --nodes LIST        of 1, 3                                           [both]
  --seconds N         measured seconds of each                          [3]
  --rounds N          turns                                             [3]
  --name, --out       as above                                          [files]

redis has redis-benchmark send every command by 64 connections, plain and in pipelines of 16.
Valkey is installed with micromamba; without that, Underpin runs beside Redis alone.

  --cases LIST        commands; a wrong name lists all                  [the ten usual ones]
  --seconds N         the least time for each                           [2]
  --requests N        send so many of each instead, and four times as many in pipelines
  --members N         of the large sorted set                           [1000000]
  --rounds N          turns                                             [3]
  --io-threads N      instead, show each thread's processor time, with no I/O threads and with N
  --name, --out       as above                                          [redis]

shards has 64 clients transfer money between two shards, beside PostgreSQL's prepared transactions on two
servers, and then asks a bucket of one shard and one of many for single keys.

  --seconds N         measured seconds of each bank                     [5]
  --requests N        of each kind and bucket                           [200000]
  --shards N          of the bucket of many                             [300]
  --rounds N          turns                                             [3]
  --name, --out       as above                                          [shards]

size counts the bytes that one node writes and keeps. MySQL is installed with micromamba, and so is
Kvrocks unless UNDERPIN_KVROCKS names it.

  --only LIST         of overwrites, rows, backup, optimize, drop, cache, backups, long and cluster
                                                                        [all but the last two]
  --keys LIST         the sizes of overwrites                           [400000,4000000]
  --rows LIST         the sizes of the SQL table                        [500000,5000000]
  --size N            percent of the data of backup, optimize, drop, cache and cluster  [100]
  --megabytes N       of long; the disk needs 1.6 times as much free    [20000]
  --seconds N         without writes, after which a server is idle      [15]
  --rounds N          turns                                             [1]
  --name, --out       as above                                          [size]

sql runs four of sysbench's workloads on one table.

  --rows N            of the table                                      [100000]
  --shards N          that hold its rows; with 1, nothing is split      [16]
  --only LIST         of point, point-text, point-alone, update, update-alone, read-write,
                      read-write-text, insert                           [all]
  --galera yes|no     whether three nodes of Galera run beside MySQL    [yes]
  --cache MIB         of each server; 128 holds a tenth of 6000000 rows [512]
  --row-cache MIB     the part of that in sql.row_cache_bytes           [a third]
  --nodes N           of Underpin                                       [3]
  --connections N     spread over the nodes                             [32]
  --seconds N         measured seconds of each turn                     [10]
  --rounds N          turns                                             [3]
  --name, --out       as above                                          [sql]

sql-orders runs five kinds of transaction, and fails if a consistency condition is violated afterwards.

  --warehouses N      with a multiple of 3, the clients of each use one node    [4]
  --size N            percent of TPC-C's items, customers and orders    [10]
  --connections N     spread over the nodes and the warehouses          [12]
  --seconds N         measured seconds of each turn                     [15]
  --rounds N          turns                                             [2]
  --name, --out       as above                                          [sql-orders]

sql-large runs each statement on fresh servers, and checks its result.

  --only LIST         of load, insert, index, update, correlated        [all]
  --rows LIST         the sizes of each statement                       [20000,1000000]
  --seconds N         for which small commits run before the update     [5]
  --rounds N          runs, each with its own lines                     [1]
  --name, --out       as above                                          [sql-large]

sql-scale sends commits at a fixed rate to clusters with spread tables.

  --nodes LIST        sizes of the clusters                             [3,5,9]
  --rate N            commits a second in each cluster                  [200]
  --warmup N          seconds before; old versions are deleted after 10 [20]
  --seconds N         measured seconds of each cluster                  [15]
  --rounds N          runs, each with its own lines                     [1]
  --name, --out       as above                                          [sql-scale]

queries generates the same data in Underpin and MySQL 8.4, and compares each query's answer and cost.

  --size N            100 gives 546,000 rows like TPC-H's, and 200,000 events   [100]
  --only LIST         parts of the names of queries, such as q21,wordpress      [all]
  --nodes N           of Underpin                                       [1]
  --timeout N         seconds after which a query counts as failed      [30]
  --underpin PORT,PID use a server that runs on this machine, with the ids of all its processes. User
  --mysql PORT,PID    root needs no password. The database bench_queries_SIZE is loaded once, and stays
  --name, --out       as above                                          [queries]
";

/// Everything that can be chosen.
#[derive(Clone, Debug)]
pub struct Options {
    /// What is measured.
    pub parts: Vec<Part>,
    /// Measured seconds of each case.
    pub seconds: u64,
    /// Seconds before, not measured.
    pub warmup: u64,
    /// Whether floors are measured.
    pub floors: bool,
    /// Whether recovery is measured as well.
    pub recovery: bool,
    /// How often then.
    pub times: usize,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Options {
    /// Reads the words after `kv`.
    pub fn parse(words: &[String]) -> Result<Options, String> {
        let mut draft = Draft::default();
        for (flag, value) in pairs(words)? {
            draft.take(flag, value)?;
        }
        draft.finish()
    }
}

/// Options while their words are read.
struct Draft {
    peers: Vec<Subject>,
    suite: Option<String>,
    /// Of the suite; all, if none are named.
    parts: Vec<String>,
    workloads: Vec<Workload>,
    connections: Vec<usize>,
    pipelines: Vec<usize>,
    values: Vec<usize>,
    keys: Vec<usize>,
    distributions: Vec<Distribution>,
    places: Vec<At>,
    paces: Vec<Pace>,
    seconds: usize,
    warmup: usize,
    rounds: usize,
    times: usize,
    floors: bool,
    name: Option<String>,
    out: String,
}

impl Default for Draft {
    fn default() -> Draft {
        Draft {
            peers: vec![Subject::Redis],
            suite: None,
            parts: vec![],
            workloads: vec![Workload::Set, Workload::Get, Workload::Mixed],
            connections: vec![64],
            pipelines: vec![1],
            values: vec![100],
            keys: vec![100_000],
            distributions: vec![Distribution::Uniform],
            places: vec![At::Spread],
            paces: vec![Pace::Closed],
            seconds: 10,
            warmup: 2,
            rounds: 5,
            times: 20,
            floors: true,
            name: None,
            out: OUT.into(),
        }
    }
}

/// Where results go.
const OUT: &str = "bench/results";

impl Draft {
    fn take(&mut self, flag: &str, value: &str) -> Result<(), String> {
        match flag {
            "--peers" => self.peers = peers(value, &Subject::ALL[1..])?,
            "--suite" => self.suite = Some(value.into()),
            "--parts" => self.parts = value.split(',').map(str::to_string).collect(),
            "--workloads" => {
                self.workloads = list(flag, value, |name| {
                    Workload::ALL.into_iter().find(|workload| workload.name() == name)
                })?;
            }
            "--connections" => self.connections = numbers(flag, value)?,
            "--pipeline" => self.pipelines = numbers(flag, value)?,
            "--value" => self.values = numbers(flag, value)?,
            "--keys" => self.keys = numbers(flag, value)?,
            "--dist" => {
                let named = |name: &str| Distribution::ALL.into_iter().find(|d| d.name() == name);
                self.distributions = list(flag, value, named)?;
            }
            "--at" => {
                let named = |name: &str| At::ALL.into_iter().find(|at| at.name() == name);
                self.places = list(flag, value, named)?;
            }
            "--pace" => self.paces = list(flag, value, Pace::named)?,
            "--seconds" => self.seconds = number(flag, value)?,
            "--warmup" => self.warmup = number(flag, value)?,
            "--rounds" => self.rounds = number(flag, value)?,
            "--times" => self.times = number(flag, value)?,
            "--floors" => {
                let named = |word: &str| match word {
                    "yes" => Some(true),
                    "no" => Some(false),
                    _ => None,
                };
                self.floors = named(value).ok_or_else(|| format!("--floors {value}: yes or no"))?;
            }
            "--name" => self.name = Some(value.into()),
            "--out" => self.out = value.into(),
            _ => return Err(format!("there is no option {flag}")),
        }
        Ok(())
    }

    fn finish(self) -> Result<Options, String> {
        let mut subjects = vec![Subject::Underpin];
        subjects.extend(&self.peers);
        if self.floors && !subjects.contains(&Subject::Echo) {
            subjects.push(Subject::Echo);
        }
        let base = Case {
            connections: self.connections[0],
            value: self.values[0],
            keys: self.keys[0] as u64,
            ..Case::default()
        };
        let mut parts = match self.suite.as_deref() {
            None => vec![Part::new("kv", &subjects, self.cases(), self.rounds)],
            Some("ycsb") => plan::ycsb(&subjects, self.rounds, &base),
            Some("curves") => plan::curves(&subjects, self.rounds),
            Some("tree") => plan::tree(self.rounds),
            Some("grpc") => plan::grpc(self.rounds, &base),
            Some("goals") => {
                plan::goals(env::var_os("UNDERPIN_NATS_SERVER").is_some(), self.rounds)
            }
            Some(other) => {
                return Err(format!("--suite {other}: goals, tree, grpc, ycsb or curves"));
            }
        };
        let names: Vec<String> = parts.iter().map(|part| part.name.clone()).collect();
        if let Some(unknown) = self.parts.iter().find(|name| !names.contains(name)) {
            return Err(format!("--parts {unknown}: here there are {}", names.join(", ")));
        }
        parts.retain(|part| self.parts.is_empty() || self.parts.contains(&part.name));
        Ok(Options {
            parts,
            recovery: self.suite.as_deref() == Some("goals") && self.parts.is_empty(),
            seconds: self.seconds as u64,
            warmup: self.warmup as u64,
            floors: self.floors,
            times: self.times,
            name: self.name.or(self.suite).unwrap_or_else(|| "kv".into()),
            out: self.out,
        })
    }

    /// Every combination, those with the same keys one after the other.
    fn cases(&self) -> Vec<Case> {
        let mut cases = vec![Case::default()];
        let vary = |cases: &mut Vec<Case>, count: usize, set: &dyn Fn(&mut Case, usize)| {
            let each = |case: &Case| {
                let one = |index| {
                    let mut case = case.clone();
                    set(&mut case, index);
                    case
                };
                (0..count).map(one).collect::<Vec<_>>()
            };
            *cases = cases.iter().flat_map(each).collect();
        };
        vary(&mut cases, self.keys.len(), &|case, n| case.keys = self.keys[n] as u64);
        vary(&mut cases, self.values.len(), &|case, n| case.value = self.values[n]);
        vary(&mut cases, self.workloads.len(), &|case, n| case.workload = self.workloads[n]);
        vary(&mut cases, self.distributions.len(), &|case, n| {
            case.distribution = self.distributions[n];
        });
        vary(&mut cases, self.connections.len(), &|case, n| case.connections = self.connections[n]);
        vary(&mut cases, self.pipelines.len(), &|case, n| case.pipeline = self.pipelines[n]);
        vary(&mut cases, self.places.len(), &|case, n| case.at = self.places[n]);
        vary(&mut cases, self.paces.len(), &|case, n| case.pace = self.paces[n]);
        cases
    }
}

/// What `recovery` is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// Beside Underpin.
    pub peers: Vec<Subject>,
    /// Leaders killed, of each system and setting.
    pub times: usize,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Recovery {
    /// Those that can be killed and compared.
    pub const PEERS: [Subject; 2] = [Subject::Etcd, Subject::ZooKeeper];

    /// Reads the words after `recovery`.
    pub fn parse(words: &[String]) -> Result<Recovery, String> {
        let mut recovery = Recovery {
            peers: Recovery::PEERS.to_vec(),
            times: 20,
            name: "recovery".into(),
            out: OUT.into(),
        };
        for (flag, value) in pairs(words)? {
            match flag {
                "--peers" => recovery.peers = peers(value, &Recovery::PEERS)?,
                "--times" => recovery.times = number(flag, value)?,
                "--name" => recovery.name = value.into(),
                "--out" => recovery.out = value.into(),
                _ => return Err(format!("there is no option {flag}")),
            }
        }
        Ok(recovery)
    }
}

/// How long something is measured, where that is all there is to choose.
#[derive(Clone, Debug)]
pub struct Timed {
    /// Measured seconds of each figure.
    pub seconds: usize,
    /// Turns.
    pub rounds: usize,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Timed {
    /// Reads the words after a benchmark's name, which has so many turns if nobody says otherwise.
    pub fn parse(name: &str, rounds: usize, words: &[String]) -> Result<Timed, String> {
        let mut timed = Timed::new(name, 3, rounds);
        pairs(words)?.into_iter().try_for_each(|(flag, value)| timed.take(flag, value))?;
        Ok(timed)
    }

    /// The defaults of a benchmark.
    pub fn new(name: &str, seconds: usize, rounds: usize) -> Timed {
        Timed { seconds, rounds, name: name.into(), out: OUT.into() }
    }

    /// Reads one option.
    pub fn take(&mut self, flag: &str, value: &str) -> Result<(), String> {
        match flag {
            "--seconds" => self.seconds = number(flag, value)?,
            "--rounds" => self.rounds = number(flag, value)?,
            "--name" => self.name = value.into(),
            "--out" => self.out = value.into(),
            _ => return Err(format!("there is no option {flag}")),
        }
        Ok(())
    }
}

/// What of jobs is measured.
#[derive(Clone, Debug)]
pub struct Jobs {
    /// The size of the text that all systems get.
    pub megabytes: usize,
    /// The systems beside Underpin.
    pub peers: Vec<&'static str>,
    /// The sizes at which Underpin's memory is compared.
    pub memory_megabytes: Vec<usize>,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Jobs {
    /// Reads the words after `jobs`.
    pub fn parse(words: &[String]) -> Result<Jobs, String> {
        let mut jobs = Jobs {
            megabytes: 1_000,
            peers: crate::jobs::PEERS.into(),
            memory_megabytes: vec![200, 2_000],
            name: "jobs".into(),
            out: OUT.into(),
        };
        let peer = |name: &str| crate::jobs::PEERS.into_iter().find(|peer| *peer == name);
        for (flag, value) in pairs(words)? {
            match flag {
                "--megabytes" => jobs.megabytes = number(flag, value)?,
                "--peers" if value == "none" => jobs.peers.clear(),
                "--peers" => jobs.peers = list(flag, value, peer)?,
                "--memory-at" => jobs.memory_megabytes = numbers(flag, value)?,
                "--name" => jobs.name = value.into(),
                "--out" => jobs.out = value.into(),
                _ => return Err(format!("there is no option {flag}")),
            }
        }
        Ok(jobs)
    }
}

/// What of locks is measured.
#[derive(Clone, Debug)]
pub struct Locks {
    /// Servers, each with its lock.
    pub kinds: Vec<Kind>,
    /// Measured seconds of one owner, and of many.
    pub seconds: usize,
    /// Turns.
    pub rounds: usize,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Locks {
    /// Reads the words after `locks`.
    pub fn parse(words: &[String]) -> Result<Locks, String> {
        let kinds = Kind::ALL.to_vec();
        let mut locks =
            Locks { kinds, seconds: 2, rounds: 3, name: "locks".into(), out: OUT.into() };
        for (flag, value) in pairs(words)? {
            match flag {
                "--kinds" => locks.kinds = list(flag, value, Kind::named)?,
                "--seconds" => locks.seconds = number(flag, value)?,
                "--rounds" => locks.rounds = number(flag, value)?,
                "--name" => locks.name = value.into(),
                "--out" => locks.out = value.into(),
                _ => return Err(format!("there is no option {flag}")),
            }
        }
        Ok(locks)
    }
}

/// What is measured beside Redis by its own program.
#[derive(Clone, Debug)]
pub struct Redis {
    /// The commands.
    pub cases: Vec<cases::Case>,
    /// For how long each is measured.
    pub length: cases::Length,
    /// Members of the large sorted set.
    pub members: usize,
    /// If set, the threads of a node are measured instead, with no I/O threads and with so many.
    pub io_threads: Option<usize>,
    /// Turns.
    pub rounds: usize,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Redis {
    /// Reads the words after `redis`.
    pub fn parse(words: &[String]) -> Result<Redis, String> {
        let (name, out) = ("redis".into(), OUT.into());
        let cases = cases::named(cases::USUAL)?;
        let length = cases::Length::AtLeast(Duration::from_secs(2));
        let mut redis =
            Redis { cases, length, members: 1_000_000, io_threads: None, rounds: 3, name, out };
        for (flag, value) in pairs(words)? {
            match flag {
                "--cases" => redis.cases = cases::named(value)?,
                "--seconds" => {
                    let time = Duration::from_secs(number(flag, value)? as u64);
                    redis.length = cases::Length::AtLeast(time);
                }
                "--requests" => redis.length = cases::Length::Requests(number(flag, value)?),
                "--members" => redis.members = number(flag, value)?,
                "--io-threads" => redis.io_threads = Some(number(flag, value)?),
                "--rounds" => redis.rounds = number(flag, value)?,
                "--name" => redis.name = value.into(),
                "--out" => redis.out = value.into(),
                _ => return Err(format!("there is no option {flag}")),
            }
        }
        Ok(redis)
    }
}

/// What is measured over several shards.
#[derive(Clone, Debug)]
pub struct Shards {
    /// Measured time of each bank.
    pub each: Duration,
    /// Requests of each kind and bucket.
    pub requests: usize,
    /// Of the bucket of many.
    pub shards: usize,
    /// Turns.
    pub rounds: usize,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Shards {
    /// Reads the words after `shards`.
    pub fn parse(words: &[String]) -> Result<Shards, String> {
        let (name, out, each) = ("shards".into(), OUT.into(), Duration::from_secs(5));
        let mut found = Shards { each, requests: 200_000, shards: 300, rounds: 3, name, out };
        for (flag, value) in pairs(words)? {
            match flag {
                "--seconds" => found.each = Duration::from_secs(number(flag, value)? as u64),
                "--requests" => found.requests = number(flag, value)?,
                "--shards" => found.shards = number(flag, value)?,
                "--rounds" => found.rounds = number(flag, value)?,
                "--name" => found.name = value.into(),
                "--out" => found.out = value.into(),
                _ => return Err(format!("there is no option {flag}")),
            }
        }
        Ok(found)
    }
}

/// Which SQL queries are measured, and on what.
#[derive(Clone, Debug)]
pub struct Queries {
    /// The amount of data, which is 100 by default.
    pub size: usize,
    /// A query runs if its name contains one of these.
    pub only: Vec<String>,
    /// The nodes of Underpin.
    pub nodes: u16,
    /// When a query counts as failed.
    pub timeout: Duration,
    /// The port and the processes of an Underpin that runs already.
    pub underpin: Option<(u16, Vec<u32>)>,
    /// The same for MySQL.
    pub mysql: Option<(u16, Vec<u32>)>,
    /// What the results are called.
    pub name: String,
    /// Where they go.
    pub out: String,
}

impl Queries {
    /// Reads the words after `queries`.
    pub fn parse(words: &[String]) -> Result<Queries, String> {
        let mut found = Queries {
            size: 100,
            only: vec![String::new()],
            nodes: 1,
            timeout: Duration::from_secs(30),
            underpin: None,
            mysql: None,
            name: "queries".into(),
            out: OUT.into(),
        };
        for (flag, value) in pairs(words)? {
            match flag {
                "--size" => found.size = number(flag, value)?,
                "--only" => found.only = value.split(',').map(str::to_owned).collect(),
                "--nodes" => {
                    let nodes = number(flag, value)?.try_into();
                    found.nodes = nodes.map_err(|_| format!("{flag} {value}: too many"))?;
                }
                "--timeout" => found.timeout = Duration::from_secs(number(flag, value)? as u64),
                "--underpin" => found.underpin = Some(running_server(flag, value)?),
                "--mysql" => found.mysql = Some(running_server(flag, value)?),
                "--name" => found.name = value.into(),
                "--out" => found.out = value.into(),
                _ => return Err(format!("there is no option {flag}")),
            }
        }
        Ok(found)
    }
}

fn running_server(flag: &str, value: &str) -> Result<(u16, Vec<u32>), String> {
    let parse = || {
        let (port, ids) = value.split_once(',')?;
        Some((port.parse().ok()?, ids.split(',').map(|id| id.parse().ok()).collect::<Option<_>>()?))
    };
    parse()
        .ok_or_else(|| format!("{flag} {value}: a port and process ids are needed, as 3306,4711"))
}

/// Flags and their values.
pub fn pairs(words: &[String]) -> Result<Vec<(&str, &str)>, String> {
    words.chunks(2).map(pair).collect()
}

fn pair(pair: &[String]) -> Result<(&str, &str), String> {
    match pair {
        [flag, value] => Ok((flag, value)),
        _ => Err(format!("{} needs a value", pair[0])),
    }
}

/// A flag's value as a number from 1 up.
pub fn number(flag: &str, value: &str) -> Result<usize, String> {
    match value.parse::<usize>() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(format!("{flag} {value}: a number from 1 up is needed")),
    }
}

/// A list of such numbers.
pub fn numbers(flag: &str, value: &str) -> Result<Vec<usize>, String> {
    value.split(',').map(|value| number(flag, value)).collect()
}

/// A list of names.
pub fn list<T>(
    flag: &str,
    value: &str,
    named: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, String> {
    let one = |name: &str| named(name).ok_or_else(|| format!("{flag}: there is no {name}"));
    value.split(',').map(one).collect()
}

fn peers(value: &str, known: &[Subject]) -> Result<Vec<Subject>, String> {
    if value == "none" {
        return Ok(vec![]);
    }
    list("--peers", value, |name| Subject::named(name).filter(|subject| known.contains(subject)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_string).collect()
    }

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(&words(line))
    }

    #[test]
    fn options_are_read() {
        let line = "--peers none --floors no --workloads get,set --pipeline 16 --name x";
        let options = parse(line).unwrap();
        let part = &options.parts[0];
        assert_eq!(part.subjects, [Subject::Underpin]);
        let kinds: Vec<_> = part.cases.iter().map(|case| (case.workload, case.pipeline)).collect();
        assert_eq!(kinds, [(Workload::Get, 16), (Workload::Set, 16)]);
        assert_eq!((&options.name[..], options.recovery), ("x", false));
        let usual = parse("").unwrap();
        assert_eq!(usual.parts[0].subjects, [Subject::Underpin, Subject::Redis, Subject::Echo]);
        assert_eq!((usual.parts[0].cases.len(), usual.parts[0].rounds), (3, 5));
    }

    #[test]
    fn lists_are_combined() {
        let options = parse("--connections 1,64,256 --keys 1000,1000000 --at leader,spread");
        let cases = options.unwrap().parts[0].cases.clone();
        assert_eq!(cases.len(), 3 * 2 * 2 * 3);
        let keys: Vec<u64> = cases.iter().map(|case| case.keys).collect();
        assert!(keys.is_sorted(), "one start of the servers after the other");
        let paces = parse("--pace closed,half,500 --workloads set").unwrap().parts[0].cases.clone();
        assert_eq!(paces[2].pace, Pace::Rate(500));
    }

    #[test]
    fn suites_have_names() {
        let options = parse("--suite goals --rounds 2").unwrap();
        assert!(options.recovery && options.name == "goals");
        assert!(options.parts.iter().all(|part| part.rounds == 2));
        assert_eq!(parse("--suite ycsb --peers etcd").unwrap().parts[0].cases.len(), 6);
        let some = parse("--suite goals --parts speed,memory").unwrap();
        assert_eq!((some.parts.len(), some.recovery), (2, false));
    }

    #[test]
    fn recovery_is_read() {
        let recovery = Recovery::parse(&words("--peers etcd --times 3")).unwrap();
        assert_eq!((recovery.peers, recovery.times), (vec![Subject::Etcd], 3));
        assert!(Recovery::parse(&words("--peers redis")).is_err());
    }

    #[test]
    fn redis_is_measured_for_a_time_or_a_number_of_requests() {
        let length = |line| Redis::parse(&words(line)).unwrap().length;
        assert_eq!(length("--rounds 1"), cases::Length::AtLeast(Duration::from_secs(2)));
        assert_eq!(length("--requests 500"), cases::Length::Requests(500));
    }

    #[test]
    fn mistakes_are_told() {
        for line in [
            "--peers kafka",
            "--suite goals --parts sped",
            "--peers underpin",
            "--workloads scan",
            "--rounds 0",
            "--rounds",
            "--fast 1",
            "--suite all",
            "--pace 0",
            "--dist normal",
            "--floors maybe",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
