//! Pushes values for a script. Everything here may raise, and owns nothing.

use crate::item::Item;
use crate::{Value, number};
use base::Bytes;
use mlua::ffi::{self, lua_State};
use std::ffi::{CStr, c_int};
use std::ptr::{self, NonNull};

pub(super) unsafe fn push_text(state: *mut lua_State, text: &[u8]) {
    ffi::lua_pushlstring(state, text.as_ptr().cast(), text.len());
}

pub(super) unsafe fn make_room(state: *mut lua_State, slots: c_int) {
    if ffi::lua_checkstack(state, slots) == 0 {
        ffi::luaL_error(state, c"stack overflow".as_ptr());
    }
}

pub(super) unsafe fn push_item(state: *mut lua_State, item: &Item) {
    make_room(state, 4);
    match item {
        Item::Nil | Item::Other(_) => ffi::lua_pushnil(state),
        Item::Boolean(value) => ffi::lua_pushboolean(state, c_int::from(*value)),
        Item::Number(number) => ffi::lua_pushnumber(state, *number),
        Item::Text(text) => push_text(state, text),
        Item::Null => ffi::lua_pushlightuserdata(state, ptr::null_mut()),
        Item::Table(pairs) => {
            ffi::lua_createtable(state, 0, 0);
            for (key, value) in pairs {
                push_item(state, key);
                push_item(state, value);
                ffi::lua_rawset(state, -3);
            }
        }
        Item::List(items) => {
            ffi::lua_createtable(state, 0, 0);
            for (place, item) in items.iter().enumerate() {
                push_item(state, item);
                ffi::lua_rawseti(state, -2, place as i64 + 1);
            }
        }
    }
}

/// Pushes a table with one text in it.
pub(super) unsafe fn push_field(state: *mut lua_State, name: &CStr, text: &[u8]) {
    ffi::lua_createtable(state, 0, 0);
    push_text(state, text);
    ffi::lua_setfield(state, -2, name.as_ptr());
}

/// Pushes what a command answered.
pub(super) unsafe fn push_value(state: *mut lua_State, value: &Value, resp3: bool) {
    make_room(state, 6);
    match value {
        Value::Nil if resp3 => ffi::lua_pushnil(state),
        Value::Nil => ffi::lua_pushboolean(state, 0),
        Value::Integer(number) => ffi::lua_pushnumber(state, *number as f64),
        Value::Bulk(text) => push_text(state, text),
        Value::Status(text) => push_field(state, c"ok", text),
        Value::Error(text) => {
            push_field(state, c"err", text);
            ffi::lua_pushboolean(state, 1);
            ffi::lua_setfield(state, -2, c"ignore_error_stats_update".as_ptr());
        }
        Value::List(values) => push_values(state, values, resp3),
        Value::Map(pairs) if resp3 => {
            ffi::lua_createtable(state, 0, 1);
            ffi::lua_createtable(state, 0, pairs.len() as c_int);
            for (key, value) in pairs {
                push_value(state, key, resp3);
                push_value(state, value, resp3);
                ffi::lua_rawset(state, -3);
            }
            ffi::lua_setfield(state, -2, c"map".as_ptr());
        }
        Value::Map(pairs) => {
            ffi::lua_createtable(state, 2 * pairs.len() as c_int, 0);
            for (place, (key, value)) in pairs.iter().enumerate() {
                push_value(state, key, resp3);
                ffi::lua_rawseti(state, -2, 2 * place as i64 + 1);
                push_value(state, value, resp3);
                ffi::lua_rawseti(state, -2, 2 * place as i64 + 2);
            }
        }
        Value::Set(values) if resp3 => {
            ffi::lua_createtable(state, 0, 1);
            ffi::lua_createtable(state, 0, values.len() as c_int);
            for value in values {
                push_value(state, value, resp3);
                ffi::lua_pushboolean(state, 1);
                ffi::lua_rawset(state, -3);
            }
            ffi::lua_setfield(state, -2, c"set".as_ptr());
        }
        Value::Set(values) => push_values(state, values, resp3),
        Value::Double(number) if resp3 => {
            ffi::lua_createtable(state, 0, 1);
            ffi::lua_pushnumber(state, *number);
            ffi::lua_setfield(state, -2, c"double".as_ptr());
        }
        Value::Double(number) => push_double(state, *number),
        Value::Boolean(value) if resp3 => ffi::lua_pushboolean(state, c_int::from(*value)),
        Value::Boolean(value) => ffi::lua_pushnumber(state, f64::from(u8::from(*value))),
        Value::BigNumber(digits) if resp3 => push_field(state, c"big_number", digits),
        Value::BigNumber(digits) => push_text(state, digits),
        Value::Verbatim { format, text } if resp3 => {
            ffi::lua_createtable(state, 0, 1);
            push_field(state, c"string", text);
            push_text(state, format);
            ffi::lua_setfield(state, -2, c"format".as_ptr());
            ffi::lua_setfield(state, -2, c"verbatim_string".as_ptr());
        }
        Value::Verbatim { text, .. } => push_text(state, text),
    }
}

pub(super) unsafe fn push_values(state: *mut lua_State, values: &[Value], resp3: bool) {
    ffi::lua_createtable(state, values.len() as c_int, 0);
    for (place, value) in values.iter().enumerate() {
        push_value(state, value, resp3);
        ffi::lua_rawseti(state, -2, place as i64 + 1);
    }
}

/// Pushes a number as the text that RESP2 has for it.
pub(super) unsafe fn push_double(state: *mut lua_State, number: f64) {
    let mut buffer = [0u8; 32];
    let length = {
        let text = number::general(number, number::ALL_DIGITS);
        buffer[..text.len()].copy_from_slice(text.as_bytes());
        text.len()
    };
    push_text(state, &buffer[..length]);
}

pub(super) unsafe fn push_list(state: *mut lua_State, list: Option<NonNull<[Bytes]>>) {
    let list: &[Bytes] = match &list {
        Some(list) => list.as_ref(),
        None => &[],
    };
    ffi::lua_createtable(state, list.len() as c_int, 0);
    for (place, text) in list.iter().enumerate() {
        push_text(state, text);
        ffi::lua_rawseti(state, -2, place as i64 + 1);
    }
}
