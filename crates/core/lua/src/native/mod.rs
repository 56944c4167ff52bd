//! Where Rust and Lua's C meet: the only unsafe code of this crate.
//!
//! `mlua` offers a safe way to call Rust from Lua, and this crate creates its states with it. But
//! there an error from Rust reaches a script as an object of its own kind, where Redis' scripts
//! expect the text or the table that they have always got; nothing can end a script that catches
//! every error; and each value that crosses the border costs more than the work of most calls. So
//! the border is built here, on Lua's own interface, and kept so narrow that the libraries behind
//! it are plain Rust:
//!
//! ```text
//! script ─▶ builtin ─ read: Item<'_> ─▶ a library's function ─▶ Item ─ push ─▶ script
//!        ─▶ command ─ Bytes ─────────▶ Host::call ───────────▶ Value ─ push ─▶ script
//! ```
//!
//! # Safety
//!
//! Lua raises an error by `longjmp`, which passes over Rust's frames without running destructors.
//! That is sound as long as there are none to run. Hence the rule of this module: a function either
//! owns things and calls only what never raises (reading the stack, on which room was made
//! before), as in `arguments` and `answer`, or it may raise and holds nothing but references and
//! numbers, as in `push`, `functions` and `guards`. What has to outlive a raise lies in
//! [`Control`]. `tests/lua/hostile.rs` has memory run out at every place, and
//! `cargo xtask deep memcheck` runs it under valgrind.
//!
//! A `Control` is reached through a pointer that functions carry as an upvalue. It lives in a box
//! beside the state, is dropped after it, and is used by the one thread that runs the script. All
//! its fields are cells, so shared references to it are enough; a reference into a cell is never
//! held while anything that could replace its content runs.

#![allow(unsafe_code)]
#![allow(unsafe_op_in_unsafe_fn)] // Every line of these functions is a call into Lua.

mod answer;
mod arguments;
mod functions;
mod guards;
mod make;
mod push;

pub use make::{Guard, Maker, Own};

use crate::api::{self, Random, Session};
use crate::host::{Abort, Host, Mode};
use crate::item::{Arguments, BYTES, Fault, Item, Items, VALUES};
use crate::library::LibraryFunction;
use crate::{Value, json, msgpack, number, pattern};
use arguments::{Reader, Unread};
use base::Bytes;
use mlua::Function;
use mlua::ffi::{self, lua_State};
use std::any::Any;
use std::cell::{Cell, UnsafeCell};
use std::ffi::{c_int, c_void};
use std::mem;
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::{self, NonNull};

/// How many instructions run between two looks at the limits.
const STRIDE: c_int = 1000;

/// Its address, as an error value, means that the script is over and nobody may catch it; as a key
/// of the registry it leads to the state's [`Control`].
static OVER: u8 = 0;

/// Its address, as a key of a metatable, says that the table may not be changed.
static READ_ONLY: u8 = 1;

fn key(of: &'static u8) -> *mut c_void {
    ptr::from_ref(of).cast_mut().cast()
}

/// What the functions of a state share while a script runs.
#[derive(Default)]
pub struct Control {
    session: UnsafeCell<Session>,
    host: Cell<Option<NonNull<dyn Host>>>,
    keys: Cell<Option<NonNull<[Bytes]>>>,
    argv: Cell<Option<NonNull<[Bytes]>>>,
    /// What is being pushed for the script; here it survives a raise, and is dropped later.
    reply: UnsafeCell<Value>,
    items: UnsafeCell<Vec<Item<'static>>>,
    text: UnsafeCell<Vec<u8>>,
    /// Where the error that ended the script was raised.
    place: UnsafeCell<Option<(Vec<u8>, i32)>>,
    outcome: UnsafeCell<Option<Result<Value, Failed>>>,
    over: Cell<Option<Over>>,
    panic: Cell<Option<Box<dyn Any + Send>>>,
    steps: Cell<u64>,
    deadline_ms: Cell<u64>,
    /// The lowest address that the stack may reach, growing down.
    floor: Cell<usize>,
}

// SAFETY: the pointers in it are set only during `run`, which a single thread is in.
unsafe impl Send for Control {}

/// Why a script ended that could not catch it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Over {
    /// The host asked for it.
    Abort,
    /// It took too many steps.
    Steps,
    /// It took too long.
    Time,
    /// The host panicked, which goes on once the state is in order.
    Panic,
}

/// How a script failed.
#[derive(Debug, PartialEq)]
pub struct Failed {
    /// What was raised, as a text that starts with its code.
    pub text: Vec<u8>,
    /// The source and the line where it happened.
    pub place: Option<(Vec<u8>, i32)>,
    /// Set if it was ended from outside.
    pub over: Option<Over>,
}

/// What a run may take, and what it is given.
pub struct Run<'r> {
    /// Carries out its commands.
    pub host: &'r mut dyn Host,
    /// How its commands are carried out at first.
    pub mode: Mode,
    /// `KEYS`
    pub keys: &'r [Bytes],
    /// `ARGV`
    pub argv: &'r [Bytes],
    /// How many instructions it may take.
    pub steps: u64,
    /// How long it may take by the host's clock.
    pub time_ms: u64,
    /// How much of the thread's stack it may take.
    pub stack: usize,
}

/// A library's function, in Rust.
pub struct Builtin {
    /// What it does.
    pub run: Body,
    /// What it sees of tables.
    pub tables: Tables,
}

/// The body of a library's function, by what else it needs.
#[derive(Clone, Copy)]
pub enum Body {
    /// Nothing but its arguments.
    Pure(fn(Arguments) -> Items),
    /// `cjson`'s settings.
    Json(fn(&mut json::Settings, Arguments) -> Items),
    /// What lasts as long as the run.
    Session(fn(&mut Session, Arguments) -> Items),
    /// The world.
    Host(fn(&mut Session, &mut dyn Host, Arguments) -> Items),
}

/// What a library's function sees of the tables among its arguments.
#[derive(Clone, Copy, PartialEq)]
pub enum Tables {
    /// That they are tables.
    Opaque,
    /// Everything, as deep as `cjson` is set to go; it fails if they go deeper.
    Json,
    /// Everything down to [`msgpack::DEPTH`]; what lies deeper is nil.
    Packed,
}

/// Owns a [`Control`] whose address Lua knows. It is no `Box`, since that would claim to be the
/// only way to it.
pub struct Link(NonNull<Control>);

// SAFETY: it owns what it points to, and that may be sent.
unsafe impl Send for Link {}

impl Link {
    /// One of its own for each state.
    pub fn new() -> Link {
        Link(NonNull::from(Box::leak(Box::default())))
    }
}

impl Deref for Link {
    type Target = Control;

    fn deref(&self) -> &Control {
        // SAFETY: it is there until `self` is dropped, and never borrowed mutably.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        // SAFETY: it came from a box, and the state that knows its address is gone.
        drop(unsafe { Box::from_raw(self.0.as_ptr()) });
    }
}

impl Control {
    /// The generator's place, between runs.
    pub fn random(&self) -> Random {
        // SAFETY: nothing else looks into the cell between runs.
        unsafe { (*self.session.get()).random.clone() }
    }

    /// Whether the last run has changed `cjson`'s settings.
    pub fn has_changed_json(&self) -> bool {
        // SAFETY: as above.
        unsafe { (*self.session.get()).json.are_changed() }
    }

    /// Has the next run go on from this place.
    pub fn set_random(&self, random: Random) {
        // SAFETY: as above.
        unsafe { (*self.session.get()).random = random };
    }

    /// What the last library registered.
    pub fn take_registered(&self) -> Vec<LibraryFunction> {
        // SAFETY: as above.
        unsafe { mem::take(&mut (*self.session.get()).registered) }
    }

    /// Runs one of a script's functions by a [`Maker::launcher`] of the same state.
    pub fn run(&self, launcher: &Function, function: &Function, run: Run) -> Result<Value, Failed> {
        let here = 0u8;
        let host: *mut dyn Host = run.host;
        // SAFETY: only the lifetime changes. The pointer is taken back below, before `run` ends.
        let host: *mut (dyn Host + 'static) = unsafe { mem::transmute(host) };
        self.deadline_ms.set(run.host.now_ms().saturating_add(run.time_ms));
        self.host.set(NonNull::new(host));
        self.keys.set(Some(NonNull::from(run.keys)));
        self.argv.set(Some(NonNull::from(run.argv)));
        self.steps.set(run.steps);
        self.floor.set(ptr::from_ref(&here).addr().saturating_sub(run.stack));
        self.over.set(None);
        // SAFETY: the script does not run yet, so nothing else looks into the cells.
        unsafe {
            let session = &mut *self.session.get();
            session.mode = run.mode;
            session.json = json::Settings::default();
            *self.place.get() = None;
            *self.outcome.get() = None;
        }

        let called = launcher.call::<()>(function);

        self.host.set(None);
        self.keys.set(None);
        self.argv.set(None);
        // SAFETY: the script runs no longer.
        let outcome = unsafe {
            *self.reply.get() = Value::Nil;
            (*self.items.get()).clear();
            (*self.outcome.get()).take()
        };
        if let Some(panic) = self.panic.take() {
            std::panic::resume_unwind(panic);
        }
        outcome.unwrap_or_else(|| {
            let text = match called {
                Err(mlua::Error::MemoryError(_)) | Ok(()) => b"ERR not enough memory".to_vec(),
                Err(error) => format!("ERR {error}").into_bytes(),
            };
            Err(Failed { text, place: None, over: self.over.get() })
        })
    }

    /// Carries out a command whose words are on the stack, and keeps its answer. False if the
    /// script is over.
    unsafe fn ask(&self, state: *mut lua_State) -> bool {
        let answer = catch_unwind(AssertUnwindSafe(|| {
            let count = ffi::lua_gettop(state);
            if count == 0 {
                return Ok(Value::error(format!("ERR {}", api::NO_ARGUMENTS)));
            }
            let mut words = Vec::with_capacity(count as usize);
            let mut bytes = 0;
            for index in 1..=count {
                words.push(match ffi::lua_type(state, index) {
                    ffi::LUA_TSTRING => {
                        // A single text may be here a thousand times.
                        let text = text(state, index);
                        bytes += text.len();
                        if bytes > BYTES {
                            return Ok(Value::error("ERR not enough memory"));
                        }
                        Bytes::copy_from_slice(text)
                    }
                    ffi::LUA_TNUMBER => {
                        let number = ffi::lua_tonumber(state, index);
                        Bytes::from(number::general(number, number::ALL_DIGITS))
                    }
                    _ => return Ok(Value::error(format!("ERR {}", api::MISTYPED))),
                });
            }
            let mut host = self.host.get().ok_or(Abort)?;
            // SAFETY: `run` holds the host's only reference while this pointer is set, and the
            // host can't get here again: it has no way to the engine that runs it.
            host.as_mut().call(&words, (*self.session.get()).mode)
        }));
        match answer {
            Ok(Ok(_)) if self.is_late() => self.over.set(Some(Over::Time)),
            Ok(Ok(answer)) => *self.reply.get() = answer,
            Ok(Err(Abort)) => self.over.set(Some(Over::Abort)),
            Err(panic) => self.end_in(panic),
        }
        self.over.get().is_none()
    }

    /// Whether the script has had its time.
    unsafe fn is_late(&self) -> bool {
        // SAFETY: as in `ask`; the host is not at work while the script is.
        self.host.get().is_some_and(|host| host.as_ref().now_ms() > self.deadline_ms.get())
    }

    /// Takes the steps of matching a pattern from those that the script has left.
    fn pay_for_match(&self, text: &[u8], pattern: &[u8], from: usize, matches: usize) {
        let left = self.steps.get();
        match catch_unwind(|| pattern::cost(text, pattern, from, matches, left)) {
            Ok(Some(steps)) => self.steps.set(left - steps),
            Ok(None) => self.over.set(Some(Over::Steps)),
            Err(panic) => self.end_in(panic),
        }
    }

    fn end_in(&self, panic: Box<dyn Any + Send>) {
        self.panic.set(Some(panic));
        self.over.set(Some(Over::Panic));
    }

    /// Runs a library's function on what is on the stack, and keeps what it gives back. `levels` of
    /// tables in each other have room on the stack.
    unsafe fn evaluate(&self, state: *mut lua_State, of: &Builtin, levels: usize) -> Evaluated {
        let count = ffi::lua_gettop(state);
        let result = catch_unwind(AssertUnwindSafe(|| {
            let session = &mut *self.session.get();
            let most = match of.tables {
                Tables::Opaque => 0,
                Tables::Json => session.json.encode_depth.min(1000) as usize,
                Tables::Packed => msgpack::DEPTH,
            };
            let mut reader = Reader { state, tables: of.tables, most, levels, room: VALUES };
            let mut items = Vec::with_capacity(count as usize);
            for index in 1..=count {
                items.push(reader.read(index, 0)?);
            }
            let arguments = Arguments(&items);
            match of.run {
                Body::Pure(run) => run(arguments),
                Body::Json(run) => run(&mut session.json, arguments),
                Body::Session(run) => run(session, arguments),
                Body::Host(run) => match self.host.get() {
                    // SAFETY: as in `ask`.
                    Some(mut host) => run(session, host.as_mut(), arguments),
                    None => Ok(Vec::new()),
                },
            }
            .map_err(Unread::Fault)
        }));
        ffi::lua_settop(state, count);
        let (evaluated, text) = match result {
            Ok(Ok(items)) => {
                *self.items.get() = items;
                return Evaluated::Done;
            }
            Ok(Err(Unread::Deeper)) => return Evaluated::Deeper,
            Ok(Err(Unread::Fault(Fault::Error(text)))) => (Evaluated::Error, text),
            Ok(Err(Unread::Fault(Fault::Argument(at, text)))) => (Evaluated::Argument(at), text),
            Ok(Err(Unread::Fault(Fault::Redis(text)))) => (Evaluated::Redis, text),
            Ok(Err(Unread::Fault(Fault::Answer(text)))) => (Evaluated::Answer, text),
            Err(panic) => {
                self.end_in(panic);
                return Evaluated::Over;
            }
        };
        *self.text.get() = text.into_bytes();
        evaluated
    }
}

/// What became of a library's function.
#[derive(Clone, Copy)]
enum Evaluated {
    Done,
    /// There must be room for more levels first.
    Deeper,
    Error,
    Argument(c_int),
    Redis,
    Answer,
    Over,
}

/// The bytes of a string on the stack, which must be one: a number would be changed into one.
unsafe fn text<'a>(state: *mut lua_State, index: c_int) -> &'a [u8] {
    let mut length = 0;
    let start = ffi::lua_tolstring(state, index, &mut length);
    std::slice::from_raw_parts(start.cast(), length)
}

/// The [`Control`] that a function carries as its first upvalue.
unsafe fn control<'a>(state: *mut lua_State) -> &'a Control {
    &*ffi::lua_touserdata(state, ffi::lua_upvalueindex(1)).cast::<Control>()
}

unsafe fn end(state: *mut lua_State) -> ! {
    ffi::lua_pushlightuserdata(state, key(&OVER));
    ffi::lua_error(state)
}
