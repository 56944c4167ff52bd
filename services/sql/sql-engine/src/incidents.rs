//! The slow statements and the deadlocks of all nodes. Each node remembers those of its own
//! sessions, also over a restart.

use crate::process::{ProcessRow, Processes};
use bytes::Bytes;
use futures_util::future::{join, join_all};
use handle::locked;
use handle::peers::Peers;
use kit::saved::Saved;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sql_store::Store;
use sql_types::DateTime;
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SLOW_MAX: usize = 128;
const DEADLOCKS_MAX: usize = 16;
/// How many of the sessions that wait for a victim are noted.
const WAITERS_MAX: usize = 4;
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a victim keeps its locks while its deadlock is examined.
const EXAMINATION_MAX: Duration = Duration::from_millis(250);
/// After an examination, none begins for so many times as long as it took.
const REST_FACTOR: u32 = 10;

pub struct Incidents {
    peers: Peers,
    own: Mutex<Lists>,
    /// How often those have changed.
    version: AtomicU64,
    /// No deadlock is examined before this time.
    rests_until: Mutex<Duration>,
}

/// The newest come first.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Lists {
    pub statements: VecDeque<SlowStatement>,
    pub deadlocks: VecDeque<Deadlock>,
    /// The nodes that have not answered.
    pub unreachable: Vec<u64>,
}

/// A statement that took longer than `long_query_time`.
#[derive(Clone, Serialize, Deserialize)]
pub struct SlowStatement {
    pub node: u64,
    pub started_ms: i64,
    pub duration_ms: u64,
    pub user: String,
    /// The client's address, and the `program_name` that it has sent.
    pub client: Option<String>,
    pub program: Option<String>,
    pub database: Option<String>,
    pub rows_examined: u64,
    pub text: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Deadlock {
    time_ms: i64,
    /// The session that was rolled back.
    victim: Party,
    /// Those that waited for its locks.
    waiters: Vec<Party>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Party {
    id: u32,
    user: String,
    host: String,
    text: String,
}

impl Incidents {
    pub fn start(peers: &Peers, store: &Store, processes: &Arc<Processes>) -> Arc<Incidents> {
        let (peers, (own, version, rests_until)) =
            (peers.named("sql-incidents"), Default::default());
        let incidents = Arc::new(Incidents { peers, own, version, rests_until });
        let weak = Arc::downgrade(&incidents);
        incidents.peers.serve(move |_, _| {
            std::future::ready(weak.upgrade().map(|it| it.encode()).unwrap_or_default())
        });
        let (weak, processes) = (Arc::downgrade(&incidents), Arc::clone(processes));
        store.on_deadlock(move |store, victim| {
            let (incidents, processes) = (weak.upgrade(), Arc::clone(&processes));
            Box::pin(async move {
                if let Some(incidents) = incidents {
                    incidents.note_deadlock(&store, &processes, victim).await;
                }
            })
        });
        incidents
    }

    pub fn note_slow(&self, statement: SlowStatement) {
        let mut own = locked(&self.own);
        own.statements.truncate(SLOW_MAX - 1);
        own.statements.push_front(statement);
        self.version.fetch_add(1, Relaxed);
    }

    /// The newest of all nodes.
    pub async fn gather(&self) -> Lists {
        let nodes = self.peers.nodes().await;
        let ask = |node: u64| async move {
            let answer = match node == self.peers.node() {
                true => self.encode(),
                false => self.peers.call(node, Bytes::new(), CALL_TIMEOUT).await.ok()?,
            };
            serde_json::from_slice::<Lists>(&answer).ok()
        };
        let asked = Vec::from_iter(nodes.iter().filter(|it| it.alive).map(|it| it.id));
        let answers = join_all(Vec::from_iter(asked.iter().copied().map(ask))).await;
        let unreachable = nodes.iter().map(|node| node.id).collect();
        let mut all = Lists { unreachable, ..Lists::default() };
        for (node, answer) in asked.into_iter().zip(answers) {
            let Some(lists) = answer else { continue };
            all.unreachable.retain(|it| *it != node);
            all.statements.extend(lists.statements);
            all.deadlocks.extend(lists.deadlocks);
        }
        all.statements.make_contiguous().sort_by_key(|it| Reverse(it.started_ms));
        all.deadlocks.make_contiguous().sort_by_key(|it| Reverse(it.time_ms));
        all.statements.truncate(SLOW_MAX);
        all.deadlocks.truncate(DEADLOCKS_MAX);
        all
    }

    fn encode(&self) -> Bytes {
        self.save().to_string().into()
    }

    /// The victim still has its locks, so the others of its cycle still wait in their statements.
    async fn note_deadlock(&self, store: &Store, processes: &Processes, victim: u64) {
        let (db, began) = (store.database(), store.database().now());
        {
            let mut rests_until = locked(&self.rests_until);
            if began < *rests_until {
                return;
            }
            *rests_until = began + EXAMINATION_MAX;
        }
        let examine = async {
            let (locks, sessions) = join(store.locks(), processes.list(None)).await;
            let holders = locks.ok()?.holders;
            let is_victims = |id: &u64| holders.iter().any(|it| (it.id, it.label) == (*id, victim));
            let waiters = holders.iter().filter(|holder| {
                holder.waiting.as_ref().is_some_and(|wait| wait.blockers.iter().any(is_victims))
            });
            let party = |label| sessions.iter().find(|it| u64::from(it.id) == label).map(Party::of);
            let waiters = waiters.filter_map(|it| party(it.label)).take(WAITERS_MAX).collect();
            let victim = party(victim)?;
            Some(Deadlock { time_ms: db.time().await.ok()?.as_millis() as i64, victim, waiters })
        };
        let found = db.within(EXAMINATION_MAX, examine).await.flatten();
        *locked(&self.rests_until) = began + (db.now() - began) * REST_FACTOR;
        if let Some(deadlock) = found {
            let mut own = locked(&self.own);
            own.deadlocks.truncate(DEADLOCKS_MAX - 1);
            own.deadlocks.push_front(deadlock);
            self.version.fetch_add(1, Relaxed);
        }
    }
}

impl Saved for Incidents {
    const FILE: &'static str = "slow.json";

    fn version(&self) -> u64 {
        self.version.load(Relaxed)
    }

    fn save(&self) -> Value {
        // A statement that ends waits for the copy at most, and not for the encoding.
        let own = locked(&self.own).clone();
        serde_json::to_value(own).unwrap_or_default()
    }

    fn restore(&self, saved: Value) {
        *locked(&self.own) = serde_json::from_value(saved).unwrap_or_default();
    }
}

impl Lists {
    /// The text of SHOW ENGINE INNODB STATUS, of whose sections only that of deadlocks applies.
    pub fn innodb_status(&self) -> String {
        let mut text = "\n=====================================\nINNODB MONITOR OUTPUT\n\
                        =====================================\n"
            .to_owned();
        if let Some(Deadlock { time_ms, victim, waiters }) = self.deadlocks.front() {
            let (rule, time) = ("-".repeat(24), DateTime::from_unix_micros(time_ms * 1_000));
            let time = DateTime { micros: 0, digits: 0, ..time };
            let _ = writeln!(text, "{rule}\nLATEST DETECTED DEADLOCK\n{rule}\n{time} UTC");
            for (number, party) in (1..).zip(waiters.iter().chain([victim])) {
                let Party { id, user, host, text: statement } = party;
                let _ = writeln!(text, "*** ({number}) TRANSACTION:");
                let _ = writeln!(text, "MySQL thread id {id}, {host} {user}\n{statement}");
            }
            let _ = writeln!(text, "*** WE ROLL BACK TRANSACTION ({})", waiters.len() + 1);
        }
        text + "----------------------------\nEND OF INNODB MONITOR OUTPUT\n\
                ============================\n"
    }
}

impl Party {
    fn of(row: &ProcessRow) -> Party {
        let text = row.text.clone().unwrap_or_default();
        Party { id: row.id, user: row.user.clone(), host: row.host.clone(), text }
    }
}
