//! The Byzantine generals, with oral or with signed messages.

use super::{Listing, Request, Setting, text};
use crate::net::{Net, deadline_ms};
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::byzantine::search::{keys, search};
use algorithms::byzantine::{
    ATTACK, Commanders, Effect, General, Input, Message, Options, Party, Strategy, Traitor,
};
use base::time::MILLISECOND;
use base::{Bytes, Mono};

pub const LISTING: Listing = Listing {
    id: "generals",
    group: "Consensus",
    title: "Byzantine generals",
    summary: "The commander C orders an attack, and the lieutenants tell each other what they \
        heard. The loyal ones must all do the same, although traitors lie. Without signatures, \
        that takes more than three times as many generals as traitors.",
    hint: "Choose three generals to see the algorithm fail, and then turn signatures on. A general \
        that you kill or cut off counts as one more traitor.",
    shipped: Some("the OM(m) and SM(m) core that `underpin agree` runs"),
    model: Some("the signatures, which are not cryptographic here"),
    settings: &[
        Setting { name: "generals", label: "Generals", choices: &["3", "4", "7"], default: "4" },
        Setting {
            name: "traitor",
            label: "Traitor",
            choices: &["lieutenant", "commander"],
            default: "lieutenant",
        },
        Setting {
            name: "strategy",
            label: "Strategy",
            choices: &["lying", "two-faced", "silent", "random"],
            default: "lying",
        },
        Setting {
            name: "signatures",
            label: "Signatures",
            choices: &["off", "on"],
            default: "off",
        },
    ],
    run: |request| request.play(Generals::new(request)),
};

const NAMES: [&str; 7] = ["C", "L1", "L2", "L3", "L4", "L5", "L6"];

struct Generals {
    options: Options,
    signed: bool,
    strategy: Strategy,
    generals: Vec<Member>,
}

struct Member {
    /// `None` after a crash: a general keeps nothing on disk.
    general: Option<General>,
    traitor: Option<Traitor>,
    decision: Option<Bytes>,
}

impl Generals {
    fn new(request: &Request) -> Generals {
        let parties = request.number("generals") as Party;
        let traitors = if parties == 7 { 2 } else { 1 };
        let (commanders, round_ns) = (Commanders::One(0), 220 * MILLISECOND);
        let options = Options { parties, traitors, commanders, round_ns };
        let signed = request.choice("signatures") == "on";
        let strategy = Strategy::named(request.choice("strategy")).expect("it is a choice");
        let first = if request.choice("traitor") == "commander" { 0 } else { parties - 1 };
        let member = |me: Party| {
            let is_traitor = me == first || (traitors == 2 && me == 3);
            let seed = request.seed + u64::from(me);
            Member {
                general: Some(General::new(options, me, ATTACK, keys(signed, me), Mono(0))),
                traitor: is_traitor.then(|| Traitor::new(strategy, seed, keys(signed, me))),
                decision: None,
            }
        };
        Generals { options, signed, strategy, generals: (0..parties).map(member).collect() }
    }

    fn step(&mut self, input: Input, net: &mut Net<Message>) {
        let (member, me) = (&mut self.generals[net.me], net.name(net.me));
        let Some(general) = &mut member.general else { return };
        let mut effects = Vec::new();
        general.step(net.time(), input, &mut effects);
        let evidence: Vec<String> = general.evidence(0).iter().map(|it| text(it)).collect();
        let mut said = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send { to, message } => {
                    let message = match &mut member.traitor {
                        Some(traitor) => traitor.falsify(to, message),
                        None => Some(message),
                    };
                    let Some(message) = message else { continue };
                    let (label, tone) = describe(&message);
                    if tone != Tone::Background {
                        said.push(format!("{label} to {}", NAMES[usize::from(to)]));
                    }
                    net.send(to.into(), label, tone, message);
                }
                Effect::RoundEnded { rejected, .. } if member.traitor.is_none() => {
                    for liar in rejected.into_iter().map(|party| NAMES[usize::from(party)]) {
                        net.tell(format!("{me} ignores {liar}, whose order has a bad signature."));
                    }
                }
                Effect::Decided(mut orders) if member.traitor.is_none() && net.me > 0 => {
                    let (order, evidence) = (orders.remove(0), evidence.join(", "));
                    let basis = match self.signed {
                        true => format!("has the commander's signature on {{{evidence}}}"),
                        false => format!("takes the majority of {evidence}"),
                    };
                    net.tell(format!("{me} {basis} and decides to {}.", text(&order)));
                    member.decision = Some(order);
                }
                Effect::RoundEnded { .. } | Effect::Decided(_) => {}
            }
        }
        if !said.is_empty() {
            let who =
                if member.traitor.is_some() { format!("The traitor {me}") } else { me.into() };
            net.tell(format!("{who} sends {}.", said.join(", ")));
        }
    }
}

fn describe(message: &Message) -> (String, Tone) {
    match &message.orders[..] {
        [] => ("nothing to report".into(), Tone::Background),
        [order] if order.value == ATTACK => (text(&order.value), Tone::Accent),
        [order] => (text(&order.value), Tone::Warn),
        orders => (format!("{} reports", orders.len()), Tone::Control),
    }
}

impl Scene for Generals {
    type Event = Message;
    const DURATION: Ms = 700;

    fn places(&self) -> Vec<Place> {
        let spots: &[(u8, u8)] = match self.generals.len() {
            3 => &[(50, 12), (22, 76), (78, 76)],
            4 => &[(50, 12), (14, 50), (50, 80), (86, 50)],
            _ => &[(50, 10), (22, 22), (11, 56), (35, 82), (65, 82), (89, 56), (78, 22)],
        };
        spots.iter().zip(NAMES).map(|((x, y), name)| Place::server(name, *x, *y)).collect()
    }

    fn delay(&self, _: Node, _: Node) -> (Ms, Ms) {
        (130, 190)
    }

    fn start(&mut self, net: &mut Net<Message>) {
        let Options { parties, traitors, .. } = self.options;
        let algorithm = if self.signed { "SM" } else { "OM" };
        net.tell(format!("{parties} generals run {algorithm}({traitors})."));
        if traitors == 1 {
            let found = search(parties, self.signed);
            net.tell(format!(
                "A search through all {} ways in which a traitor can act finds {} that break it.",
                found.runs,
                found.counterexamples.len()
            ));
        }
    }

    fn handle(&mut self, from: Node, message: Message, net: &mut Net<Message>) {
        self.step(Input::Message { from: from as Party, message }, net);
    }

    fn deadline(&self, net: &Net<Message>) -> Option<Ms> {
        deadline_ms(self.generals[net.me].general.as_ref()?.deadline())
    }

    fn tick(&mut self, net: &mut Net<Message>) {
        self.step(Input::Tick, net);
    }

    fn restart(&mut self, net: &mut Net<Message>) {
        self.generals[net.me].general = None;
        net.note("It has forgotten what it heard and takes no further part.");
    }

    fn state(&self, node: Node) -> State {
        let member = &self.generals[node];
        let tone = |order: &Bytes| if *order == ATTACK { Tone::Accent } else { Tone::Warn };
        match (&member.decision, &member.general) {
            _ if member.traitor.is_some() => {
                State::new(format!("{} traitor", self.strategy.name()), Tone::Bad)
            }
            _ if node == 0 => State::new("orders ATTACK", Tone::Accent),
            (Some(order), Some(general)) => State::new(text(order), tone(order))
                .cells(general.evidence(0).iter().map(|it| (text(&it[..1]), tone(it)))),
            _ => State::new("undecided", Tone::Plain),
        }
    }

    fn checks(&self, net: &Net<Message>) -> Vec<Check> {
        let loyal = || (1..self.generals.len()).filter(|it| self.generals[*it].traitor.is_none());
        let decided = || loyal().filter_map(|it| Some((it, self.generals[it].decision.as_ref()?)));
        let other_than = |order: &Bytes| decided().find(|(_, it)| *it != order).map(|it| it.0);
        let dissenter = decided().next().and_then(|(first, it)| Some((first, other_than(it)?)));
        let disobedient = other_than(&ATTACK).filter(|_| self.generals[0].traitor.is_none());
        let done = loyal().all(|it| !net.is_up(it) || self.generals[it].decision.is_some());
        vec![
            Check::invariant(
                "Loyal lieutenants decide the same",
                dissenter.map(|(a, b)| format!("{} and {} disagree", NAMES[a], NAMES[b])),
            ),
            Check::invariant(
                "They obey a loyal commander",
                disobedient.map(|it| format!("{} retreats against a loyal order", NAMES[it])),
            ),
            Check::goal("Every loyal lieutenant has decided", done),
        ]
    }
}
