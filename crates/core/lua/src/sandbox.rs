//! What a script finds around it: Redis' libraries, and nothing that it could change for others.
//!
//! Redis marks tables as read-only inside its own copy of Lua. Here each of them is an empty table
//! that passes reads on to the real one and refuses writes, and the few functions that would go
//! around that are guarded ([`native::Guard`]).
//!
//! Scripts and functions have states of their own, as they have in Redis: functions know no `KEYS`,
//! and while their library is loaded they know nothing but `redis.register_function` and `redis.log`.

use crate::item::{Arguments, Items};
use crate::native::{Body, Builtin, Guard, Link, Maker, Own, Tables};
use crate::{api, bit, json, msgpack, pack};
use mlua::{Function, LightUserData, Lua, LuaOptions, StdLib, Table, Value};
use std::ptr;

/// The release whose scripts run here.
const VERSION: &str = "7.4.0";
/// The same as Redis puts it into a number.
const VERSION_NUMBER: u32 = 7 << 16 | 4 << 8;

/// A state of Lua with everything in it that scripts may use.
pub struct Sandbox {
    /// The state itself. It goes before what its functions point to.
    pub lua: Lua,
    /// Runs functions of the state with what they are given.
    pub launcher: Function,
    /// What functions are loaded with instead of all else; scripts have no such thing.
    pub loading: Option<Loading>,
    /// What the state's functions share with us.
    pub control: Link,
}

/// The two faces of a functions' state.
pub struct Loading {
    /// The metatable of the globals.
    globals: Table,
    /// What is there while a library is loaded.
    narrow: Table,
    /// What is there while one of its functions runs.
    wide: Table,
    /// Where the library's functions are put, by their names.
    pub functions: Table,
}

impl Loading {
    /// Shows what a library may use while it is loaded, or what its functions may.
    pub fn show(&self, loading: bool) -> mlua::Result<()> {
        self.globals.raw_set("__index", if loading { &self.narrow } else { &self.wide })
    }
}

const fn pure(run: fn(Arguments) -> Items) -> Builtin {
    Builtin { run: Body::Pure(run), tables: Tables::Opaque }
}

const fn packed(run: fn(Arguments) -> Items) -> Builtin {
    Builtin { run: Body::Pure(run), tables: Tables::Packed }
}

const fn json(run: fn(&mut json::Settings, Arguments) -> Items) -> Builtin {
    Builtin { run: Body::Json(run), tables: Tables::Json }
}

const fn session(run: fn(&mut api::Session, Arguments) -> Items) -> Builtin {
    Builtin { run: Body::Session(run), tables: Tables::Opaque }
}

type Library = [(&'static str, Builtin)];

static BIT: &Library = &[
    ("arshift", pure(bit::arshift)),
    ("band", pure(bit::band)),
    ("bnot", pure(bit::bnot)),
    ("bor", pure(bit::bor)),
    ("bswap", pure(bit::bswap)),
    ("bxor", pure(bit::bxor)),
    ("lshift", pure(bit::lshift)),
    ("rol", pure(bit::rol)),
    ("ror", pure(bit::ror)),
    ("rshift", pure(bit::rshift)),
    ("tobit", pure(bit::tobit)),
    ("tohex", pure(bit::tohex)),
];

static STRUCT: &Library =
    &[("pack", pure(pack::pack)), ("size", pure(pack::size)), ("unpack", pure(pack::unpack))];

static CMSGPACK: &Library = &[
    ("pack", packed(msgpack::pack)),
    ("unpack", pure(msgpack::unpack)),
    ("unpack_limit", pure(msgpack::unpack_limit)),
    ("unpack_one", pure(msgpack::unpack_one)),
];

static CJSON: &Library = &[
    ("decode", json(json::decode)),
    ("decode_invalid_numbers", json(json::decode_invalid_numbers)),
    ("decode_max_depth", json(json::decode_max_depth)),
    ("encode", json(json::encode)),
    ("encode_invalid_numbers", json(json::encode_invalid_numbers)),
    ("encode_keep_buffer", json(json::encode_keep_buffer)),
    ("encode_max_depth", json(json::encode_max_depth)),
    ("encode_number_precision", json(json::encode_number_precision)),
    ("encode_sparse_array", json(json::encode_sparse_array)),
];

static MATH: &Library =
    &[("random", session(api::random)), ("randomseed", session(api::randomseed))];

static OS: &Library = &[("clock", Builtin { run: Body::Host(api::clock), tables: Tables::Opaque })];

static LOG: Builtin = Builtin { run: Body::Host(api::log), tables: Tables::Opaque };

/// What `redis` has for scripts and functions.
static REDIS: &Library = &[
    ("acl_check_cmd", Builtin { run: Body::Host(api::acl_check_cmd), tables: Tables::Opaque }),
    ("error_reply", pure(api::error_reply)),
    ("set_repl", pure(api::set_repl)),
    ("setresp", session(api::setresp)),
    ("sha1hex", pure(api::sha1hex)),
    ("status_reply", pure(api::status_reply)),
];

/// What it has for scripts alone.
static REDIS_SCRIPTS: &Library = &[
    ("breakpoint", pure(api::breakpoint)),
    ("debug", pure(api::debug)),
    ("replicate_commands", pure(api::replicate_commands)),
];

/// Lua's own functions that need a guard, by the table they are in.
const GUARDED: &[(&str, &[(&str, Guard)])] = &[
    (
        "string",
        &[
            ("find", Guard::Find),
            ("gfind", Guard::Gmatch),
            ("gmatch", Guard::Gmatch),
            ("gsub", Guard::Gsub),
            ("match", Guard::Match),
            ("rep", Guard::Repeat),
        ],
    ),
    (
        "table",
        &[("foreach", Guard::Looking), ("insert", Guard::Changing), ("setn", Guard::Changing)],
    ),
    ("coroutine", &[("resume", Guard::Resume), ("wrap", Guard::Wrap)]),
    (
        "_G",
        &[
            ("collectgarbage", Guard::CollectGarbage),
            ("next", Guard::Looking),
            ("rawget", Guard::Looking),
            ("rawset", Guard::Changing),
            ("setmetatable", Guard::Changing),
        ],
    ),
];

/// Lua's own globals that Redis leaves to scripts, besides the libraries.
const GLOBALS: &[&str] = &[
    "_VERSION",
    "assert",
    "error",
    "gcinfo",
    "getmetatable",
    "ipairs",
    "rawequal",
    "select",
    "tonumber",
    "tostring",
    "type",
    "unpack",
];

impl Sandbox {
    /// For scripts.
    pub fn scripts() -> mlua::Result<Sandbox> {
        Sandbox::new(true)
    }

    /// For the functions of libraries.
    pub fn functions() -> mlua::Result<Sandbox> {
        Sandbox::new(false)
    }

    fn new(scripts: bool) -> mlua::Result<Sandbox> {
        let lua =
            Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::default())?;
        let control = Link::new();
        let builder = Builder { lua: &lua, make: Maker::new(&lua, &control) };
        let real = builder.globals()?;
        let redis = builder.redis()?;
        if scripts {
            builder.fill(&redis, REDIS_SCRIPTS)?;
        }
        real.raw_set("redis", builder.read_only(&redis)?)?;
        builder.strict(&real)?;
        let shown = builder.read_only(&real)?;
        real.raw_set("_G", &shown)?;
        let loading = match (scripts, shown.metatable()) {
            (false, Some(metatable)) => {
                let functions = lua.create_table()?;
                let narrow = builder.loading(&functions)?;
                Some(Loading { globals: metatable, narrow, wide: real.clone(), functions })
            }
            _ => None,
        };
        let launcher = builder.make.launcher(scripts.then_some(&real))?;
        builder.make.watch_steps()?;
        lua.set_globals(shown)?;
        Ok(Sandbox { lua, launcher, loading, control })
    }
}

struct Builder<'l> {
    lua: &'l Lua,
    make: Maker<'l>,
}

impl Builder<'_> {
    fn fill(&self, table: &Table, library: &'static Library) -> mlua::Result<()> {
        for (name, function) in library {
            table.raw_set(*name, self.make.builtin(function)?)?;
        }
        Ok(())
    }

    fn library(&self, library: &'static Library) -> mlua::Result<Table> {
        let table = self.lua.create_table()?;
        self.fill(&table, library)?;
        Ok(table)
    }

    /// The real globals, still without `redis`.
    fn globals(&self) -> mlua::Result<Table> {
        let from = self.lua.globals();
        for (table, functions) in GUARDED {
            let table: Table = from.raw_get(*table)?;
            for (name, guard) in *functions {
                let function: Function = table.raw_get(*name)?;
                table.raw_set(*name, self.make.guard(*guard, function)?)?;
            }
        }
        let pairs = self.make.pairs(from.raw_get("pairs")?, from.raw_get("next")?)?;
        let to = self.lua.create_table()?;
        for name in GLOBALS {
            to.raw_set(*name, from.raw_get::<Value>(*name)?)?;
        }
        for name in ["collectgarbage", "next", "rawget", "rawset", "setmetatable"] {
            to.raw_set(name, from.raw_get::<Value>(name)?)?;
        }
        to.raw_set("pairs", pairs)?;
        for (name, function) in [
            ("load", Own::Load),
            ("loadstring", Own::LoadString),
            ("pcall", Own::Pcall),
            ("xpcall", Own::Xpcall),
        ] {
            to.raw_set(name, self.make.own(function)?)?;
        }
        self.fill(&from.raw_get("math")?, MATH)?;
        for name in ["coroutine", "math", "string", "table"] {
            to.raw_set(name, self.read_only(&from.raw_get(name)?)?)?;
        }
        self.protect_strings(&from.raw_get("string")?)?;
        for (name, library) in [("bit", BIT), ("os", OS), ("struct", STRUCT)] {
            to.raw_set(name, self.read_only(&self.library(library)?)?)?;
        }
        let cjson = self.library(CJSON)?;
        cjson.raw_set("_NAME", "cjson")?;
        cjson.raw_set("_VERSION", "2.1.0")?;
        cjson.raw_set("null", LightUserData(ptr::null_mut()))?;
        let shown = self.read_only(&cjson)?;
        // In Redis it has settings of its own; here settings end with the run.
        let again = shown.clone();
        cjson.raw_set("new", self.lua.create_function(move |_, ()| Ok(again.clone()))?)?;
        to.raw_set("cjson", shown)?;
        let cmsgpack = self.library(CMSGPACK)?;
        cmsgpack.raw_set("_NAME", "cmsgpack")?;
        cmsgpack.raw_set("_VERSION", "lua-cmsgpack 0.4.0")?;
        to.raw_set("cmsgpack", self.read_only(&cmsgpack)?)?;
        Ok(to)
    }

    /// `("x"):upper()` goes through a metatable that all strings share.
    fn protect_strings(&self, string: &Table) -> mlua::Result<()> {
        let get: Function = self.lua.globals().raw_get("getmetatable")?;
        let metatable: Table = get.call("")?;
        let shown = self.lua.create_table()?;
        shown.raw_set("__index", self.read_only(string)?)?;
        metatable.raw_set("__metatable", self.read_only(&shown)?)
    }

    fn redis(&self) -> mlua::Result<Table> {
        let redis = self.library(REDIS)?;
        redis.raw_set("call", self.make.own(Own::Call)?)?;
        redis.raw_set("pcall", self.make.own(Own::TryCall)?)?;
        for (name, value) in
            [("REPL_NONE", 0), ("REPL_AOF", 1), ("REPL_REPLICA", 2), ("REPL_SLAVE", 2)]
        {
            redis.raw_set(name, value)?;
        }
        redis.raw_set("REPL_ALL", 3)?;
        self.basics(&redis)?;
        Ok(redis)
    }

    /// What `redis` has at all times.
    fn basics(&self, redis: &Table) -> mlua::Result<()> {
        for (name, level) in
            [("LOG_DEBUG", 0), ("LOG_VERBOSE", 1), ("LOG_NOTICE", 2), ("LOG_WARNING", 3)]
        {
            redis.raw_set(name, level)?;
        }
        redis.raw_set("REDIS_VERSION", VERSION)?;
        redis.raw_set("REDIS_VERSION_NUM", VERSION_NUMBER)?;
        redis.raw_set("log", self.make.builtin(&LOG)?)
    }

    /// The globals while a library is loaded.
    fn loading(&self, functions: &Table) -> mlua::Result<Table> {
        let redis = self.lua.create_table()?;
        self.basics(&redis)?;
        redis.raw_set("register_function", self.make.register_function(functions)?)?;
        self.strict(&redis)?;
        let globals = self.lua.create_table()?;
        globals.raw_set("redis", self.read_only(&redis)?)?;
        self.strict(&globals)?;
        Ok(globals)
    }

    /// Has reads of what isn't there fail.
    fn strict(&self, table: &Table) -> mlua::Result<()> {
        let metatable = self.lua.create_table()?;
        metatable.raw_set("__index", self.make.own(Own::RefuseRead)?)?;
        table.set_metatable(Some(metatable))
    }

    /// What scripts get to see of a table.
    fn read_only(&self, table: &Table) -> mlua::Result<Table> {
        let metatable = self.lua.create_table()?;
        metatable.raw_set("__index", table)?;
        metatable.raw_set("__newindex", self.make.own(Own::RefuseWrite)?)?;
        metatable.raw_set("__metatable", false)?;
        self.make.mark_read_only(&metatable)?;
        let shown = self.lua.create_table()?;
        shown.set_metatable(Some(metatable))?;
        Ok(shown)
    }
}
