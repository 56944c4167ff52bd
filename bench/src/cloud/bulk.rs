//! `SET`s at a fixed rate, beside work that fills slow volumes.
//!
//! Each kind of work first stores what it needs on volumes without limits. The `SET`s then run for
//! as long as the work does. Their latency counts from when each was due, so a stall counts for
//! every `SET` that has waited for it.

use super::clients::{Api, BUCKET, KEYS, Target};
use super::latency::Latency;
use super::lines::Bulk;
use super::nodes::{Listener, Nodes};
use crate::closed_loop::Client;
use crate::files::s3::S3;
use crate::op::Random;
use crate::size::keys::{Keys, VALUE_BYTES, random_bytes};
use crate::size::node::Backup;
use crate::sql::paced;
use crate::topics::producers;
use crate::zones::{Speed, ZONES, Zones};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::{cluster, place, wait};

/// The `SET`s that each zone sends in a second.
pub const SETS_PER_S: usize = 100;
/// The connections of each zone. A `SET` waits for its connection only after a stall of 320 ms.
const CONNECTIONS: usize = 32;
/// A batch is as large as librdkafka's by default, and a producer has five in flight.
const BATCH_RECORDS: usize = 960;
const BATCHES_IN_FLIGHT: usize = 5;
/// A producer's first bytes are in the log, but no segment has been synced for them yet.
const PRODUCER_WARM_UP: Duration = Duration::from_secs(2);
const UPLOAD_BYTES: usize = 64 << 20;
/// The keys of 1 KiB that are merged, backed up or moved.
const STORED_KEYS: u64 = 96 << 10;
const POLL: Duration = Duration::from_millis(50);

/// What `SET`s have met beside one kind of work.
#[derive(Clone, Copy, Debug)]
pub struct Disturbed {
    pub bulk: Bulk,
    pub latency: Latency,
    /// The errors that `SET`s got. Each was sent again.
    pub errors: u64,
    /// The elections in any shard, without those in which a leader handed over.
    pub elections: u64,
    /// The MiB of records, objects, tables, backup or keys that the work did in a second.
    pub mib_per_s: f64,
    /// The MiB that a volume took in a second, as the mean of all three.
    pub volume_mib_per_s: f64,
}

/// A cluster that does one kind of work after the other.
pub struct BusyCluster<'a> {
    nodes: Nodes,
    zones: &'a Zones,
    speed: Speed,
    /// For how long work that can be repeated goes on.
    time: Duration,
    /// Those of the merge and the backup.
    keys: Option<Keys>,
}

impl BusyCluster<'_> {
    /// Starts the cluster.
    pub fn start(zones: &Zones, speed: Speed, time: Duration) -> BusyCluster<'_> {
        BusyCluster { nodes: Nodes::start(zones), zones, speed, time, keys: None }
    }

    /// Measures one kind of work.
    pub fn measure(&mut self, bulk: Bulk) -> io::Result<Disturbed> {
        self.zones.volumes.release()?;
        if matches!(bulk, Bulk::Merge | Bulk::Backup) && self.keys.is_none() {
            self.create("stored", ZONES);
            self.keys = Some(self.fill("stored")?);
        }
        match bulk {
            Bulk::Producer => self.produce(),
            Bulk::Upload => self.upload(),
            Bulk::Merge => self.merge(self.keys.as_ref().expect("they are stored")),
            Bulk::Backup => self.back_up(),
            Bulk::Move => self.move_replica(),
        }
    }

    /// The producer is in the zone of its partition's leader.
    fn produce(&self) -> io::Result<Disturbed> {
        let bootstrap = self.nodes.addresses(Listener::Kafka)[0];
        let record = random_bytes(1, VALUE_BYTES);
        wait::until("the partition to take records", wait::READY, || {
            producers::kafka(producers::kafka_leader(bootstrap), 1, record).ok()?().ok()
        });
        self.zones.volumes.release()?;
        self.zones.volumes.limit(self.speed)?;
        let leader = producers::kafka_leader(bootstrap);
        let mut producer =
            producers::kafka_pipelined(leader, BATCH_RECORDS, record, BATCHES_IN_FLIGHT)?;
        let mut batch = || producer().map(|()| (BATCH_RECORDS * record.len()) as u64);
        let sets = self.connect()?;
        repeat(PRODUCER_WARM_UP, &mut batch)?;
        self.beside(Bulk::Producer, sets, || repeat(3 * self.time, batch))
    }

    fn upload(&self) -> io::Result<Disturbed> {
        let (addresses, key) = (self.nodes.addresses(Listener::S3), &self.nodes.files.key);
        let (mut s3, mut count) = (S3::connect(addresses[0], key)?, 0);
        Target { addresses, api: Api::S3(key.clone()) }.prepare()?;
        let body = random_bytes(1, 1 << 20).repeat(UPLOAD_BYTES >> 20);
        let upload = || {
            count += 1;
            s3.call("PUT", &format!("{BUCKET}/large-{count}"), &body).map(|_| body.len() as u64)
        };
        self.beside(Bulk::Upload, self.connect()?, || repeat(self.time, upload))
    }

    /// A whole memtable of overwrites leaves so much garbage that each node merges all its tables.
    /// The overwrites end with that flush, so only the merge is measured.
    fn merge(&self, keys: &Keys) -> io::Result<Disturbed> {
        let overwrite_until_flush = || {
            let flushes = || self.nodes.total("underpin_flushes_total");
            let (before, mut writes) = (flushes()?, 1_000);
            while flushes()? == before {
                // The count seeds the choice of keys.
                writes += 1;
                keys.overwrite(writes)?;
            }
            io::Result::Ok(())
        };
        let merged = || self.nodes.total("underpin_compaction_written_bytes_total");
        overwrite_until_flush()?;
        self.zones.volumes.until_quiet()?;
        let sets = self.connect()?;
        // Otherwise the merge could be over before the flush is noticed.
        self.zones.volumes.limit(self.speed)?;
        overwrite_until_flush()?;
        let before = merged()?;
        self.beside(Bulk::Merge, sets, || {
            let started = Instant::now();
            while started.elapsed() < wait::READY {
                self.zones.volumes.until_quiet()?;
                let bytes = (merged()? - before) / ZONES as u64;
                if bytes >= STORED_KEYS * VALUE_BYTES / 2 {
                    return Ok(bytes);
                }
            }
            Err(io::Error::other("the overwrites caused no merge of half of the stored keys"))
        })
    }

    /// The backup goes to a pipe, as if to another machine.
    fn back_up(&self) -> io::Result<Disturbed> {
        let endpoint = self.nodes.servers().address(0).to_string();
        let back_up = || {
            let mut command = Command::new(place::underpin());
            command.args(["backup", "-", "--without-files", "--without-records"]);
            command.args(["--endpoint", &endpoint]).stdout(Stdio::piped()).stderr(Stdio::piped());
            let mut backup = Backup(command.spawn()?);
            let bytes = io::copy(backup.0.stdout.as_mut().expect("it is piped"), &mut io::sink())?;
            backup.finish().map(|()| bytes)
        };
        self.beside(Bulk::Backup, self.connect()?, || repeat(self.time, back_up))
    }

    /// A shard with two replicas moves one of them to the node that leads the `SET`s.
    fn move_replica(&self) -> io::Result<Disturbed> {
        let receiver = cluster::leader(self.nodes.servers()) as i64 + 1;
        self.create("moved", 2);
        let others = Vec::from_iter((1..=ZONES as i64).filter(|node| *node != receiver));
        self.move_to("moved", &others)?;
        self.fill("moved")?;
        let leader = wait::until("the shard's leader", wait::READY, || {
            self.shard("moved").ok()?.field("leader")?.number().filter(|it| others.contains(it))
        });
        self.beside(Bulk::Move, self.connect()?, || {
            self.move_to("moved", &[leader, receiver]).map(|()| STORED_KEYS * VALUE_BYTES)
        })
    }

    /// Creates a bucket of one shard.
    fn create(&self, bucket: &str, replicas: usize) {
        let (address, replicas) = (self.nodes.servers().address(0), replicas.to_string());
        let create = ["UNDERPIN.BUCKET", "CREATE", bucket, "SHARDS", "1", "COPIES", &replicas];
        resp::ask_patiently(address, &create);
    }

    fn fill(&self, bucket: &'static str) -> io::Result<Keys> {
        let mut keys = Keys::new(self.nodes.servers().address(0), STORED_KEYS);
        keys.database = bucket;
        keys.load()?;
        self.zones.volumes.until_quiet().map(|()| keys)
    }

    /// The entry of a bucket's only shard in the list of shards.
    fn shard(&self, bucket: &str) -> io::Result<Reply> {
        let shards = resp::reply(self.nodes.servers().address(0), &["UNDERPIN.SHARD", "LIST"]);
        let is_its = |shard: &&Reply| shard.field("bucket").is_some_and(|it| it.text() == bucket);
        let shard = shards.items().iter().find(is_its).cloned();
        shard.ok_or_else(|| io::Error::other(format!("no shard of {bucket} is in {shards:?}")))
    }

    /// Moves the replicas of a bucket's shard to these nodes, and waits until all have its data.
    fn move_to(&self, bucket: &str, nodes: &[i64]) -> io::Result<()> {
        let (started, mut is_asked) = (Instant::now(), false);
        while started.elapsed() < 2 * wait::READY {
            let shard = self.shard(bucket)?;
            let number = |name| shard.field(name).and_then(Reply::number).unwrap_or_default();
            let placed = shard.field("nodes").map(Reply::items).unwrap_or_default();
            let is_wanted = |node: &Reply| node.number().is_some_and(|it| nodes.contains(&it));
            let is_placed = number("moving") == 0 && placed.iter().all(is_wanted);
            if is_placed && self.have_applied_alike(number("shard"), nodes) {
                return Ok(());
            }
            if number("moving") == 0 && !is_placed && !is_asked {
                let mut words = vec!["UNDERPIN.SHARD".to_owned(), "MOVE".to_owned()];
                words.extend([number("shard")].iter().chain(nodes).map(i64::to_string));
                let reply = resp::reply(self.nodes.servers().address(0), &words);
                is_asked = matches!(reply, Reply::Simple(_));
            }
            thread::sleep(POLL);
        }
        Err(io::Error::other(format!("the shard of {bucket} has not moved to the nodes {nodes:?}")))
    }

    /// A replica that does not vote counts as moved before it has the data.
    fn have_applied_alike(&self, shard: i64, nodes: &[i64]) -> bool {
        let applied = |node: &i64| {
            let status = cluster::status(self.nodes.servers().address(*node as usize - 1))?;
            let replica = status["shards"].as_array()?.iter().find(|it| it["shard"] == shard)?;
            replica["applied"].as_u64().filter(|index| *index > 0)
        };
        let indexes: Option<Vec<u64>> = nodes.iter().map(applied).collect();
        indexes.is_some_and(|indexes| indexes.iter().all(|index| *index == indexes[0]))
    }

    /// Opens the connections of the `SET`s. Consecutive ones are in different zones.
    fn connect(&self) -> io::Result<Vec<Conn>> {
        let address = |number: usize| self.nodes.servers().address(number % ZONES);
        let open = |number| Conn::open(address(number), wait::READY);
        (0..ZONES * CONNECTIONS).map(open).collect()
    }

    /// Limits the volumes, and sends `SET`s until the work is over. The work returns its bytes.
    fn beside(
        &self,
        bulk: Bulk,
        connections: Vec<Conn>,
        work: impl FnOnce() -> io::Result<u64>,
    ) -> io::Result<Disturbed> {
        let (volumes, errors) = (&self.zones.volumes, &AtomicU64::new(0));
        volumes.limit(self.speed)?;
        let client = |(number, mut conn): (usize, Conn)| -> Client {
            let (mut random, value) = (Random::new(2 * number as u64), "x".repeat(100));
            Box::new(move || {
                let (key, sent) = (random.below(KEYS).to_string(), Instant::now());
                while !matches!(conn.call(&["SET", &key, &value])?, Reply::Simple(_)) {
                    errors.fetch_add(1, Relaxed);
                    if sent.elapsed() > wait::READY {
                        return Err(io::Error::other("a SET has failed for a minute"));
                    }
                    thread::sleep(POLL);
                }
                Ok(())
            })
        };
        let mut clients = Vec::from_iter(connections.into_iter().enumerate().map(client));
        let elections = || self.nodes.total("underpin_elections_unplanned_total");
        let elections_before = elections()?;
        let rates = || {
            let (started, before) = (Instant::now(), volumes.usage()?.bytes);
            let bytes = [work()?, (volumes.usage()?.bytes - before) / ZONES as u64];
            Ok(bytes.map(|it| it as f64 / f64::from(1 << 20) / started.elapsed().as_secs_f64()))
        };
        let ([mib_per_s, volume_mib_per_s], zones) =
            paced::during_in_groups::<_, ZONES>(&mut clients, ZONES * SETS_PER_S, rates)?;
        let writers = match bulk {
            Bulk::Producer | Bulk::Upload | Bulk::Merge => ZONES,
            Bulk::Move => 1,
            Bulk::Backup => 0,
        };
        if volume_mib_per_s * (ZONES as f64) < mib_per_s * writers as f64 / 2.0 {
            return Err(io::Error::other(format!(
                "{} wrote {mib_per_s:.1} MiB/s, but the volumes took only {volume_mib_per_s:.1}: \
                 the work is unfinished, or preload.c does not count its writes",
                bulk.title()
            )));
        }
        Ok(Disturbed {
            bulk,
            latency: Latency::of(&zones)?,
            errors: errors.load(Relaxed),
            elections: elections()? - elections_before,
            mib_per_s,
            volume_mib_per_s,
        })
    }
}

/// Repeats a step for at least so long, and returns the sum of its bytes.
fn repeat(time: Duration, mut step: impl FnMut() -> io::Result<u64>) -> io::Result<u64> {
    let (started, mut bytes) = (Instant::now(), 0);
    while started.elapsed() < time {
        bytes += step()?;
    }
    Ok(bytes)
}
