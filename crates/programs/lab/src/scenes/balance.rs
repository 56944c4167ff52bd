//! The load balancing algorithms in front of four unequal servers.

use super::{Listing, Request, Setting};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Chart, Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::balance::{Algorithm, Balancer, Outcome, Server, hash};
use std::collections::BTreeMap;

pub const LISTING: Listing = Listing {
    id: "balance",
    group: "Distribution",
    title: "Load balancing",
    summary: "A balancer spreads 48 requests of eight clients over four servers. s1 is twice as \
        fast as s2 and s3 and has twice their weight. s4 is four times as slow, which the \
        balancer has not been told.",
    hint: "Round robin lets a queue build up at s4. Compare least-connections and peak-ewma.",
    shipped: Some("all twelve algorithms of `underpin balance`"),
    model: Some("the servers, the health checks and the retries"),
    settings: &[Setting {
        name: "algorithm",
        label: "Algorithm",
        choices: &[
            "round-robin",
            "weighted-round-robin",
            "random",
            "least-connections",
            "weighted-least-connections",
            "power-of-two",
            "peak-ewma",
            "prequal",
            "source-hash",
            "consistent-hash",
            "bounded-hash",
            "maglev",
        ],
        default: "round-robin",
    }],
    run: |request| request.play(Balance::new(request)),
};

const NAMES: [&str; 4] = ["s1", "s2", "s3", "s4"];
const WEIGHTS: [u32; 4] = [2, 1, 1, 1];
const SERVICE_MS: [Ms; 4] = [30, 60, 60, 240];
const BALANCER: Node = 4;
const REQUESTS: usize = 48;
/// A server that has not answered a health check for this long is taken out of service.
const SILENCE: Ms = 350;

enum Event {
    Arrive(usize),
    Request(usize),
    Served(usize),
    Response(usize),
    Check,
    Ping,
    Pong,
}

struct Balance {
    balancer: Balancer,
    servers: [Server; 4],
    heard_at: [Ms; 4],
    /// The server and the start time of each request that is under way.
    pending: BTreeMap<usize, (Node, Ms)>,
    /// The response times of the requests that each server has answered.
    answered: [Vec<Ms>; 4],
    queues: [(usize, Ms); 4],
    misrouted: Option<String>,
}

impl Balance {
    fn new(request: &Request) -> Balance {
        let algorithm = Algorithm::named(request.choice("algorithm")).expect("it is a choice");
        let servers = [0, 1, 2, 3].map(|at| Server::new(NAMES[at], WEIGHTS[at]));
        let mut balancer = Balancer::new(algorithm, request.seed);
        balancer.set(0, &servers);
        let (heard_at, pending, answered, queues) = Default::default();
        Balance { balancer, servers, heard_at, pending, answered, queues, misrouted: None }
    }

    fn route(&mut self, request: usize, started: Ms, net: &mut Net<Event>) {
        let client = request as u64 % 8 + 1;
        let Some(to) = self.balancer.pick(net.now * 1_000, hash::mix(client), &[]) else {
            return net.tell(format!("No server is in service, so request {request} fails."));
        };
        if self.servers[to].open == 0 {
            self.misrouted = Some(format!("request {request} went to {}", NAMES[to]));
        }
        net.note(format!("Request {request} of client {client} goes to {}.", NAMES[to]));
        self.pending.insert(request, (to, started));
        net.send(to, format!("#{request}"), Tone::Accent, Event::Request(request));
    }

    fn set_open(&mut self, server: Node, open: u8, net: &Net<Event>) {
        self.servers[server].open = open;
        self.balancer.set(net.now * 1_000, &self.servers);
    }

    fn check_health(&mut self, net: &mut Net<Event>) {
        for (server, name) in NAMES.into_iter().enumerate() {
            net.send(server, "health check", Tone::Background, Event::Ping);
            if self.servers[server].open == 0 || net.now - self.heard_at[server] < SILENCE {
                continue;
            }
            net.tell(format!("{name} fails its health checks, so its requests are retried."));
            self.set_open(server, 0, net);
            let stuck: Vec<_> = self.pending.extract_if(.., |_, it| it.0 == server).collect();
            for (request, (_, started)) in stuck {
                self.balancer.ended(net.now * 1_000, self.servers[server].key, Outcome::Failed);
                self.route(request, started, net);
            }
        }
    }

    fn respond(&mut self, from: Node, request: usize, net: &mut Net<Event>) {
        let Some(&(_, started)) = self.pending.get(&request).filter(|it| it.0 == from) else {
            return;
        };
        let took = net.now - started;
        self.pending.remove(&request);
        self.balancer.ended(
            net.now * 1_000,
            self.servers[from].key,
            Outcome::Answered(took * 1_000),
        );
        self.answered[from].push(took);
        net.note(format!("{} answers request {request} after {took} ms.", NAMES[from]));
        let times = self.answered.concat();
        if times.len() == REQUESTS {
            let (mean, max) = (times.iter().sum::<Ms>() / REQUESTS as Ms, times.iter().max());
            let max = max.copied().unwrap_or_default();
            net.tell(format!("All are answered: in {mean} ms on average, and {max} ms at worst."));
        }
    }
}

impl Scene for Balance {
    type Event = Event;
    const DURATION: Ms = 4_200;
    const STORY: &[Ms] = &[800, 1_500];

    fn places(&self) -> Vec<Place> {
        let servers = (0..).zip(NAMES).map(|(at, name)| Place::server(name, 78, 9 + at * 25));
        servers.chain([Place::client("balancer", 16, 46)]).collect()
    }

    fn links(&self) -> Vec<(Node, Node)> {
        (0..BALANCER).map(|server| (server, BALANCER)).collect()
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell(format!("The balancer uses {}.", self.balancer.algorithm().name()));
        (1..=REQUESTS).for_each(|it| net.at(it as Ms * 45, BALANCER, Event::Arrive(it)));
        (0..Self::DURATION).step_by(100).for_each(|at| net.at(at, BALANCER, Event::Check));
    }

    fn story(&self, at: Ms) -> Option<Action> {
        Some(if at == 800 { Action::Kill(1) } else { Action::Restart(1) })
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match event {
            Event::Arrive(request) => self.route(request, net.now, net),
            Event::Request(request) => {
                let (length, idle_at) = &mut self.queues[net.me];
                (*length, *idle_at) = (*length + 1, net.now.max(*idle_at) + SERVICE_MS[net.me]);
                net.after(*idle_at - net.now, Event::Served(request));
            }
            Event::Served(request) => {
                self.queues[net.me].0 -= 1;
                net.note(format!("{} finishes request {request}.", NAMES[net.me]));
                net.send(BALANCER, format!("#{request}"), Tone::Good, Event::Response(request));
            }
            Event::Response(request) => self.respond(from, request, net),
            Event::Check => self.check_health(net),
            Event::Ping => net.send(from, "healthy", Tone::Background, Event::Pong),
            Event::Pong => {
                self.heard_at[from] = net.now;
                if self.servers[from].open == 0 {
                    net.tell(format!("{} answers again and returns to service.", NAMES[from]));
                    self.set_open(from, 100, net);
                }
            }
        }
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        if net.me != BALANCER {
            self.queues[net.me] = (0, 0);
            return;
        }
        self.balancer = Balancer::new(self.balancer.algorithm(), net.random.u64());
        self.balancer.set(net.now * 1_000, &self.servers);
        (self.heard_at, self.pending) = ([net.now; 4], BTreeMap::new());
    }

    fn state(&self, node: Node) -> State {
        if node == BALANCER {
            return State::new(format!("{} under way", self.pending.len()), Tone::Accent);
        }
        let length = self.queues[node].0;
        State::new(format!("queue {length}"), if length > 2 { Tone::Warn } else { Tone::Plain })
            .field("weight", WEIGHTS[node])
            .field("ms per request", SERVICE_MS[node])
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        vec![
            Check::invariant("No request goes to a server out of service", self.misrouted.clone()),
            Check::goal("Every request is answered", self.answered.concat().len() == REQUESTS),
        ]
    }

    fn charts(&self) -> Vec<Chart> {
        let bar = |(server, times): (Node, &Vec<Ms>)| {
            let count = times.len() as u64;
            let mean = times.iter().sum::<Ms>().checked_div(count);
            (server, count, mean.map_or(String::new(), |mean| format!("{count} in {mean} ms")))
        };
        let bars = self.answered.iter().enumerate().map(bar).collect();
        vec![Chart::Bars { title: "Requests answered, and their mean time", bars }]
    }
}
