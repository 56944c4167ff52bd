//! The list of scenes, and the request that chooses one run of one of them.

mod balance;
mod cap;
mod clocks;
mod fence;
mod generals;
mod multicast;
mod paxos;
mod quorum;
mod raft;
mod replica;
mod ring;
mod snowflake;
mod tcc;
mod two_phase;

use crate::trace::Trace;
use crate::world::{self, Scene};
use algorithms::versions::Versions;

pub const ALL: [&Listing; 13] = [
    &raft::LISTING,
    &paxos::LISTING,
    &generals::LISTING,
    &clocks::LISTING,
    &quorum::LISTING,
    &cap::LISTING,
    &two_phase::LISTING,
    &tcc::LISTING,
    &fence::LISTING,
    &snowflake::LISTING,
    &ring::LISTING,
    &balance::LISTING,
    &multicast::LISTING,
];

/// The largest seed, which JavaScript can still hold exactly.
const SEED_MAX: u64 = u32::MAX as u64;

/// A scene as users see it in the list.
#[derive(Debug)]
pub struct Listing {
    pub id: &'static str,
    pub group: &'static str,
    pub title: &'static str,
    pub summary: &'static str,
    /// An experiment to try.
    pub hint: &'static str,
    /// The parts that are Underpin's own code, if any.
    pub shipped: Option<&'static str>,
    /// The parts that are a model written for the lab, if any.
    pub model: Option<&'static str>,
    pub settings: &'static [Setting],
    run: fn(&Request) -> Result<Trace, String>,
}

#[derive(Debug)]
pub struct Setting {
    pub name: &'static str,
    pub label: &'static str,
    pub choices: &'static [&'static str],
    pub default: &'static str,
}

/// Everything that decides a run.
#[derive(Debug)]
pub struct Request {
    pub scene: &'static Listing,
    pub seed: u64,
    /// `None` asks for the scene's own story.
    faults: Option<String>,
    /// The choice for each of the scene's settings.
    pub choices: Vec<&'static str>,
}

impl Request {
    /// Reads the parameters of a URL: `scene`, `seed`, `faults` and the scene's settings.
    pub fn parse(parameters: &[(String, String)]) -> Result<Request, String> {
        let scene = match parameters.iter().rfind(|(name, _)| name == "scene") {
            None => ALL[0],
            Some((_, id)) => ALL.into_iter().find(|scene| scene.id == id).ok_or_else(|| {
                let ids = ALL.map(|scene| scene.id).join(", ");
                format!("there is no scene {id:.60?}; the scenes are {ids}")
            })?,
        };
        let choices = scene.settings.iter().map(|setting| setting.default).collect();
        let mut request = Request { scene, seed: 1, faults: None, choices };
        for (name, value) in parameters {
            match name.as_str() {
                "scene" => {}
                "faults" => request.faults = Some(value.clone()),
                "seed" => {
                    let seed = value.parse().ok().filter(|seed| *seed <= SEED_MAX);
                    request.seed = seed.ok_or_else(|| {
                        format!("the seed is {value:.60?}; use a number from 0 to {SEED_MAX}")
                    })?;
                }
                _ => request.choose(name, value)?,
            }
        }
        Ok(request)
    }

    pub fn run(&self) -> Result<Trace, String> {
        (self.scene.run)(self)
    }

    fn choose(&mut self, name: &str, value: &str) -> Result<(), String> {
        let Listing { id, settings, .. } = self.scene;
        let Some(at) = settings.iter().position(|setting| setting.name == name) else {
            let names: Vec<&str> = settings.iter().map(|setting| setting.name).collect();
            let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            return Err(format!("the scene {id} has no setting {name:.60?}; it has {known}"));
        };
        let choices = settings[at].choices;
        self.choices[at] = choices.iter().find(|choice| **choice == value).ok_or_else(|| {
            format!("the setting {name} is {value:.60?}; use one of {}", choices.join(", "))
        })?;
        Ok(())
    }

    fn choice(&self, name: &str) -> &'static str {
        let at = self.scene.settings.iter().position(|setting| setting.name == name);
        self.choices[at.expect("a scene asks only for its own settings")]
    }

    fn number(&self, name: &str) -> usize {
        self.choice(name).parse().expect("the choices of this setting are numbers")
    }

    fn play(&self, scene: impl Scene) -> Result<Trace, String> {
        world::run(scene, self.seed, self.faults.as_deref())
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The values of a key, as "bread | eggs".
fn siblings(versions: &Versions) -> String {
    let values: Vec<String> = versions.values().map(|(_, value)| text(value)).collect();
    if values.is_empty() { "empty".to_owned() } else { values.join(" | ") }
}
