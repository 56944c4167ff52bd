//! Libraries of functions: `FUNCTION LOAD` and what it finds.

use crate::api::Session;
use crate::header::{self, Flags};
use crate::item::{Arguments, Fault, Item, Items};
use base::Bytes;

/// A library as it was loaded. It is all that must be kept of one: an engine that doesn't have its
/// functions at hand makes them again from the source.
#[derive(Clone, Debug, PartialEq)]
pub struct Library {
    /// What the first line of the source calls it.
    pub name: Bytes,
    /// Its functions, in the order in which it registered them.
    pub functions: Vec<LibraryFunction>,
    /// All of it.
    pub source: Bytes,
}

/// What a library said about one of its functions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LibraryFunction {
    /// What `FCALL` calls it.
    pub name: Bytes,
    /// For people.
    pub description: Option<Bytes>,
    /// What it promises.
    pub flags: Flags,
}

/// `redis.register_function`: notes what is said of a function, and answers its name.
pub fn register(session: &mut Session, arguments: Arguments) -> Items {
    let refuse = |text: &str| Err(Fault::Redis(text.into()));
    let function = match arguments.0 {
        [Item::Table(pairs)] => named(pairs)?,
        [_] => {
            return refuse(
                "calling redis.register_function with a single argument is only applicable to Lua \
                 table (representing named arguments).",
            );
        }
        [name, callback] => {
            let Some(name) = name.bytes() else {
                return refuse("first argument to redis.register_function must be a string");
            };
            if *callback != Item::Other("function") {
                return refuse("second argument to redis.register_function must be a function");
            }
            LibraryFunction { name: Bytes::copy_from_slice(&name), ..Default::default() }
        }
        _ => return refuse("wrong number of arguments to redis.register_function"),
    };
    if !header::is_name(&function.name) {
        return refuse(header::NAMES);
    }
    if session.registered.iter().any(|other| other.name == function.name) {
        return refuse("Function already exists in the library");
    }
    let name = Item::text(function.name.to_vec());
    session.registered.push(function);
    Ok(vec![name])
}

fn named(pairs: &[(Item, Item)]) -> Result<LibraryFunction, Fault> {
    let refuse = |text: String| Err(Fault::Redis(text));
    let mut function = LibraryFunction::default();
    let (mut name, mut callback) = (false, false);
    for (key, value) in pairs {
        let Some(key) = key.bytes() else {
            let text = "named argument key given to redis.register_function is not a string";
            return refuse(text.into());
        };
        let mistyped = |what: &str, wanted: &str| {
            Fault::Redis(format!(
                "{what} argument given to redis.register_function must be a {wanted}"
            ))
        };
        let text = |what| {
            let text = value.bytes().ok_or_else(|| mistyped(what, "string"))?;
            Ok(Bytes::copy_from_slice(&text))
        };
        match &*key {
            b"function_name" => {
                function.name = text("function_name")?;
                name = true;
            }
            b"description" => function.description = Some(text("description")?),
            b"callback" if *value == Item::Other("function") => callback = true,
            b"callback" => return Err(mistyped("callback", "function")),
            b"flags" => {
                let Item::Table(flags) = value else {
                    return refuse(
                        "flags argument to redis.register_function must be a table representing \
                         function flags"
                            .into(),
                    );
                };
                for (_, flag) in flags {
                    if !flag.bytes().is_some_and(|flag| function.flags.set(&flag)) {
                        return refuse("unknown flag given".into());
                    }
                }
            }
            _ => return refuse("unknown argument given to redis.register_function".into()),
        }
    }
    if !name {
        return refuse("redis.register_function must get a function name argument".into());
    }
    if !callback {
        return refuse("redis.register_function must get a callback argument".into());
    }
    Ok(function)
}
