//! Lua's own functions where Redis has them differently, or where they would let a script harm the
//! process or other scripts.

use super::push::make_room;
use super::{Control, READ_ONLY, control, end, key, text};
use crate::number;
use mlua::ffi::{self, lua_CFunction, lua_State};
use std::ffi::{c_char, c_int, c_void};
use std::{mem, ptr};

/// Refuses to go deeper when the thread's stack is nearly used up. Lua counts its calls, but only
/// per coroutine, and a `gsub` takes more of the stack than a hundred others.
pub(super) unsafe fn guard_stack(state: *mut lua_State, control: &Control) {
    let here = 0u8;
    if ptr::from_ref(&here).addr() < control.floor.get() {
        ffi::luaL_error(state, c"stack overflow".as_ptr());
    }
}

/// Lets nobody catch the end of a script.
pub(super) unsafe fn pass_on_end(state: *mut lua_State, control: &Control) {
    if control.over.get().is_some() {
        end(state);
    }
}

/// `pcall` as Redis has it: of an error that is a table, the script gets the text.
pub(super) unsafe extern "C-unwind" fn pcall(state: *mut lua_State) -> c_int {
    let control = control(state);
    guard_stack(state, control);
    ffi::luaL_checkany(state, 1);
    let arguments = ffi::lua_gettop(state) - 1;
    let status = ffi::lua_pcall(state, arguments, ffi::LUA_MULTRET, 0);
    if status != ffi::LUA_OK {
        pass_on_end(state, control);
        if ffi::lua_istable(state, -1) != 0 {
            ffi::lua_getfield(state, -1, c"err".as_ptr());
            if ffi::lua_isstring(state, -1) != 0 {
                ffi::lua_replace(state, -2);
            }
        }
    }
    make_room(state, 1);
    ffi::lua_pushboolean(state, c_int::from(status == ffi::LUA_OK));
    ffi::lua_insert(state, 1);
    ffi::lua_gettop(state)
}

pub(super) unsafe extern "C-unwind" fn xpcall(state: *mut lua_State) -> c_int {
    let control = control(state);
    guard_stack(state, control);
    ffi::luaL_checkany(state, 2);
    ffi::lua_settop(state, 2);
    ffi::lua_pushvalue(state, ffi::lua_upvalueindex(1));
    ffi::lua_insert(state, 2);
    ffi::lua_pushcclosure(state, handle, 2);
    ffi::lua_insert(state, 1);
    let status = ffi::lua_pcall(state, 0, ffi::LUA_MULTRET, 1);
    if status != ffi::LUA_OK {
        pass_on_end(state, control);
    }
    ffi::lua_pushboolean(state, c_int::from(status == ffi::LUA_OK));
    ffi::lua_replace(state, 1);
    ffi::lua_gettop(state)
}

/// Calls a script's own handler of errors, its second upvalue, unless the script is over: Lua calls
/// handlers where the error is raised, and counts no steps there if that is in [`count_steps`].
pub(super) unsafe extern "C-unwind" fn handle(state: *mut lua_State) -> c_int {
    if control(state).over.get().is_none() {
        ffi::lua_pushvalue(state, ffi::lua_upvalueindex(2));
        ffi::lua_insert(state, 1);
        ffi::lua_call(state, 1, 1);
    }
    1
}

/// The function that stands behind a guard, as the guard's upvalue at `index`.
pub(super) unsafe fn original(state: *mut lua_State, index: c_int) -> lua_CFunction {
    let address = ffi::lua_touserdata(state, ffi::lua_upvalueindex(index));
    // SAFETY: `guard` put it there, and it came from Lua's own libraries.
    mem::transmute::<*mut c_void, lua_CFunction>(address)
}

pub(super) unsafe extern "C-unwind" fn resume(state: *mut lua_State) -> c_int {
    let control = control(state);
    guard_stack(state, control);
    let results = original(state, 2)(state);
    pass_on_end(state, control);
    results
}

/// `coroutine.wrap`: what it returns is a function of Lua's with the coroutine as its upvalue, and
/// is given the same guard.
pub(super) unsafe extern "C-unwind" fn wrap(state: *mut lua_State) -> c_int {
    original(state, 2)(state);
    let wrapped = ffi::lua_tocfunction(state, -1);
    ffi::lua_getupvalue(state, -1, 1);
    ffi::lua_pushvalue(state, ffi::lua_upvalueindex(1));
    let address = wrapped.map_or(ptr::null_mut(), |function| function as *mut c_void);
    ffi::lua_pushlightuserdata(state, address);
    ffi::lua_pushcclosure(state, wrapped_resume, 3);
    1
}

pub(super) unsafe extern "C-unwind" fn wrapped_resume(state: *mut lua_State) -> c_int {
    let control = &*ffi::lua_touserdata(state, ffi::lua_upvalueindex(2)).cast::<Control>();
    guard_stack(state, control);
    original(state, 3)(state)
}

/// Functions that take a pattern. Lua matches it by calling itself for each repetition in it, and
/// by trying every way, up to `matches` times from a place on.
pub(super) unsafe fn match_pattern(state: *mut lua_State, from: usize, matches: usize) -> c_int {
    let control = control(state);
    guard_stack(state, control);
    if ffi::lua_type(state, 1) == ffi::LUA_TSTRING && ffi::lua_type(state, 2) == ffi::LUA_TSTRING {
        let pattern = text(state, 2);
        let repeats = |byte: &&u8| matches!(byte, b'*' | b'+' | b'-' | b'?');
        if pattern.len() > 500 && pattern.iter().filter(repeats).count() > 500 {
            ffi::luaL_error(state, c"pattern too complex".as_ptr());
        }
        control.pay_for_match(text(state, 1), pattern, from, matches);
        pass_on_end(state, control);
    }
    original(state, 2)(state)
}

pub(super) unsafe extern "C-unwind" fn find(state: *mut lua_State) -> c_int {
    if ffi::lua_toboolean(state, 4) != 0 {
        // No pattern, but plain text.
        return original(state, 2)(state);
    }
    match_once(state)
}

pub(super) unsafe extern "C-unwind" fn match_once(state: *mut lua_State) -> c_int {
    // The place to start at, from 1 on, or from the end if it is negative.
    let from = match ffi::lua_type(state, 3) {
        ffi::LUA_TNUMBER => number::truncate(ffi::lua_tonumber(state, 3)),
        _ => 1,
    };
    let from = match usize::try_from(from) {
        Ok(from) => from.saturating_sub(1),
        Err(_) if ffi::lua_type(state, 1) == ffi::LUA_TSTRING => {
            text(state, 1).len().saturating_sub(from.unsigned_abs() as usize)
        }
        Err(_) => 0,
    };
    match_pattern(state, from, 1)
}

pub(super) unsafe extern "C-unwind" fn match_all(state: *mut lua_State) -> c_int {
    match_pattern(state, 0, usize::MAX)
}

pub(super) unsafe extern "C-unwind" fn gsub(state: *mut lua_State) -> c_int {
    let matches = match ffi::lua_type(state, 4) {
        ffi::LUA_TNUMBER => number::truncate(ffi::lua_tonumber(state, 4)).max(0) as usize,
        _ => usize::MAX,
    };
    match_pattern(state, 0, matches)
}

/// `string.rep`: nothing, repeated a billion times, takes a while.
pub(super) unsafe extern "C-unwind" fn repeat(state: *mut lua_State) -> c_int {
    if ffi::lua_type(state, 1) == ffi::LUA_TSTRING
        && text(state, 1).is_empty()
        && ffi::lua_isnumber(state, 2) != 0
    {
        ffi::lua_settop(state, 1);
        return 1;
    }
    original(state, 2)(state)
}

/// Whether the first argument is a table that scripts may not change. Its metatable is then pushed.
pub(super) unsafe fn is_read_only(state: *mut lua_State) -> bool {
    if ffi::lua_type(state, 1) != ffi::LUA_TTABLE || ffi::lua_getmetatable(state, 1) == 0 {
        return false;
    }
    ffi::lua_pushlightuserdata(state, key(&READ_ONLY));
    ffi::lua_rawget(state, -2);
    let found = ffi::lua_toboolean(state, -1) != 0;
    ffi::lua_settop(state, if found { -2 } else { -3 });
    found
}

/// Functions that would change a table without asking its metatable.
pub(super) unsafe extern "C-unwind" fn changing(state: *mut lua_State) -> c_int {
    if is_read_only(state) {
        ffi::lua_pushstring(state, c"Attempt to modify a readonly table".as_ptr());
        ffi::lua_error(state);
    }
    original(state, 2)(state)
}

/// Functions that look into a table without asking its metatable: of one that scripts may not
/// change they see what stands behind it.
pub(super) unsafe extern "C-unwind" fn looking(state: *mut lua_State) -> c_int {
    if is_read_only(state) {
        ffi::lua_getfield(state, -1, c"__index".as_ptr());
        ffi::lua_replace(state, 1);
        ffi::lua_settop(state, -2);
    }
    original(state, 2)(state)
}

pub(super) unsafe extern "C-unwind" fn refuse_write(state: *mut lua_State) -> c_int {
    ffi::luaL_error(state, c"Attempt to modify a readonly table".as_ptr())
}

pub(super) unsafe extern "C-unwind" fn refuse_read(state: *mut lua_State) -> c_int {
    let name = match ffi::lua_isstring(state, 2) {
        0 => c"?".as_ptr(),
        _ => ffi::lua_tostring(state, 2),
    };
    let text = c"Script attempted to access nonexistent global variable '%s'";
    ffi::luaL_error(state, text.as_ptr(), name)
}

/// `loadstring`, which takes no compiled code: with that a script could do anything to the process.
pub(super) unsafe extern "C-unwind" fn loadstring(state: *mut lua_State) -> c_int {
    let mut length = 0;
    let start = ffi::luaL_checklstring(state, 1, &mut length);
    let name = ffi::luaL_optstring(state, 2, start);
    load_text(state, start, length, name)
}

/// `load`: the same with a function that gives the source piece by piece.
pub(super) unsafe extern "C-unwind" fn load(state: *mut lua_State) -> c_int {
    ffi::luaL_checktype(state, 1, ffi::LUA_TFUNCTION);
    let name = ffi::luaL_optstring(state, 2, c"=(load)".as_ptr());
    ffi::lua_settop(state, 2);
    ffi::lua_pushstring(state, c"".as_ptr());
    loop {
        ffi::lua_pushvalue(state, 1);
        ffi::lua_call(state, 0, 1);
        if ffi::lua_type(state, -1) == ffi::LUA_TNIL {
            ffi::lua_settop(state, -2);
            break;
        }
        if ffi::lua_isstring(state, -1) == 0 {
            ffi::lua_pushnil(state);
            ffi::lua_pushstring(state, c"reader function must return a string".as_ptr());
            return 2;
        }
        // The pieces so far lie on the stack, each shorter than the one below it.
        let piece = ffi::lua_objlen(state, -1);
        while ffi::lua_gettop(state) > 3 && ffi::lua_objlen(state, -2) <= ffi::lua_objlen(state, -1)
        {
            ffi::lua_concat(state, 2);
        }
        make_room(state, 4);
        if piece == 0 {
            break;
        }
    }
    ffi::lua_concat(state, ffi::lua_gettop(state) - 2);
    let source = text(state, 3);
    load_text(state, source.as_ptr().cast(), source.len(), name)
}

pub(super) unsafe fn load_text(
    state: *mut lua_State,
    start: *const c_char,
    length: usize,
    name: *const c_char,
) -> c_int {
    if length > 0 && *start.cast::<u8>() == ffi::LUA_SIGNATURE[0] {
        ffi::lua_pushnil(state);
        ffi::lua_pushstring(state, c"compiled code can't be loaded".as_ptr());
        return 2;
    }
    if ffi::luaL_loadbuffer(state, start, length, name) == ffi::LUA_OK {
        return 1;
    }
    ffi::lua_pushnil(state);
    ffi::lua_insert(state, -2);
    2
}

/// `collectgarbage`: the collector is the engine's affair. Only its figure is true.
pub(super) unsafe extern "C-unwind" fn collectgarbage(state: *mut lua_State) -> c_int {
    let count = ffi::lua_type(state, 1) == ffi::LUA_TSTRING && text(state, 1) == b"count";
    let known: [&[u8]; 7] =
        [b"stop", b"restart", b"collect", b"count", b"step", b"setpause", b"setstepmul"];
    if count
        || ffi::lua_type(state, 1) > ffi::LUA_TNIL
            && !(ffi::lua_type(state, 1) == ffi::LUA_TSTRING && known.contains(&text(state, 1)))
    {
        return original(state, 2)(state);
    }
    ffi::lua_pushnumber(state, 0.0);
    1
}
