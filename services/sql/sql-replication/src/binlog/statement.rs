//! A statement that changes rows, with the events before it that give it its context.

use super::event::{self, Event};
use super::query::Query;
use super::{Decoded, decimal, text};
use base::codec::{DecodeError, Reader};
use sql_types::{Charset, Coercibility, Collation, Type, Value};

/// What a replica needs to get the source's result from a statement.
#[derive(Debug)]
pub struct Statement {
    /// The text and the settings.
    pub query: Query,
    /// The first `AUTO_INCREMENT` id that it generated.
    pub insert_id: Option<u64>,
    /// What `LAST_INSERT_ID()` returned in it.
    pub last_insert_id: u64,
    /// The user variables that it read, by their names in lower case.
    pub variables: Vec<(String, (Value, Type))>,
}

impl Statement {
    pub(crate) fn new(query: Query, context: &[&Event]) -> Decoded<Statement> {
        let mut statement =
            Statement { query, insert_id: None, last_insert_id: 0, variables: Vec::new() };
        for event in context {
            let mut input = event.reader();
            if event.kind == event::USER_VARIABLE {
                let name = text(&input.bytes()?).to_lowercase();
                statement.variables.push((name, variable(&mut input)?));
                continue;
            }
            match (input.u8()?, input.u64()?) {
                (1, id) => statement.last_insert_id = id,
                (2, id) => statement.insert_id = Some(id),
                (other, _) => return Err(DecodeError::unknown("kind of integer variable", other)),
            }
        }
        Ok(statement)
    }
}

fn variable(input: &mut Reader) -> Decoded<(Value, Type)> {
    if input.u8()? != 0 {
        return Ok((Value::Null, Type::null()));
    }
    let (kind, collation, mut data) = (input.u8()?, input.u32()?, Reader::new(input.bytes()?));
    let collation = u16::try_from(collation).ok().and_then(Collation::from_id);
    let is_unsigned = input.u8().is_ok_and(|flags| flags & 1 == 1);
    let value = match (kind, collation.map(Collation::charset)) {
        (0, Some(Charset::Binary)) => Value::Binary(data.rest()),
        (0, Some(charset)) => charset.value(data.rest()),
        (0, None) => return Err(DecodeError::Invalid("user variable: its collation is unknown")),
        (1, _) => Some(f64::from_bits(data.u64()?))
            .filter(|number| number.is_finite())
            .map(Value::Double)
            .ok_or(DecodeError::Invalid("float"))?,
        (2, _) if is_unsigned => Value::UInt(data.u64()?),
        (2, _) => Value::Int(data.u64()? as i64),
        (4, _) => match (data.u8()?, data.u8()?) {
            (precision @ 1..=65, scale @ 0..=30) if scale <= precision => {
                Value::Decimal(decimal::read(&mut data, precision.into(), scale.into())?)
            }
            _ => return Err(DecodeError::Invalid("precision of a user variable")),
        },
        (other, _) => return Err(DecodeError::unknown("type of a user variable", other)),
    };
    let ty = Type::of(&value, collation.unwrap_or_default());
    Ok((value, Type { coercibility: Coercibility::Implicit, nullable: true, ..ty }))
}

#[cfg(test)]
#[test]
fn a_damaged_user_variable_is_refused_or_read_without_a_panic() {
    let random = &mut base::Random::new(1);
    let whole = b"\x01\0\0\0v\0\x04\x2d\0\0\0\x04\0\0\0\x03\x02\x81\x32\0";
    let read = |body| {
        let event = Event { kind: event::USER_VARIABLE, body, ..Event::default() };
        Statement::new(Query::control(""), &[&event])
    };
    let statement = read(whole[..].into()).unwrap();
    assert_eq!(statement.variables[0].1.0, Value::number("1.50").unwrap());
    for _ in 0..10_000 {
        let _ = read(super::fuzz::damage(whole, random));
    }
}
