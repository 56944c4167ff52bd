//! The functions behind `redis.call` and all libraries, and the one that starts a script.

use super::guards::pass_on_end;
use super::push::{make_room, push_item, push_list, push_text, push_value};
use super::{Body, Builtin, Control, Evaluated, OVER, Over, STRIDE, Tables, control, end, key};
use crate::item::Item;
use crate::{Value, library};
use mlua::ffi::{self, lua_State};
use std::ffi::{CStr, c_int};
use std::mem;

/// `redis.call` and `redis.pcall`.
pub(super) unsafe fn command(state: *mut lua_State, raise: bool) -> c_int {
    let control = control(state);
    if !control.ask(state) {
        end(state);
    }
    let reply: *mut Value = control.reply.get();
    push_value(state, &*reply, (*control.session.get()).mode.resp3);
    let failed = matches!(*reply, Value::Error(_));
    *reply = Value::Nil;
    if failed && raise {
        ffi::lua_error(state);
    }
    1
}

pub(super) unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
    command(state, true)
}

pub(super) unsafe extern "C-unwind" fn try_call(state: *mut lua_State) -> c_int {
    command(state, false)
}

/// A function of a library; which one is its second upvalue.
pub(super) unsafe extern "C-unwind" fn builtin(state: *mut lua_State) -> c_int {
    let of = ffi::lua_touserdata(state, ffi::lua_upvalueindex(2)).cast::<Builtin>();
    carry_out(state, control(state), &*of)
}

/// `redis.register_function`: what it says of the function is noted in Rust, and the function
/// itself in the table that is the second upvalue.
pub(super) unsafe extern "C-unwind" fn register_function(state: *mut lua_State) -> c_int {
    carry_out(state, control(state), &REGISTER);
    match ffi::lua_type(state, 1) {
        ffi::LUA_TTABLE => {
            ffi::lua_getfield(state, 1, c"callback".as_ptr());
        }
        _ => ffi::lua_pushvalue(state, 2),
    }
    ffi::lua_rawset(state, ffi::lua_upvalueindex(2));
    0
}

pub(super) static REGISTER: Builtin =
    Builtin { run: Body::Session(library::register), tables: Tables::Packed };

pub(super) unsafe fn carry_out(state: *mut lua_State, control: &Control, of: &Builtin) -> c_int {
    let mut levels = 4;
    let evaluated = loop {
        match control.evaluate(state, of, levels) {
            Evaluated::Deeper => {
                levels *= 8;
                make_room(state, 2 * levels as c_int + 8);
            }
            other => break other,
        }
    };
    match evaluated {
        Evaluated::Done | Evaluated::Deeper => {
            let items: *mut Vec<Item> = control.items.get();
            let count = (*items).len();
            for place in 0..count {
                push_item(state, &(&*items)[place]);
            }
            (*items).clear();
            count as c_int
        }
        Evaluated::Error => {
            ffi::luaL_where(state, 1);
            push_text(state, &*control.text.get());
            ffi::lua_concat(state, 2);
            ffi::lua_error(state)
        }
        Evaluated::Argument(place) => {
            push_text(state, &*control.text.get());
            ffi::luaL_argerror(state, place, ffi::lua_tostring(state, -1))
        }
        Evaluated::Redis | Evaluated::Answer => {
            push_text(state, b"ERR ");
            push_text(state, &*control.text.get());
            ffi::lua_concat(state, 2);
            ffi::lua_createtable(state, 0, 0);
            ffi::lua_insert(state, -2);
            ffi::lua_setfield(state, -2, c"err".as_ptr());
            if matches!(evaluated, Evaluated::Redis) {
                ffi::lua_error(state);
            }
            1
        }
        Evaluated::Over => end(state),
    }
}

/// Notes where an error happened. The error itself stays as it is.
pub(super) unsafe extern "C-unwind" fn note_place(state: *mut lua_State) -> c_int {
    let control = control(state);
    let mut at: ffi::lua_Debug = mem::zeroed();
    let mut found = ffi::lua_getstack(state, 1, &mut at) != 0;
    if found {
        ffi::lua_getinfo(state, c"S".as_ptr(), &mut at);
        if CStr::from_ptr(at.what) == c"C" {
            found = ffi::lua_getstack(state, 2, &mut at) != 0;
        }
    }
    if found {
        ffi::lua_getinfo(state, c"Sl".as_ptr(), &mut at);
        let source = CStr::from_ptr(at.source).to_bytes().to_vec();
        *control.place.get() = Some((source, at.currentline));
    }
    1
}

/// Called every [`STRIDE`] instructions.
pub(super) unsafe extern "C-unwind" fn count_steps(state: *mut lua_State, _: *mut ffi::lua_Debug) {
    ffi::lua_pushlightuserdata(state, key(&OVER));
    ffi::lua_rawget(state, ffi::LUA_REGISTRYINDEX);
    let control = &*ffi::lua_touserdata(state, -1).cast::<Control>();
    ffi::lua_settop(state, -2);
    if control.over.get().is_none() {
        let steps = control.steps.get().saturating_sub(STRIDE as u64);
        control.steps.set(steps);
        if steps == 0 {
            control.over.set(Some(Over::Steps));
        } else if control.is_late() {
            control.over.set(Some(Over::Time));
        }
    }
    pass_on_end(state, control);
}

/// Runs the function that is its argument with what [`Control::run`] laid ready.
pub(super) unsafe extern "C-unwind" fn launch(state: *mut lua_State) -> c_int {
    let control = control(state);
    ffi::lua_pushvalue(state, ffi::lua_upvalueindex(3));
    ffi::lua_insert(state, 1);
    push_list(state, control.keys.get());
    push_list(state, control.argv.get());
    let mut arguments = 2;
    // A script finds them among the globals, a function among its arguments.
    if ffi::lua_type(state, ffi::lua_upvalueindex(2)) == ffi::LUA_TTABLE {
        ffi::lua_setfield(state, ffi::lua_upvalueindex(2), c"ARGV".as_ptr());
        ffi::lua_setfield(state, ffi::lua_upvalueindex(2), c"KEYS".as_ptr());
        arguments = 0;
    }
    let status = ffi::lua_pcall(state, arguments, 1, 1);
    let mut levels = 4;
    while !control.finish(state, status, levels) {
        levels *= 8;
        make_room(state, 3 * levels as c_int + 8);
    }
    0
}
