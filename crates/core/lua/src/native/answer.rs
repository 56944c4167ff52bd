//! Reads what a script answers, or how it failed. Nothing here raises.

use super::{Control, Failed, text};
use crate::item::BYTES;
use crate::{Value, number};
use base::Bytes;
use mlua::ffi::{self, lua_State};
use std::borrow::Cow;
use std::ffi::c_int;

/// How deep tables may lie in each other in a script's answer. Redis goes on to 7995, which only a
/// table that contains itself reaches; here whoever handles an answer may do so by recursion.
const ANSWER_DEPTH: usize = 200;

/// The names of the fields that give a table in a script's answer its meaning, in the order of the
/// launcher's upvalues.
pub(super) const FIELDS: [&str; 9] =
    ["err", "ok", "double", "map", "set", "big_number", "verbatim_string", "string", "format"];
/// The launcher's upvalue before the first of them.
pub(super) const BEFORE_FIELDS: c_int = 3;

impl Control {
    /// Keeps what the script answered, or how it failed. False if there must be room for more
    /// levels first. Never raises.
    pub(super) unsafe fn finish(
        &self,
        state: *mut lua_State,
        status: c_int,
        levels: usize,
    ) -> bool {
        let top = ffi::lua_gettop(state);
        let outcome = match status {
            ffi::LUA_OK => {
                let resp3 = (*self.session.get()).mode.resp3;
                match (Answer { state, levels, resp3, room: BYTES }).read(top, 0) {
                    Ok(value) => Ok(value),
                    Err(Unread::Deeper) => {
                        ffi::lua_settop(state, top);
                        return false;
                    }
                    Err(Unread::TooMuch) => {
                        let text = b"ERR not enough memory".to_vec();
                        Err(Failed { text, place: None, over: None })
                    }
                }
            }
            _ => Err(Failed {
                text: self.failure(state, top),
                place: (*self.place.get()).take(),
                over: self.over.get(),
            }),
        };
        *self.outcome.get() = Some(outcome);
        true
    }

    unsafe fn failure(&self, state: *mut lua_State, top: c_int) -> Vec<u8> {
        let told: Cow<[u8]> = match ffi::lua_type(state, top) {
            ffi::LUA_TSTRING => Cow::Borrowed(text(state, top)),
            ffi::LUA_TNUMBER => {
                let number = ffi::lua_tonumber(state, top);
                Cow::Owned(number::general(number, number::LUA_DIGITS).into_bytes())
            }
            ffi::LUA_TBOOLEAN if ffi::lua_toboolean(state, top) != 0 => Cow::Borrowed(b"true"),
            ffi::LUA_TBOOLEAN => Cow::Borrowed(b"false"),
            ffi::LUA_TNIL => Cow::Borrowed(b"nil"),
            ffi::LUA_TTABLE => {
                let answer = Answer { state, levels: 1, resp3: false, room: 0 };
                if answer.field(top, 0) == ffi::LUA_TSTRING {
                    return text(state, -1).to_vec();
                }
                Cow::Borrowed(b"the script raised a table without a text in its field 'err'")
            }
            _ => Cow::Borrowed(b"the script raised a value that is no text"),
        };
        [b"ERR ", &*told].concat()
    }
}

/// Why an answer was not read to its end.
enum Unread {
    /// There must be room on the stack for more levels.
    Deeper,
    /// It takes too much memory, for instance since a table holds another one a thousand times.
    TooMuch,
}

/// Reads a script's answer as Redis does, without ever raising.
struct Answer {
    state: *mut lua_State,
    levels: usize,
    resp3: bool,
    /// How many bytes it may still take.
    room: usize,
}

impl Answer {
    fn take(&mut self, bytes: usize) -> Result<(), Unread> {
        self.room = self.room.checked_sub(bytes).ok_or(Unread::TooMuch)?;
        Ok(())
    }

    unsafe fn text<'a>(&mut self, index: c_int) -> Result<&'a [u8], Unread> {
        let text = text(self.state, index);
        self.take(text.len())?;
        Ok(text)
    }

    /// Pushes the field of the table at `index` that has the name at `place` in [`FIELDS`], and
    /// returns its type. The names are upvalues, since making a string may raise.
    unsafe fn field(&self, index: c_int, place: c_int) -> c_int {
        ffi::lua_pushvalue(self.state, ffi::lua_upvalueindex(BEFORE_FIELDS + 1 + place));
        ffi::lua_rawget(self.state, index)
    }

    unsafe fn read(&mut self, index: c_int, depth: usize) -> Result<Value, Unread> {
        let state = self.state;
        self.take(size_of::<Value>())?;
        Ok(match ffi::lua_type(state, index) {
            ffi::LUA_TSTRING => Value::Bulk(Bytes::copy_from_slice(self.text(index)?)),
            ffi::LUA_TNUMBER => Value::Integer(number::truncate(ffi::lua_tonumber(state, index))),
            ffi::LUA_TBOOLEAN => match ffi::lua_toboolean(state, index) != 0 {
                value if self.resp3 => Value::Boolean(value),
                true => Value::Integer(1),
                false => Value::Nil,
            },
            ffi::LUA_TTABLE if depth >= ANSWER_DEPTH => Value::error("ERR reached lua stack limit"),
            ffi::LUA_TTABLE if depth >= self.levels => return Err(Unread::Deeper),
            ffi::LUA_TTABLE => {
                let value = self.table(index, depth)?;
                ffi::lua_settop(state, index);
                value
            }
            _ => Value::Nil,
        })
    }

    unsafe fn table(&mut self, index: c_int, depth: usize) -> Result<Value, Unread> {
        let state = self.state;
        if self.field(index, 0) == ffi::LUA_TSTRING {
            return Ok(Value::Error(one_line(self.text(-1)?)));
        }
        if self.field(index, 1) == ffi::LUA_TSTRING {
            return Ok(Value::Status(one_line(self.text(-1)?)));
        }
        ffi::lua_settop(state, index);
        if self.field(index, 2) == ffi::LUA_TNUMBER {
            return Ok(Value::Double(ffi::lua_tonumber(state, -1)));
        }
        if self.field(index, 3) == ffi::LUA_TTABLE {
            return self.map(depth);
        }
        ffi::lua_settop(state, index);
        if self.field(index, 4) == ffi::LUA_TTABLE {
            let members = self.map(depth)?;
            let Value::Map(pairs) = members else { return Ok(members) };
            return Ok(Value::Set(pairs.into_iter().map(|(key, _)| key).collect()));
        }
        ffi::lua_settop(state, index);
        if self.field(index, 5) == ffi::LUA_TSTRING {
            return Ok(Value::BigNumber(one_line(self.text(-1)?)));
        }
        ffi::lua_settop(state, index);
        if self.field(index, 6) == ffi::LUA_TTABLE {
            let verbatim = ffi::lua_gettop(state);
            if self.field(verbatim, 7) == ffi::LUA_TSTRING
                && self.field(verbatim, 8) == ffi::LUA_TSTRING
            {
                let format = Bytes::copy_from_slice(self.text(-1)?);
                let text = Bytes::copy_from_slice(self.text(-2)?);
                return Ok(Value::Verbatim { format, text });
            }
        }
        ffi::lua_settop(state, index);
        let mut values = Vec::new();
        while ffi::lua_rawgeti(state, index, values.len() as i64 + 1) != ffi::LUA_TNIL {
            values.push(self.read(index + 1, depth + 1)?);
            ffi::lua_settop(state, index);
        }
        Ok(Value::List(values))
    }

    /// The pairs of the table on top.
    unsafe fn map(&mut self, depth: usize) -> Result<Value, Unread> {
        let state = self.state;
        let index = ffi::lua_gettop(state);
        let mut pairs = Vec::new();
        ffi::lua_pushnil(state);
        while ffi::lua_next(state, index) != 0 {
            let key = self.read(index + 1, depth + 1)?;
            pairs.push((key, self.read(index + 2, depth + 1)?));
            ffi::lua_settop(state, index + 1);
        }
        Ok(Value::Map(pairs))
    }
}

/// A text that fits on a line of the protocol.
fn one_line(text: &[u8]) -> Bytes {
    text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }).collect()
}
