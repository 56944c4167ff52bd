//! Drives one general with real connections and a real clock.

use super::keys::{PrivateKey, SessionKeys};
use super::links::{Event, Events, Inbound, Outbound};
use super::party_roster::{PartyRoster, SessionDigest};
use super::tls::Identity;
use algorithms::byzantine::{Effect, General, Input, Keys, Options, Party, Strategy, Traitor};
use base::codec::Writer;
use base::{Bytes, Mono, Time};
use kit::cli::report::{Exit, Failed, say};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::rustls;

pub struct Setup {
    pub roster: PartyRoster,
    pub options: Options,
    pub me: Party,
    pub key: PrivateKey,
    pub session: SessionDigest,
    pub signed: bool,
    pub strategy: Option<Strategy>,
    pub listen: String,
}

struct Driver {
    roster: PartyRoster,
    rounds: u8,
    started: Instant,
    general: General,
    traitor: Option<Traitor>,
    events: UnboundedReceiver<(Party, Event)>,
    links: BTreeMap<Party, Link>,
    /// The parties that this one has seen to be faulty.
    faulty: BTreeSet<Party>,
}

struct Link {
    frames: UnboundedSender<Bytes>,
    task: JoinHandle<std::io::Result<()>>,
}

/// Takes part in one agreement, and passes the vector to `print` as soon as it is known.
pub async fn run(
    setup: Setup,
    value: Bytes,
    print: impl Fn(&[Bytes]) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let listener = TcpListener::bind(&setup.listen).await.map_err(|error| {
        Failed::new(Exit::No, format!("cannot listen on {}: {error}", setup.listen))
            .help("if others reach this machine by a different address, use --listen")
    })?;
    let (reports, events) = unbounded_channel();
    let links = connect(&setup, listener, &reports)
        .map_err(|error| Failed::new(Exit::No, format!("cannot set up TLS: {error}")))?;
    let Setup { roster, options, me, key, session, signed, strategy, .. } = setup;
    let keys = SessionKeys { own: key, roster: roster.clone(), session };
    let keys = signed.then(|| Arc::new(keys) as Arc<dyn Keys>);
    let algorithm = if signed { "SM" } else { "OM" };
    let name = &roster.member(me).name;
    say(&format!("{name} runs {algorithm}({}) with {} parties", options.traitors, options.parties));
    let mut driver = Driver {
        roster,
        rounds: options.rounds(),
        started: Instant::now(),
        general: General::new(options, me, value, keys.clone(), Mono(0)),
        traitor: strategy.map(|it| Traitor::new(it, std::process::id().into(), keys)),
        events,
        links,
        faulty: BTreeSet::new(),
    };
    let vector = driver.decide().await;
    let result = driver.check_faults(options.traitors).and_then(|()| print(&vector));
    driver.finish(Duration::from_nanos(options.round_ns) * options.rounds().into()).await;
    result
}

fn connect(
    setup: &Setup,
    listener: TcpListener,
    events: &Events,
) -> Result<BTreeMap<Party, Link>, rustls::Error> {
    let (identity, session) = (Identity::new(&setup.key)?, setup.session);
    let others = || setup.roster.members().filter(|(party, _)| *party != setup.me);
    let inbound = Inbound {
        acceptor: identity.acceptor(others().map(|(_, member)| member.key).collect())?,
        roster: setup.roster.clone(),
        session,
        rounds: setup.options.rounds(),
        admitted: setup.roster.members().map(|_| false.into()).collect(),
        events: events.clone(),
    };
    tokio::spawn(inbound.accept(listener));
    let mut links = BTreeMap::new();
    for (party, member) in others() {
        let (connector, address) = (identity.connector(member.key)?, member.address.clone());
        let outbound = Outbound { connector, party, address, session, events: events.clone() };
        let (frames, queue) = unbounded_channel();
        links.insert(party, Link { frames, task: tokio::spawn(outbound.send(queue)) });
    }
    Ok(links)
}

impl Driver {
    async fn decide(&mut self) -> Vec<Bytes> {
        loop {
            let deadline = self.general.deadline().expect("an undecided general has a deadline");
            let deadline = self.started + Duration::from_nanos(deadline.0);
            let input = match timeout_at(deadline, self.events.recv()).await {
                Ok(Some((party, event))) => self.input(party, event),
                Ok(None) | Err(_) => Input::Tick,
            };
            let now = Time { mono: Mono(0) + self.started.elapsed(), ..Time::default() };
            let mut effects = Vec::new();
            self.general.step(now, input, &mut effects);
            if let Some(vector) = effects.into_iter().find_map(|effect| self.carry_out(effect)) {
                return vector;
            }
        }
    }

    fn input(&mut self, party: Party, event: Event) -> Input {
        let member = self.roster.member(party);
        match event {
            Event::Message(message) => return Input::Message { from: party, message },
            Event::Closed => {
                self.links.remove(&party).inspect(|link| link.task.abort());
                return Input::Disconnected(party);
            }
            Event::Connected => say(&format!("{} is connected", member.name)),
            Event::Unreachable(why) => {
                say(&format!("cannot reach {} at {}: {why}", member.name, member.address));
            }
        }
        Input::Tick
    }

    /// Returns the vector, if that is what the effect holds.
    fn carry_out(&mut self, effect: Effect) -> Option<Vec<Bytes>> {
        match effect {
            Effect::Decided(vector) => return Some(vector),
            Effect::Send { to, message } => {
                let message = match &mut self.traitor {
                    Some(traitor) => traitor.falsify(to, message)?,
                    None => message,
                };
                let mut frame = Writer::new();
                message.encode(&mut frame);
                drop(self.links.get(&to)?.frames.send(frame.finish()));
            }
            Effect::RoundEnded { round, missing, rejected } => {
                let mut line = format!("round {round} of {} is over", self.rounds);
                for (what, parties) in [("nothing", missing), ("invalid values", rejected)] {
                    if !parties.is_empty() {
                        line += &format!("; {what} came from {}", self.names(&parties));
                    }
                    self.faulty.extend(parties);
                }
                say(&line);
            }
        }
        None
    }

    fn check_faults(&self, traitors: u8) -> Result<(), Failed> {
        if self.faulty.len() <= usize::from(traitors) {
            return Ok(());
        }
        let what = format!(
            "no agreement: {} of the parties failed, and at most {traitors} may",
            self.faulty.len()
        );
        Err(Failed::new(Exit::Unavailable, what)
            .line("failed", self.names(&self.faulty))
            .help("start all parties within one round of each other, or raise --round"))
    }

    /// Waits until the others have everything from this party, or until the last round is over.
    async fn finish(mut self, length: Duration) {
        let mut waiting: BTreeMap<Party, _> =
            self.links.into_iter().map(|(party, link)| (party, link.task)).collect();
        while Instant::now() < self.started + length && waiting.values().any(|it| !it.is_finished())
        {
            let soon = Instant::now() + Duration::from_millis(10);
            if let Ok(Some((party, Event::Closed))) = timeout_at(soon, self.events.recv()).await {
                waiting.remove(&party);
            }
        }
    }

    fn names<'a>(&self, parties: impl IntoIterator<Item = &'a Party>) -> String {
        let names = parties.into_iter().map(|party| self.roster.member(*party).name.as_str());
        names.collect::<Vec<_>>().join(", ")
    }
}
