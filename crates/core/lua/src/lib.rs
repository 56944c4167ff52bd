//! Runs the scripts and functions of Redis' users, exactly as Redis 7.0 runs them.
//!
//! An [`Engine`] knows Lua and the libraries that Redis gives to scripts; it knows no command. What
//! a script does to the world goes through a [`Host`], command by command:
//!
//! ```
//! use base::Bytes;
//! use underpin_lua::{Abort, Engine, Host, Limits, Mode, Value};
//!
//! struct Counter(i64);
//!
//! impl Host for Counter {
//!     fn call(&mut self, arguments: &[Bytes], _: Mode) -> Result<Value, Abort> {
//!         match &*arguments[0] {
//!             b"INCR" => self.0 += 1,
//!             _ => return Ok(Value::error(underpin_lua::refusal::UNKNOWN)),
//!         }
//!         Ok(Value::Integer(self.0))
//!     }
//! }
//!
//! let mut engine = Engine::new(Limits::default());
//! let script = Bytes::from("redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[1]) * 2");
//! let keys = [Bytes::from("visits")];
//! let answer = engine.run(&script, &keys, &[], false, &mut Counter(0));
//! assert_eq!(answer, Ok(Value::Integer(4)));
//! ```
//!
//! A host that can't answer yet, since a row is not in memory, ends the script with [`Abort`] and
//! runs it again later. That is why a host must keep what a script writes to itself until the
//! script has ended.
//!
//! # Where it differs from Redis
//!
//! - [`Limits`] end a script that takes too many steps, too much time, memory or stack, where Redis
//!   answers `BUSY`, goes on taking memory, or crashes. `error({})` and others that crash Redis
//!   7.0.15 are ordinary failures.
//! - What a script sets in `cjson` ends with its run. In Redis it changes other scripts, so a
//!   script that does nothing else is refused.
//! - Compiled code (`string.dump`) can't be loaded; the message for it is ours.
//! - `collectgarbage` does nothing but count.
//! - An answer may hold tables 200 levels deep, not 7995.
//! - A library's variables last as long as the engine keeps the library: on another node, or after
//!   a restart, they start over, as after a restart of Redis.
//!
//! `math.random` goes on from run to run, as it does in Redis 7, and starts with the same numbers in
//! each new engine. A script that draws ids should seed it, there and here.
//!
//! # Modules
//!
//! | module | what it is |
//! | --- | --- |
//! | `engine` | what callers use; compiled scripts, loaded libraries, limits |
//! | `header`, `library` | `#!lua` lines; `FUNCTION LOAD` |
//! | `sandbox` | what scripts find: which functions, and that they can't change them |
//! | `native` | the border to Lua's C, with all unsafe code |
//! | `item`, `number` | Lua's values and numbers in Rust |
//! | `pattern` | what matching a pattern costs, before Lua does it |
//! | `api`, `json`, `msgpack`, `pack`, `bit` | `redis`, `cjson`, `cmsgpack`, `struct`, `bit` |
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | running a script, and its limits | `engine.rs` |
//! | the boundary to Lua's C code | `native/` |

mod api;
mod bit;
mod engine;
mod header;
mod host;
mod item;
mod json;
mod library;
mod msgpack;
mod native;
mod number;
mod pack;
mod pattern;
mod sandbox;
mod value;

pub use engine::{Engine, Limits};
pub use header::Flags;
pub use host::{Abort, Host, Mode, refusal};
pub use library::{Library, LibraryFunction};
pub use value::Value;
