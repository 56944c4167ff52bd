//! Makes the functions of the other modules, once for each state.

use super::answer::{BEFORE_FIELDS, FIELDS};
use super::push::push_text;
use super::{Builtin, Control, OVER, READ_ONLY, STRIDE, functions, guards, key};
use mlua::ffi::{self, lua_CFunction};
use mlua::{Function, LightUserData, Lua, Table};
use std::ffi::{c_int, c_void};
use std::ptr;

/// A function of this file that needs no other behind it.
#[derive(Clone, Copy)]
pub enum Own {
    /// `redis.call`
    Call,
    /// `redis.pcall`
    TryCall,
    /// `pcall`
    Pcall,
    /// `xpcall`
    Xpcall,
    /// `load`
    Load,
    /// `loadstring`
    LoadString,
    /// Fails for any write to a table that scripts may not change.
    RefuseWrite,
    /// Fails for a global variable that isn't there.
    RefuseRead,
}

/// What stands before one of Lua's own functions.
#[derive(Clone, Copy)]
pub enum Guard {
    /// It changes the table that is its first argument.
    Changing,
    /// It looks into the table that is its first argument.
    Looking,
    /// `string.find`
    Find,
    /// `string.match`
    Match,
    /// `string.gmatch`
    Gmatch,
    /// `string.gsub`
    Gsub,
    /// `string.rep`
    Repeat,
    /// `coroutine.resume`
    Resume,
    /// `coroutine.wrap`
    Wrap,
    /// `collectgarbage`
    CollectGarbage,
}

/// Makes the functions of one state. Its `Control` must live as long as the state does, at the same
/// address.
pub struct Maker<'l> {
    lua: &'l Lua,
    control: LightUserData,
}

impl<'l> Maker<'l> {
    /// For this state.
    pub fn new(lua: &'l Lua, control: &Control) -> Maker<'l> {
        Maker { lua, control: LightUserData(ptr::from_ref(control).cast_mut().cast()) }
    }

    /// A function of this file.
    pub fn own(&self, function: Own) -> mlua::Result<Function> {
        let function: lua_CFunction = match function {
            Own::Call => functions::call,
            Own::TryCall => functions::try_call,
            Own::Pcall => guards::pcall,
            Own::Xpcall => guards::xpcall,
            Own::Load => guards::load,
            Own::LoadString => guards::loadstring,
            Own::RefuseWrite => guards::refuse_write,
            Own::RefuseRead => guards::refuse_read,
        };
        // SAFETY: the closure takes the one value on the stack and owns nothing.
        unsafe {
            self.lua.exec_raw(self.control, |state| ffi::lua_pushcclosure(state, function, 1))
        }
    }

    /// One of Lua's own functions behind a guard.
    pub fn guard(&self, guard: Guard, function: Function) -> mlua::Result<Function> {
        let before: lua_CFunction = match guard {
            Guard::Changing => guards::changing,
            Guard::Looking => guards::looking,
            Guard::Find => guards::find,
            Guard::Match => guards::match_once,
            Guard::Gmatch => guards::match_all,
            Guard::Gsub => guards::gsub,
            Guard::Repeat => guards::repeat,
            Guard::Resume => guards::resume,
            Guard::Wrap => guards::wrap,
            Guard::CollectGarbage => guards::collectgarbage,
        };
        // SAFETY: the closure takes the two values on the stack and owns nothing.
        unsafe {
            self.lua.exec_raw((self.control, function), |state| {
                let function = ffi::lua_tocfunction(state, 2);
                let address = function.map_or(ptr::null_mut(), |function| function as *mut c_void);
                ffi::lua_settop(state, 1);
                ffi::lua_pushlightuserdata(state, address);
                ffi::lua_pushcclosure(state, before, 2);
            })
        }
    }

    /// `redis.register_function`, which puts functions into `into` by their names.
    pub fn register_function(&self, into: &Table) -> mlua::Result<Function> {
        // SAFETY: the closure takes the two values on the stack and owns nothing.
        unsafe {
            self.lua.exec_raw((self.control, into), |state| {
                ffi::lua_pushcclosure(state, functions::register_function, 2);
            })
        }
    }

    /// `pairs` with another `next`, which Lua keeps as its upvalue.
    pub fn pairs(&self, pairs: Function, next: Function) -> mlua::Result<Function> {
        // SAFETY: the closure takes the two values on the stack and owns nothing.
        unsafe {
            self.lua.exec_raw((pairs, next), |state| {
                if let Some(pairs) = ffi::lua_tocfunction(state, 1) {
                    ffi::lua_remove(state, 1);
                    ffi::lua_pushcclosure(state, pairs, 1);
                }
            })
        }
    }

    /// A library's function.
    pub fn builtin(&self, of: &'static Builtin) -> mlua::Result<Function> {
        let of = LightUserData(ptr::from_ref(of).cast_mut().cast());
        // SAFETY: the closure takes the two values on the stack and owns nothing.
        unsafe {
            self.lua.exec_raw((self.control, of), |state| {
                ffi::lua_pushcclosure(state, functions::builtin, 2);
            })
        }
    }

    /// Marks a metatable: the table that has it may not be changed.
    pub fn mark_read_only(&self, metatable: &Table) -> mlua::Result<()> {
        metatable.raw_set(LightUserData(key(&READ_ONLY)), true)
    }

    /// What runs a script's function. Scripts find `KEYS` and `ARGV` in `globals`; functions, where
    /// there is no such table, as arguments.
    pub fn launcher(&self, globals: Option<&Table>) -> mlua::Result<Function> {
        // SAFETY: the closures take the values on the stack and own nothing.
        unsafe {
            self.lua.exec_raw((self.control, globals, self.control), |state| {
                ffi::lua_pushcclosure(state, functions::note_place, 1);
                for name in FIELDS {
                    push_text(state, name.as_bytes());
                }
                ffi::lua_pushcclosure(
                    state,
                    functions::launch,
                    BEFORE_FIELDS + FIELDS.len() as c_int,
                );
            })
        }
    }

    /// Has every coroutine of this state, to come or there, look at the limits now and then.
    pub fn watch_steps(&self) -> mlua::Result<()> {
        // SAFETY: the closure takes the value on the stack and owns nothing.
        unsafe {
            self.lua.exec_raw(self.control, |state| {
                ffi::lua_pushlightuserdata(state, key(&OVER));
                ffi::lua_insert(state, 1);
                ffi::lua_rawset(state, ffi::LUA_REGISTRYINDEX);
                ffi::lua_sethook(state, Some(functions::count_steps), ffi::LUA_MASKCOUNT, STRIDE);
            })
        }
    }
}
