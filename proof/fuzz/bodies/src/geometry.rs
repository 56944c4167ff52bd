//! Spatial values as well-known text (WKT), as well-known binary (WKB), and as they are stored.

use crate::allocation::taken;
use sql_types::{Argument, Collation, Context, Function, Geometry, Result, Type, Value};

/// The most memory for one byte of input. The text `0 0,` becomes 21 bytes, in growing buffers.
const FACTOR: usize = 32;
const FREE_BYTES: usize = 64 << 10;

/// Reads the bytes in all three forms. What is accepted must survive both notations.
pub fn body(data: &[u8]) -> bool {
    let input = Value::Binary(data.to_vec().into());
    let _ = call("st_astext", &input, Type::geometry(Geometry::Any));
    let mut is_accepted = false;
    for reader in ["st_geomfromtext", "st_geomfromwkb"] {
        let Ok(value) = call(reader, &input, Type::of(&input, Collation::Binary)) else { continue };
        is_accepted = true;
        for (write, read) in [("st_astext", "st_geomfromtext"), ("st_asbinary", "st_geomfromwkb")] {
            // A coordinate that is not finite can be stored, but not shown.
            let Ok(shown) = call(write, &value, Type::geometry(Geometry::Any)) else { continue };
            let again = call(read, &shown, Type::of(&shown, Collation::DEFAULT));
            let again = again.unwrap_or_else(|error| panic!("{shown:?} is refused: {error}"));
            let shown_again = call(write, &again, Type::geometry(Geometry::Any));
            assert_eq!(shown_again.ok(), Some(shown));
        }
    }
    is_accepted
}

fn call(name: &str, argument: &Value, ty: Type) -> Result<Value> {
    let cx = Context::new(0, 0);
    let function = Function::resolve(name, &[Argument::from(ty)], &cx).expect("it exists");
    let (result, bytes) = taken(|| function.call(std::slice::from_ref(argument), &cx));
    let given = argument.string_bytes();
    assert!(bytes <= FACTOR * given + FREE_BYTES, "{name} has taken {bytes} bytes for {given}");
    result.inspect_err(|error| assert_ne!(error.code, 1105, "{error}"))
}
