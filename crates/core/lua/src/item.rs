//! Lua's values as the libraries see them: read out of the state before a library's function
//! runs, and pushed back into it after, so that the function itself is plain Rust.

use crate::number;
use std::borrow::Cow;

/// How many values a single call may take or give. Lua's own memory is bounded, but a table that
/// holds another one a thousand times takes a thousandfold here.
pub const VALUES: usize = 1 << 20;

/// How many bytes of text a single call may take or give.
pub const BYTES: usize = 128 << 20;

/// One of Lua's values.
#[derive(Clone, Debug, PartialEq)]
pub enum Item<'a> {
    /// `nil`
    Nil,
    /// `true` or `false`
    Boolean(bool),
    /// Lua 5.1 knows no other numbers.
    Number(f64),
    /// Any bytes.
    Text(Cow<'a, [u8]>),
    /// Keys and values, in the order in which Lua goes through them.
    Table(Vec<(Item<'a>, Item<'a>)>),
    /// A table made of these, with the keys 1, 2, 3 ...: only given back, never read.
    List(Vec<Item<'a>>),
    /// `cjson.null`
    Null,
    /// What no library takes, by the name of its type: `function`, `thread`, `userdata`.
    Other(&'static str),
}

/// Why a library's function refused.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// Raised with the place in the script before it, as Lua's own libraries do.
    Error(String),
    /// An argument is wrong: "bad argument #1 to 'decode' (...)".
    Argument(i32, String),
    /// Raised as Redis' own functions do: a table whose field `err` holds the text.
    Redis(String),
    /// Not raised: answered, as a table whose field `err` holds the text.
    Answer(String),
}

impl Fault {
    /// That a call takes or gives more than [`VALUES`] or [`BYTES`].
    pub fn too_much() -> Fault {
        Fault::Error("not enough memory".into())
    }
}

/// What a library's function gives back.
pub type Items = Result<Vec<Item<'static>>, Fault>;

impl<'a> Item<'a> {
    /// A text of our own.
    pub fn text(bytes: impl Into<Vec<u8>>) -> Item<'static> {
        Item::Text(Cow::Owned(bytes.into()))
    }

    /// As Lua names it.
    pub fn type_name(&self) -> &'static str {
        match self {
            Item::Nil => "nil",
            Item::Boolean(_) => "boolean",
            Item::Number(_) => "number",
            Item::Text(_) => "string",
            Item::Table(_) | Item::List(_) => "table",
            Item::Null => "userdata",
            Item::Other(name) => name,
        }
    }

    /// The number that this is, or that its text spells.
    pub fn number(&self) -> Option<f64> {
        match self {
            Item::Number(number) => Some(*number),
            Item::Text(text) => number::parse(text),
            _ => None,
        }
    }

    /// The text that this is, or that spells its number.
    pub fn bytes(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Item::Text(text) => Some(Cow::Borrowed(text)),
            Item::Number(number) => {
                Some(Cow::Owned(number::general(*number, number::LUA_DIGITS).into_bytes()))
            }
            _ => None,
        }
    }
}

/// The arguments of a call, with Lua's way of complaining about them.
#[derive(Clone, Copy)]
pub struct Arguments<'a>(pub &'a [Item<'a>]);

impl<'a> Arguments<'a> {
    /// The argument at this place, from 1 on.
    pub fn get(&self, place: usize) -> Option<&'a Item<'a>> {
        self.0.get(place - 1)
    }

    /// A number, or a text that spells one.
    pub fn number(&self, place: usize) -> Result<f64, Fault> {
        let item = self.get(place);
        item.and_then(Item::number).ok_or_else(|| self.mistyped(place, "number"))
    }

    /// A number cut to a whole one.
    pub fn integer(&self, place: usize) -> Result<i64, Fault> {
        self.number(place).map(number::truncate)
    }

    /// The same, if there is one.
    pub fn integer_or(&self, place: usize, otherwise: i64) -> Result<i64, Fault> {
        match self.get(place) {
            None | Some(Item::Nil) => Ok(otherwise),
            Some(_) => self.integer(place),
        }
    }

    /// A text, or a number as text.
    pub fn bytes(&self, place: usize) -> Result<Cow<'a, [u8]>, Fault> {
        let item = self.get(place);
        item.and_then(Item::bytes).ok_or_else(|| self.mistyped(place, "string"))
    }

    /// That something else stands where a `wanted` belongs.
    pub fn mistyped(&self, place: usize, wanted: &str) -> Fault {
        let seen = self.get(place).map_or("no value", Item::type_name);
        Fault::Argument(place as i32, format!("{wanted} expected, got {seen}"))
    }
}
