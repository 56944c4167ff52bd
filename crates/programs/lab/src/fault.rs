//! What a user can do to a scene, and how it is written in a URL or on the command line.
//!
//! Faults are separated by commas. Each is a time in milliseconds, a verb and the verb's arguments,
//! separated by dots: `800.kill.n1,900.cut.n2.n3,1500.heal`.

use crate::trace::{Ms, Node};

/// The most faults in one run.
pub const FAULTS_MAX: usize = 64;
const CLOCK_BACK_MS_MAX: Ms = 5_000;
const FORMS: &str = "TIME.kill.NODE, TIME.restart.NODE, TIME.pause.NODE, TIME.resume.NODE, \
    TIME.cut.NODE.NODE, TIME.heal.NODE.NODE, TIME.partition.NODE..., TIME.heal, \
    TIME.drop.MESSAGE or TIME.clock.NODE.MS";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub at: Ms,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The node crashes and loses what it has not stored.
    Kill(Node),
    Restart(Node),
    /// The node stops running. Its messages and timers wait until it resumes.
    Pause(Node),
    Resume(Node),
    Cut(Node, Node),
    Heal(Node, Node),
    /// Cuts every link between these nodes and the others.
    Partition(Vec<Node>),
    HealAll,
    /// Drops the message with this number, if it is under way.
    Drop(usize),
    /// Sets the node's wall clock back.
    ClockBack(Node, Ms),
}

/// Reads a list of faults and sorts it by time.
pub fn parse(text: &str, names: &[&str], duration: Ms) -> Result<Vec<Fault>, String> {
    let items = || text.split(',').filter(|item| !item.is_empty());
    if items().count() > FAULTS_MAX {
        return Err(format!("there are {} faults; the limit is {FAULTS_MAX}", items().count()));
    }
    let fault = |item| {
        Fault::parse(item, names, duration).map_err(|why| format!("the fault {item:.60?} {why}"))
    };
    let mut faults = items().map(fault).collect::<Result<Vec<_>, _>>()?;
    faults.sort_by_key(|fault| fault.at);
    Ok(faults)
}

impl Fault {
    fn parse(text: &str, names: &[&str], duration: Ms) -> Result<Fault, String> {
        let node = |name: &&str| {
            let known = names.iter().position(|known| known == name);
            known
                .ok_or_else(|| format!("names an unknown node; the nodes are {}", names.join(", ")))
        };
        let number = |word: &str, what: &str, max: u64| {
            let number = word.parse().ok().filter(|number| *number <= max);
            number.ok_or_else(|| format!("needs {what} from 0 to {max}"))
        };
        let words: Vec<&str> = text.split('.').collect();
        let action = match &words[1..] {
            ["kill", a] => Action::Kill(node(a)?),
            ["restart", a] => Action::Restart(node(a)?),
            ["pause", a] => Action::Pause(node(a)?),
            ["resume", a] => Action::Resume(node(a)?),
            ["cut" | "heal", a, b] if a == b => return Err("needs two different nodes".into()),
            ["cut", a, b] => Action::Cut(node(a)?, node(b)?),
            ["heal", a, b] => Action::Heal(node(a)?, node(b)?),
            ["heal"] => Action::HealAll,
            ["partition", side @ ..] if (1..names.len()).contains(&side.len()) => {
                Action::Partition(side.iter().map(node).collect::<Result<_, _>>()?)
            }
            ["drop", id] => Action::Drop(number(id, "a message number", 1_000_000)? as usize),
            ["clock", a, ms] => {
                Action::ClockBack(node(a)?, number(ms, "milliseconds", CLOCK_BACK_MS_MAX)?)
            }
            _ => return Err(format!("is not one of {FORMS}")),
        };
        Ok(Fault { at: number(words[0], "a time in milliseconds", duration)?, action })
    }

    /// The inverse of parsing.
    pub fn text(&self, names: &[&str]) -> String {
        let words = match &self.action {
            Action::Kill(a) => format!("kill.{}", names[*a]),
            Action::Restart(a) => format!("restart.{}", names[*a]),
            Action::Pause(a) => format!("pause.{}", names[*a]),
            Action::Resume(a) => format!("resume.{}", names[*a]),
            Action::Cut(a, b) => format!("cut.{}.{}", names[*a], names[*b]),
            Action::Heal(a, b) => format!("heal.{}.{}", names[*a], names[*b]),
            Action::Partition(side) => {
                side.iter().fold("partition".to_owned(), |text, node| text + "." + names[*node])
            }
            Action::HealAll => "heal".to_owned(),
            Action::Drop(id) => format!("drop.{id}"),
            Action::ClockBack(a, ms) => format!("clock.{}.{ms}", names[*a]),
        };
        format!("{}.{words}", self.at)
    }
}
