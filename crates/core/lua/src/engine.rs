//! Runs scripts and functions, and keeps what is worth keeping between runs.

use crate::api::{self, Random};
use crate::header::{self, Flags};
use crate::host::{Abort, Host, Mode};
use crate::library::Library;
use crate::native::{Failed, Over, Run};
use crate::sandbox::Sandbox;
use crate::value::Value;
use base::Bytes;
use mlua::Function;
use mlua::chunk::ChunkMode;
use std::collections::BTreeMap;

/// How the error of a script ends that has reached its limit on memory.
const OUT_OF_MEMORY: &[u8] = b" not enough memory";

/// What a script may take. Beyond that it fails, with a text that says so.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Instructions of Lua's machine; 50 million by default, which take some tenths of a second.
    pub steps: u64,
    /// Time by [`Host::now_ms`]; five seconds by default, after which Redis calls itself busy. It
    /// ends scripts whose single steps are slow, such as those that copy megabytes.
    pub time_ms: u64,
    /// Bytes that it allocates, counting those that are garbage and not collected yet; 64 MiB by
    /// default.
    pub memory: usize,
    /// Bytes of the calling thread's stack; 256 KiB by default, an eighth of what threads
    /// have; libraries may take up to a megabyte more for tables that lie a thousand levels deep.
    pub stack: usize,
    /// How many compiled scripts, and how many libraries, are kept for the next run; 1000 by
    /// default.
    pub scripts: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            steps: 50_000_000,
            time_ms: 5000,
            memory: 64 << 20,
            stack: 256 << 10,
            scripts: 1000,
        }
    }
}

/// Runs scripts and functions. One belongs to one thread at a time and may move between them;
/// engines share nothing.
pub struct Engine {
    limits: Limits,
    /// States of Lua, made when they are needed first.
    scripts: Option<Sandbox>,
    functions: Option<Sandbox>,
    /// Compiled scripts and loaded libraries by their sources.
    compiled: Cache<Script>,
    loaded: Cache<BTreeMap<Bytes, Function>>,
    random: Random,
}

struct Script {
    /// The SHA-1 of its source.
    name: String,
    /// What its first line says, if it has one for that.
    flags: Option<Flags>,
    function: Function,
}

impl Engine {
    /// An engine with nothing in it yet.
    pub fn new(limits: Limits) -> Engine {
        let (compiled, loaded) = (Cache::new(limits.scripts), Cache::new(limits.scripts));
        let random = Random::default();
        Engine { limits, scripts: None, functions: None, compiled, loaded, random }
    }

    /// Compiles a script, and names it as `SCRIPT LOAD` and `EVALSHA` do: by the SHA-1 of its source
    /// in 40 hexadecimal digits. The error is Redis' text.
    pub fn check(&mut self, source: &Bytes) -> Result<String, Bytes> {
        self.compile(source).map_err(text)?;
        Ok(self
            .compiled
            .get(source)
            .map_or_else(|| api::sha1(source), |script| script.name.clone()))
    }

    /// Runs a script with its `KEYS` and `ARGV`. Whatever is wrong with it is a [`Value::Error`], in
    /// Redis' words.
    ///
    /// After an [`Abort`] it is as if the script had not run, but for what the host did.
    pub fn run(
        &mut self,
        source: &Bytes,
        keys: &[Bytes],
        argv: &[Bytes],
        read_only: bool,
        host: &mut dyn Host,
    ) -> Result<Value, Abort> {
        if let Err(refusal) = self.compile(source) {
            return Ok(refusal);
        }
        let (Some(sandbox), Some(script)) = (&self.scripts, self.compiled.get(source)) else {
            return Ok(Value::error("ERR the script was dropped before it ran"));
        };
        let no_writes = script.flags.map(|flags| flags.no_writes);
        if read_only && no_writes == Some(false) {
            return Ok(Value::error(WRITES));
        }
        let allow_oom = script.flags.is_some_and(|flags| flags.allow_oom);
        let mode =
            Mode { read_only: read_only || no_writes == Some(true), allow_oom, resp3: false };
        let call = Call { sandbox, limits: &self.limits, keys, argv, mode };
        let answer = call.run(&mut self.random, &script.function, &script.name, host)?;
        let is_in_vain = sandbox.control.has_changed_json() && crate::json::only_sets(source);
        Ok(if is_in_vain { Value::error(crate::json::NOT_KEPT) } else { answer })
    }

    /// Loads a library: compiles it and lets it register its functions. The error is Redis' text.
    pub fn load_library(&mut self, source: &Bytes) -> Result<Library, Bytes> {
        self.load(source).map_err(text)
    }

    /// Calls a function of a library that [`Engine::load_library`], of this or another engine, has
    /// read. What it keeps in its library's variables stays there as long as this engine keeps the
    /// library, which is as long as it likes.
    pub fn call_function(
        &mut self,
        library: &Library,
        name: &[u8],
        keys: &[Bytes],
        argv: &[Bytes],
        read_only: bool,
        host: &mut dyn Host,
    ) -> Result<Value, Abort> {
        let Some(declared) = library.functions.iter().find(|function| function.name == name) else {
            return Ok(Value::error("ERR Function not found"));
        };
        if read_only && !declared.flags.no_writes {
            return Ok(Value::error(WRITES));
        }
        if self.loaded.get(&library.source).is_none()
            && let Err(refusal) = self.load(&library.source)
        {
            return Ok(refusal);
        }
        let functions = self.loaded.get(&library.source);
        let function = functions.and_then(|functions| functions.get(name));
        let (Some(sandbox), Some(function)) = (&self.functions, function) else {
            return Ok(Value::error("ERR Function not found"));
        };
        let mode = Mode {
            read_only: declared.flags.no_writes,
            allow_oom: declared.flags.allow_oom,
            resp3: false,
        };
        let call = Call { sandbox, limits: &self.limits, keys, argv, mode };
        call.run(&mut self.random, function, &String::from_utf8_lossy(name), host)
    }

    /// Makes sure that a script is compiled.
    fn compile(&mut self, source: &Bytes) -> Result<(), Value> {
        if self.compiled.get(source).is_some() {
            return Ok(());
        }
        let (flags, body) = header::script(source)?;
        let sandbox = self.scripts.get_or_insert_with(|| made(Sandbox::scripts()));
        let function = compile(sandbox, &self.limits, body, "@user_script").map_err(|text| {
            refusal(format!("ERR Error compiling script (new function): {text}").as_bytes())
        })?;
        self.compiled.put(source, Script { name: api::sha1(source), flags, function });
        Ok(())
    }

    /// Loads a library, whether it is there or not.
    fn load(&mut self, source: &Bytes) -> Result<Library, Value> {
        let (name, body) = header::library(source)?;
        let sandbox = self.functions.get_or_insert_with(|| made(Sandbox::functions()));
        let main = compile(sandbox, &self.limits, body, "@user_function")
            .map_err(|text| refusal(format!("ERR Error compiling function: {text}").as_bytes()))?;
        let broken = |error: mlua::Error| Value::error(format!("ERR {error}"));
        let Some(loading) = &sandbox.loading else {
            return Err(Value::error("ERR this state of Lua loads no libraries"));
        };
        loading.functions.clear().and_then(|()| loading.show(true)).map_err(broken)?;
        sandbox.control.take_registered();
        let call = Call {
            sandbox,
            limits: &self.limits,
            keys: &[],
            argv: &[],
            mode: Mode { read_only: true, allow_oom: false, resp3: false },
        };
        let outcome = call.outcome(&mut self.random, &main, &mut Nobody);
        loading.show(false).map_err(broken)?;
        if let Err(failed) = outcome {
            let text = match failed.over {
                Some(_) => b"ERR FUNCTION LOAD timeout".to_vec(),
                None => failed.text,
            };
            return Err(refusal(&[b"ERR Error registering functions: ", &text[..]].concat()));
        }
        let functions = sandbox.control.take_registered();
        if functions.is_empty() {
            return Err(Value::error("ERR No functions registered"));
        }
        let mut callbacks = BTreeMap::new();
        for function in &functions {
            let key = sandbox.lua.create_string(&function.name).map_err(broken)?;
            let callback = loading.functions.raw_get(key).map_err(broken)?;
            callbacks.insert(function.name.clone(), callback);
        }
        self.loaded.put(source, callbacks);
        Ok(Library { name: Bytes::copy_from_slice(name), functions, source: source.clone() })
    }
}

const WRITES: &str = "ERR Can not execute a script with write flag using *_ro command.";

/// A new state has no limits yet, so that only a process without memory fails to make one.
fn made(sandbox: mlua::Result<Sandbox>) -> Sandbox {
    match sandbox {
        Ok(sandbox) => sandbox,
        Err(error) => panic!("making a state of Lua failed: {error}"),
    }
}

fn compile(
    sandbox: &Sandbox,
    limits: &Limits,
    source: &[u8],
    name: &str,
) -> Result<Function, String> {
    make_room(sandbox, limits);
    let chunk = sandbox.lua.load(source).set_name(name).set_mode(ChunkMode::Text);
    chunk.into_function().map_err(|error| match error {
        mlua::Error::SyntaxError { message, .. } => message,
        mlua::Error::MemoryError(_) => "not enough memory".into(),
        error => error.to_string(),
    })
}

/// Grants a run its memory, whatever others have left behind.
fn make_room(sandbox: &Sandbox, limits: &Limits) {
    let lua = &sandbox.lua;
    if lua.used_memory() > limits.memory / 2 {
        // What fails here is collecting garbage, which the limit then shows.
        let _ = lua.set_memory_limit(0);
        let _ = lua.gc_collect();
    }
    let _ = lua.set_memory_limit(lua.used_memory().saturating_add(limits.memory));
}

/// A failure as a client is told of it: on one line.
fn refusal(text: &[u8]) -> Value {
    let end = text.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n')).map_or(0, |at| at + 1);
    let space = |byte: &u8| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte };
    Value::Error(text[..end].iter().map(space).collect())
}

/// The text of a refusal.
fn text(refusal: Value) -> Bytes {
    match refusal {
        Value::Error(text) => text,
        other => Bytes::from(format!("{other:?}")),
    }
}

/// One run with everything that it is given.
struct Call<'c> {
    sandbox: &'c Sandbox,
    limits: &'c Limits,
    keys: &'c [Bytes],
    argv: &'c [Bytes],
    mode: Mode,
}

impl Call<'_> {
    fn run(
        &self,
        random: &mut Random,
        function: &Function,
        name: &str,
        host: &mut dyn Host,
    ) -> Result<Value, Abort> {
        let failed = match self.outcome(random, function, host) {
            Ok(value) => return Ok(value),
            Err(failed) => failed,
        };
        let Limits { steps, time_ms, .. } = self.limits;
        let is_killed = matches!(failed.over, Some(Over::Steps | Over::Time))
            || failed.text.ends_with(OUT_OF_MEMORY)
            || host.is_exhausted();
        let mut text = match failed.over {
            Some(Over::Abort) => return Err(Abort),
            Some(Over::Steps) => {
                format!("ERR Script killed: it took more than {steps} steps").into_bytes()
            }
            Some(Over::Time) => {
                format!("ERR Script killed: it took more than {time_ms} ms").into_bytes()
            }
            Some(Over::Panic) | None => failed.text,
        };
        if let Some((source, line)) = failed.place {
            text.extend(format!(" script: {name}, on ").bytes());
            text.extend(source);
            text.extend(format!(":{line}.").bytes());
        }
        let error = refusal(&text);
        if is_killed && let Value::Error(text) = &error {
            host.killed(text);
        }
        Ok(error)
    }

    fn outcome(
        &self,
        random: &mut Random,
        function: &Function,
        host: &mut dyn Host,
    ) -> Result<Value, Failed> {
        make_room(self.sandbox, self.limits);
        let control = &self.sandbox.control;
        control.set_random(random.clone());
        let run = Run {
            host,
            mode: self.mode,
            keys: self.keys,
            argv: self.argv,
            steps: self.limits.steps,
            time_ms: self.limits.time_ms,
            stack: self.limits.stack,
        };
        let outcome = control.run(&self.sandbox.launcher, function, run);
        // A script that runs again should meet the same numbers.
        if !matches!(&outcome, Err(Failed { over: Some(Over::Abort), .. })) && !host.runs_again() {
            *random = control.random();
        }
        outcome
    }
}

/// The world of a library that is being loaded: there is none.
struct Nobody;

impl Host for Nobody {
    fn call(&mut self, _: &[Bytes], _: Mode) -> Result<Value, Abort> {
        Ok(Value::error(crate::host::refusal::NOT_FROM_SCRIPT))
    }
}

/// Things by the source that they were made of. The one that was not used for longest goes first.
struct Cache<T> {
    limit: usize,
    clock: u64,
    entries: BTreeMap<Bytes, (u64, T)>,
}

impl<T> Cache<T> {
    fn new(limit: usize) -> Cache<T> {
        Cache { limit: limit.max(1), clock: 0, entries: BTreeMap::new() }
    }

    fn get(&mut self, source: &Bytes) -> Option<&T> {
        let (used, entry) = self.entries.get_mut(source)?;
        self.clock += 1;
        *used = self.clock;
        Some(entry)
    }

    fn put(&mut self, source: &Bytes, entry: T) {
        if self.entries.len() >= self.limit {
            let oldest = self.entries.iter().min_by_key(|(_, (used, _))| *used);
            if let Some(source) = oldest.map(|(source, _)| source.clone()) {
                self.entries.remove(&source);
            }
        }
        self.clock += 1;
        self.entries.insert(source.clone(), (self.clock, entry));
    }
}
