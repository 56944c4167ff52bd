//! The record of one run, from which the page draws and the terminal prints.

use crate::fault::Fault;
use std::collections::BTreeSet;

/// Simulated milliseconds since the start of a scene.
pub type Ms = u64;
/// A node of a scene, by its position in the scene's list.
pub type Node = usize;

#[derive(Debug, PartialEq)]
pub struct Trace {
    pub duration: Ms,
    pub places: Vec<Place>,
    /// The links that are drawn. Messages may travel between any two nodes.
    pub links: Vec<(Node, Node)>,
    /// What the colors of the nodes' cells mean.
    pub legend: &'static [(&'static str, Tone)],
    pub faults: Vec<Fault>,
    pub messages: Vec<Flight>,
    /// The first step has the initial state of everything.
    pub steps: Vec<Step>,
}

/// A node's name and where it is drawn, in percent of the stage.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Place {
    pub name: &'static str,
    pub x: u8,
    pub y: u8,
    pub is_client: bool,
}

/// What a color means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tone {
    #[default]
    Plain,
    /// Data, or a node that leads.
    Accent,
    /// Coordination: votes, prepares, locks.
    Control,
    Good,
    Warn,
    Bad,
    /// Routine traffic such as heartbeats, which makes a step only if it changes something.
    Background,
}

/// One message on its way.
#[derive(Debug, PartialEq)]
pub struct Flight {
    pub from: Node,
    pub to: Node,
    pub label: String,
    pub tone: Tone,
    pub sent: Ms,
    pub arrives: Ms,
    /// When it was lost, if it was.
    pub lost: Option<Ms>,
}

/// One event and what it changed.
#[derive(Debug, PartialEq)]
pub struct Step {
    pub at: Ms,
    pub node: Option<Node>,
    pub text: String,
    pub weight: Weight,
    pub states: Vec<(Node, Status, State)>,
    pub cuts: Option<BTreeSet<(Node, Node)>>,
    pub checks: Option<Vec<Check>>,
    pub charts: Option<Vec<Chart>>,
}

/// How much a step matters. The story consists of the steps above `Detail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    #[default]
    Detail,
    Story,
    Fault,
    Violation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Up,
    Paused,
    Down,
}

/// What is shown of a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    /// A word or two below the node.
    pub role: String,
    pub tone: Tone,
    pub fields: Vec<(&'static str, String)>,
    /// A row of small boxes, such as a log.
    pub cells: Vec<(String, Tone)>,
    /// The node's parent in a tree.
    pub parent: Option<Node>,
}

/// An invariant, or a goal that should be reached in the end.
#[derive(Clone, Debug, PartialEq)]
pub struct Check {
    pub name: &'static str,
    pub verdict: Verdict,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    Holds,
    Violated(String),
    Pending,
    Reached,
}

/// A picture beside the stage.
#[derive(Clone, Debug, PartialEq)]
pub enum Chart {
    /// A bar for each of some nodes, with its length and a note.
    Bars { title: &'static str, bars: Vec<(Node, u64, String)> },
    /// Keys on the circle of hashes: position in thousandths, owner, and whether it just moved.
    /// `arcs` has the owner of each equal slice of the circle, if position decides the owner.
    Dial { title: &'static str, note: String, keys: Vec<(u64, Node, bool)>, arcs: Vec<Node> },
}

impl Place {
    pub const fn server(name: &'static str, x: u8, y: u8) -> Place {
        Place { name, x, y, is_client: false }
    }

    pub const fn client(name: &'static str, x: u8, y: u8) -> Place {
        Place { name, x, y, is_client: true }
    }
}

impl State {
    pub fn new(role: impl Into<String>, tone: Tone) -> State {
        State { role: role.into(), tone, ..State::default() }
    }

    pub fn field(mut self, name: &'static str, value: impl ToString) -> State {
        self.fields.push((name, value.to_string()));
        self
    }

    pub fn cells(self, cells: impl IntoIterator<Item = (String, Tone)>) -> State {
        State { cells: cells.into_iter().collect(), ..self }
    }
}

impl Check {
    /// Something that must always be true. `violation` says how it is not.
    pub fn invariant(name: &'static str, violation: Option<String>) -> Check {
        Check { name, verdict: violation.map_or(Verdict::Holds, Verdict::Violated) }
    }

    pub fn goal(name: &'static str, reached: bool) -> Check {
        Check { name, verdict: if reached { Verdict::Reached } else { Verdict::Pending } }
    }
}

impl Trace {
    pub fn names(&self) -> Vec<&'static str> {
        self.places.iter().map(|place| place.name).collect()
    }

    /// The checks as they stand at the end.
    pub fn checks(&self) -> &[Check] {
        self.steps.iter().rev().find_map(|step| step.checks.as_deref()).unwrap_or_default()
    }
}
