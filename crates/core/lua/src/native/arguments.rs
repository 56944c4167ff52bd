//! Reads what a script gives to a library's function. Nothing here raises.

use super::{Tables, text};
use crate::item::{Fault, Item};
use crate::json;
use mlua::ffi::{self, lua_State};
use std::borrow::Cow;
use std::ffi::c_int;

pub(super) enum Unread {
    Deeper,
    Fault(Fault),
}

/// Reads values without ever raising.
pub(super) struct Reader {
    pub(super) state: *mut lua_State,
    pub(super) tables: Tables,
    pub(super) most: usize,
    pub(super) levels: usize,
    pub(super) room: usize,
}

impl Reader {
    pub(super) unsafe fn read<'a>(
        &mut self,
        index: c_int,
        depth: usize,
    ) -> Result<Item<'a>, Unread> {
        let state = self.state;
        Ok(match ffi::lua_type(state, index) {
            ffi::LUA_TNIL | ffi::LUA_TNONE => Item::Nil,
            ffi::LUA_TBOOLEAN => Item::Boolean(ffi::lua_toboolean(state, index) != 0),
            ffi::LUA_TNUMBER => Item::Number(ffi::lua_tonumber(state, index)),
            // The bytes stay where they are: nothing runs in Lua until the function is done.
            ffi::LUA_TSTRING => Item::Text(Cow::Borrowed(text(state, index))),
            ffi::LUA_TLIGHTUSERDATA if ffi::lua_touserdata(state, index).is_null() => Item::Null,
            ffi::LUA_TLIGHTUSERDATA | ffi::LUA_TUSERDATA => Item::Other("userdata"),
            ffi::LUA_TFUNCTION => Item::Other("function"),
            ffi::LUA_TTHREAD => Item::Other("thread"),
            _ if self.tables == Tables::Opaque => Item::Other("table"),
            _ if depth >= self.most => match self.tables {
                Tables::Json => return Err(Unread::Fault(json::too_deep(self.most as i64 + 1))),
                _ => Item::Nil,
            },
            _ if depth >= self.levels => return Err(Unread::Deeper),
            _ => self.table(index, depth)?,
        })
    }

    pub(super) unsafe fn table<'a>(
        &mut self,
        index: c_int,
        depth: usize,
    ) -> Result<Item<'a>, Unread> {
        let state = self.state;
        let mut pairs = Vec::new();
        ffi::lua_pushnil(state);
        while ffi::lua_next(state, index) != 0 {
            let value = ffi::lua_gettop(state);
            self.room = self
                .room
                .checked_sub(1)
                .ok_or_else(|| Unread::Fault(Fault::Error("not enough memory".into())))?;
            let key = match ffi::lua_type(state, value - 1) {
                ffi::LUA_TTABLE => Item::Other("table"),
                _ => self.read(value - 1, depth)?,
            };
            pairs.push((key, self.read(value, depth + 1)?));
            ffi::lua_settop(state, value - 1);
        }
        Ok(Item::Table(pairs))
    }
}
