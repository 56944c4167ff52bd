//! Raft: an election, replication, the leader's crash and its return.

use super::Listing;
use super::replica::{Group, Peer, SERVERS};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;

pub const LISTING: Listing = Listing {
    id: "raft",
    group: "Consensus",
    title: "Raft",
    summary: "Five servers elect a leader, which copies each write into every log. A write is \
        committed once a majority has stored it, so it survives the leader's crash.",
    hint: "Kill three servers and watch writes stop. Or pause the leader until another is \
        elected, and then resume it.",
    shipped: Some("the Raft and liveness cores, with their default timeouts"),
    model: Some("the client and the disks"),
    settings: &[],
    run: |request| request.play(Raft::default()),
};

const CLIENT: Node = SERVERS;
const TIMEOUT: Ms = 450;

enum Event {
    Peer(Peer),
    Next,
    Write(String),
    Written(String),
    Redirect(String, Option<Node>),
    Timeout(String),
}

impl From<Peer> for Event {
    fn from(message: Peer) -> Event {
        Event::Peer(message)
    }
}

#[derive(Default)]
struct Raft {
    group: Group,
    /// The writes for which each server owes the client an answer.
    owed: [Vec<String>; SERVERS],
    /// The server that the client takes for the leader.
    target: Node,
    waiting_for: Option<String>,
    results: Vec<(String, Tone)>,
    /// Whether no running server reaches a majority.
    lacks_majority: bool,
}

impl Raft {
    fn write(&mut self, command: String, net: &mut Net<Event>) {
        net.send(self.target, command.clone(), Tone::Accent, Event::Write(command));
    }

    fn finish(&mut self, tone: Tone) {
        self.results.extend(self.waiting_for.take().map(|command| (command, tone)));
    }

    fn answer_client(&mut self, net: &mut Net<Event>) {
        for command in self.group.take_applied() {
            if self.owed[net.me].contains(&command) {
                net.send(CLIENT, "OK", Tone::Good, Event::Written(command));
            }
        }
    }
}

impl Scene for Raft {
    type Event = Event;
    const DURATION: Ms = 4_600;
    const STORY: &[Ms] = &[1_500, 3_300];
    const LEGEND: &[(&str, Tone)] =
        &[("known to be committed", Tone::Good), ("not known to be committed", Tone::Warn)];

    fn places(&self) -> Vec<Place> {
        vec![
            Place::server("n1", 62, 12),
            Place::server("n2", 88, 40),
            Place::server("n3", 78, 80),
            Place::server("n4", 46, 80),
            Place::server("n5", 36, 40),
            Place::client("client", 10, 16),
        ]
    }

    fn links(&self) -> Vec<(Node, Node)> {
        (0..SERVERS).flat_map(|b| (0..b).map(move |a| (a, b))).collect()
    }

    fn delay(&self, _: Node, _: Node) -> (Ms, Ms) {
        (20, 35)
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("Five servers start with empty logs. Each waits a random time for a leader.");
        self.group.start(net);
        (550..4_200).step_by(500).for_each(|at| net.at(at, CLIENT, Event::Next));
    }

    fn story(&self, at: Ms) -> Option<Action> {
        match at {
            1_500 => self.group.last_leader().map(Action::Kill),
            _ => {
                (0..SERVERS).min_by_key(|it| self.group.state(*it).cells.len()).map(Action::Restart)
            }
        }
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        let me = net.name(net.me);
        match event {
            Event::Peer(message) => self.group.receive(from, message, net),
            Event::Next => {
                self.finish(Tone::Warn);
                let command = format!("x={}", self.results.len() + 1);
                net.note(format!("The client sends {command} to {}.", net.name(self.target)));
                self.waiting_for = Some(command.clone());
                net.after(TIMEOUT, Event::Timeout(command.clone()));
                self.write(command, net);
            }
            Event::Write(command) => match self.group.propose(&command, net) {
                Ok(index) => {
                    net.note(format!("{me} appends {command} as entry {index} and replicates it."));
                    self.owed[net.me].push(command);
                }
                Err(_) => {
                    let leader = self.group.leader_known_to(net.me);
                    net.note(format!("{me} cannot take writes, so it redirects the client."));
                    net.send(CLIENT, "redirect", Tone::Warn, Event::Redirect(command, leader));
                }
            },
            Event::Written(command) | Event::Redirect(command, _) | Event::Timeout(command)
                if self.waiting_for.as_ref() != Some(&command) => {}
            Event::Written(command) => {
                net.tell(format!("{command} is committed, and the client gets its answer."));
                self.finish(Tone::Good);
            }
            Event::Redirect(command, leader) => {
                self.target = leader.unwrap_or((from + 1) % SERVERS);
                self.write(command, net);
            }
            Event::Timeout(command) => {
                net.tell(format!("The client gives up on {command}. Its outcome is unknown."));
                self.target = (self.target + 1) % SERVERS;
                self.finish(Tone::Warn);
            }
        }
        self.answer_client(net);
    }

    fn deadline(&self, net: &Net<Event>) -> Option<Ms> {
        self.group.deadline(net)
    }

    fn tick(&mut self, net: &mut Net<Event>) {
        self.group.tick(net);
        self.answer_client(net);
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        if net.me != CLIENT {
            self.owed[net.me].clear();
            self.group.restart(net);
        }
    }

    fn explain_fault(&mut self, net: &mut Net<Event>) {
        let mut running = (0..SERVERS).filter(|node| net.is_up(*node));
        let lacks_majority = running.all(|node| net.reach(node, 0..SERVERS) <= SERVERS / 2);
        match (std::mem::replace(&mut self.lacks_majority, lacks_majority), lacks_majority) {
            (false, true) => net.tell(
                "The majority is gone: no server reaches three of the five, so no leader can be \
                 elected and no write can be committed.",
            ),
            (true, false) => net.tell("A majority can work together again."),
            _ => {}
        }
    }

    fn state(&self, node: Node) -> State {
        if node != CLIENT {
            return self.group.state(node);
        }
        let role = self.waiting_for.as_ref().map_or("idle".into(), |it| format!("writes {it}"));
        State::new(role, Tone::Plain).cells(self.results.clone())
    }

    fn checks(&self, net: &Net<Event>) -> Vec<Check> {
        let mut acknowledged = self.results.iter().filter(|(_, tone)| *tone == Tone::Good);
        let missing = acknowledged.find(|(command, _)| !self.group.is_committed(command));
        let missing = missing.map(|(command, _)| format!("{command} is not committed"));
        let caught_up = (0..SERVERS).all(|node| !net.is_up(node) || self.group.has_caught_up(node));
        let mut checks = self.group.checks();
        checks.push(Check::invariant("Every acknowledged write is committed", missing));
        checks.push(Check::goal("All running servers have the committed log", caught_up));
        checks
    }
}
