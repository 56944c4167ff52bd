//! The node itself. It owns the parts, passes each input to the part that it concerns, and runs them
//! all in a turn. It is the only place where one part's output becomes another's input.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `requests`, `multi_shard` | a client's request goes to the router or to a task |
//! | `joint` | the lone writes of a turn become one request |
//! | `leading` | a simple read is answered without a request |
//! | `direct_read` | a service reads a few keys on its own thread |
//! | `answers` | an answer goes to the client or the task that waits for it |
//! | `peers` | messages from other nodes, and links |
//! | `map` | the cluster map changes |
//! | `periodic` | timers and housekeeping |
//! | `skew` | shard time has run ahead of the clocks |
//! | `view_users` | which connections read a backup's snapshot |
//! | `status` | how the node is |

mod answers;
mod caches;
pub mod direct_read;
mod joint;
mod leading;
mod map;
mod multi_shard;
mod peers;
mod periodic;
mod requests;
mod skew;
mod status;
mod view_users;

use crate::cluster::{Cluster, View};
use crate::control::{Control, reports};
use crate::core::effect::{Boot, Effect, Input};
use crate::core::heartbeats::Heartbeats;
use crate::core::options::Options;
use crate::core::peer::Message;
use crate::core::work::Work;
use crate::core::{Core, Followup, Origin, descriptor};
use crate::replica::Store;
use crate::router::fragments::Fragments;
use crate::router::reasons::Reasons;
use crate::router::{self, Router};
use crate::tasks::{Context, Pending, Tasks, tree};
use api::channel::Ask;
use api::trace::Span;
use base::{Failure, Mono, NotDone, Random, Time};
use periodic::Timers;
use requests::Intake;
use std::collections::BTreeSet;

/// One node.
#[derive(Debug)]
pub struct Node {
    core: Core,
    store: Store,
    cluster: Cluster,
    router: Router,
    pending: Pending,
    tasks: Tasks,
    control: Control,
    intake: Intake,
    fragments: Fragments,
    reasons: Reasons,
    timers: Timers,
    skew: Option<skew::Skew>,
    view_users: view_users::ViewUsers,
}

impl Node {
    /// A node as its data directory left it. The error says what is damaged and what to do.
    pub fn new(options: Options, mut boot: Boot, now: Time) -> Result<Node, String> {
        let mut random = Random::new(boot.seed);
        let (descriptors, ids) = descriptor::load(std::mem::take(&mut boot.system_rows))?;
        let mut core = Core::new(options, &boot, ids, random.fork(), now);
        let mut store = Store::new(&core);
        store.restore(&mut core, descriptors, boot.recovered, &mut random)?;
        store.remove_orphaned_segments(&mut core);
        let mut node = Node {
            tasks: Tasks::new(&core),
            core,
            store,
            cluster: Cluster::default(),
            router: Router::default(),
            pending: Pending::default(),
            control: Control::default(),
            intake: Intake::default(),
            fragments: Fragments::default(),
            reasons: Reasons::default(),
            timers: Timers::new(now.mono),
            skew: None,
            view_users: Default::default(),
        };
        node.tell_peers();
        Ok(node)
    }

    /// When to call [`Node::step`] with [`Input::Tick`] and [`Node::turn`], if nothing else happens
    /// first.
    pub fn deadline(&self) -> Option<Mono> {
        if self.busy() {
            return Some(self.core.now.mono);
        }
        let own = [
            self.core.liveness.deadline(),
            self.core.lapse_at,
            Some(self.timers.deadline()),
            self.tasks.deadline(),
            tree::deadline(&self.store),
            self.store.deadline(&self.core),
        ];
        own.into_iter().flatten().min()
    }

    fn busy(&self) -> bool {
        self.router.clients.has_queued()
            || !self.intake.lone_writes.is_empty()
            || self.router.parked.is_stirred()
            || self.store.scans.busy()
            || self.core.outbox.is_busy()
            || !self.core.effects.is_empty()
            || !self.core.tree_actions.is_empty()
            || self.core.followups.iter().any(|it| matches!(it, Followup::List(..)))
            || !self.core.log.is_empty()
    }

    /// Takes one input. What follows from it is done in the next [`Node::turn`], except for what
    /// consensus answers at once.
    pub fn step(&mut self, now: Time, input: Input, effects: &mut Vec<Effect>) {
        self.core.now = now;
        let core = &mut self.core;
        match input {
            Input::Tick => {}
            Input::Client(from) => self.client(from),
            Input::PeerUp(node) => self.link_up(node),
            Input::PeerRelease(node, release) => core.roster.note_release(node, release),
            Input::Flush => self.store.force_flush(),
            Input::PeerDown(node) => self.link_down(node),
            Input::Backlog { peer, link, bytes } => core.outbox.told(peer, link, bytes),
            Input::Peer(from, body) => match Message::decode(body) {
                Ok(message) => self.message(from, message),
                Err(error) => core.unreadable(from, error.to_string()),
            },
            Input::Logged { ticket } => self.store.logged(core, ticket),
            Input::Room(room) => {
                self.store.disk_space.changed(core, room);
                self.store.review_disks(core, &self.cluster.map);
            }
            Input::Debt(debt) => core.throttle.debt = debt,
            Input::Tables(report) => core.tables = report,
            Input::Usage(usage) => self.with_control(|_, cx| reports::report_usage(cx, usage)),
            Input::Fetched(id, fetched) => self.store.fetched(core, id, fetched),
            Input::Flushed { id, generation } => self.store.flushed(core, id, generation),
            Input::Segments(done) => self.store.segments_done(core, done),
            Input::Stop => self.with_control(|control, cx| control.shutdown.begin(cx)),
        }
        self.core.send_raft_frames();
        effects.append(&mut self.core.effects);
    }

    /// Works off what has gathered, up to a budget.
    pub fn turn(&mut self, now: Time, effects: &mut Vec<Effect>) {
        self.core.now = now;
        if self.core.outbox.may_go_on() {
            self.router.parked.stir();
        }
        self.check_map_is_current();
        self.tick();
        self.with_ids(|ids, cx| ids.serve_due(cx));
        self.take_requests();
        self.store.run_replicas(&mut self.core);
        for found in self.store.run_scans(&mut self.core) {
            if self.store.deliver(&mut self.core, found) {
                self.map_changed();
            }
        }
        self.with_tasks(|tasks, cx| tasks.tree.run_actions(cx));
        self.run_followups();
        self.store.flush_if_due(&mut self.core);
        self.deliver_replies();
        self.advance_multi_shard();
        self.advance_index();
        for (conn, seq) in self.with_router(Router::send_again) {
            self.answer(Origin::Client(conn, seq), Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        self.with_control(|control, cx| control.shutdown.finish_if_ready(cx));
        self.store.end_turn(&mut self.core);
        self.core.tell_disk_state();
        self.core.send_raft_frames();
        self.core.outbox.go_on(&mut self.core.effects);
        effects.append(&mut self.core.effects);
        self.core.outbox.handed_over();
    }

    /// How much turns do from now on, in percent of what [`Options`] say, which suits a machine of
    /// today that is not busy otherwise. A driver that has a clock knows better.
    pub fn set_share(&mut self, percent: usize) {
        self.core.share = percent.clamp(1, 100);
    }

    /// Whether messages of peers wait that there was no time for. Who is behind asks for no votes: whom it
    /// takes for silent may have spoken long ago.
    pub fn set_behind(&mut self, behind: bool) {
        self.core.behind = behind;
    }

    /// The options, for a change while the node runs. A change of one that a part has copied, such as
    /// those of Raft and of the engine, does not reach that part.
    pub fn options_mut(&mut self) -> &mut Options {
        &mut self.core.options
    }

    /// The keyspace notifications that this node publishes.
    pub fn keyspace_events_mut(&mut self) -> &mut state::keyspace::events::Events {
        &mut self.core.events
    }

    /// What was done since this was last asked.
    pub fn take_work(&mut self) -> Work {
        std::mem::take(&mut self.core.work)
    }

    /// Whether the last turn ended steps of requests that are traced: then [`Node::end_traces`].
    pub fn ends_traces(&self) -> bool {
        self.core.traces.ended()
    }

    /// What is known of traces since this was last asked. The last turn was over at `worked`, and its
    /// answers were with the clients' sockets at `sent`.
    pub fn end_traces(&mut self, worked: Mono, sent: Mono) -> Vec<Span> {
        self.core.traces.end(worked, sent);
        self.core.traces.take()
    }

    /// Notes a step that was taken before a request came here.
    pub fn note_span(&mut self, span: Span) {
        self.core.traces.keep(span);
    }

    /// Makes heartbeats for this process of the node.
    pub fn heartbeats(&self) -> Heartbeats {
        Heartbeats::of(&self.core)
    }

    fn run_followups(&mut self) {
        let mut new_routes = BTreeSet::new();
        for followup in std::mem::take(&mut self.core.followups) {
            let Store { replicas, scans, .. } = &mut self.store;
            match followup {
                Followup::Snapshot { shard, to } => {
                    self.store.start_snapshot(&mut self.core, shard, to)
                }
                Followup::Hash { shard, index, view } => {
                    scans.hash(&replicas[&shard].data.descriptor, index, view)
                }
                Followup::List(shard, listing) => {
                    if let Some(replica) = replicas.get(&shard) {
                        scans.list(&mut self.core, &replica.data.descriptor, listing);
                    }
                }
                Followup::Again(shard, mut request) => {
                    if let Some(until) = self.router.clients.deadline(request.conn, request.seq) {
                        request.deadline = until;
                        self.with_router(|router, cx| router.send_to(cx, shard, request));
                    }
                }
                Followup::Say(message) => self.with_tasks(|tasks, cx| {
                    tasks.pubsub.ask_all(cx, Origin::Own, &Ask::Publish(message));
                }),
                Followup::Map => self.map_changed(),
                Followup::Routes(shard) => drop(new_routes.insert(shard)),
            }
        }
        if !new_routes.is_empty() {
            self.with_control(|_, cx| reports::announce(cx, new_routes));
            self.fail_outlived();
            self.router.parked.stir();
        }
        self.with_router(Router::unpark);
    }

    // ---- the parts, each with the context that it may use

    fn view(&self) -> View<'_> {
        self.cluster.view(&self.core, &self.store)
    }

    fn with_router<T>(&mut self, call: impl FnOnce(&mut Router, &mut router::Context) -> T) -> T {
        let Node { router, core, store, cluster, .. } = self;
        call(router, &mut router::Context { core, store, cluster })
    }

    fn with_tasks<T>(&mut self, call: impl FnOnce(&mut Tasks, &mut Context) -> T) -> T {
        let (tasks, _, mut cx) = self.parts();
        call(tasks, &mut cx)
    }

    fn with_control<T>(&mut self, call: impl FnOnce(&mut Control, &mut Context) -> T) -> T {
        let (_, control, mut cx) = self.parts();
        call(control, &mut cx)
    }

    fn parts(&mut self) -> (&mut Tasks, &mut Control, Context<'_>) {
        let Node { tasks, control, core, store, cluster, router, pending, .. } = self;
        (tasks, control, Context { core, store, cluster, router, pending })
    }
}
