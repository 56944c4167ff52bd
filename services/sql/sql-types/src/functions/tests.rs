//! Calls every function with extreme arguments. None may panic or contradict its result type.

use super::{Argument, Cast, DEFINITIONS, Function};
use crate::{Charset, Collation, Context, DateTime, Json, Kind, SqlMode, Time, Type, Value, store};
use base::random::Random;

#[test]
fn functions_survive_extreme_arguments() {
    let (values, mut random) = (extremes(), Random::new(1));
    for (name, definition) in DEFINITIONS.iter() {
        for _ in 0..300 {
            let cx = context(&mut random);
            let most = definition.most.min(definition.least + 3);
            let count = random.between(definition.least as u64, most as u64);
            let row: Vec<Value> =
                (0..count).map(|_| random.pick(&values).unwrap().clone()).collect();
            let argument = |value: &Value| Argument {
                ty: Type::of(value, cx.collation),
                constant: Some(value.clone()).filter(|value| value.as_str().is_some() || cx.strict),
            };
            let arguments: Vec<Argument> = row.iter().map(argument).collect();
            if let Ok(function) = Function::resolve(name, &arguments, &cx) {
                check(&function, &row, &cx);
            }
        }
    }
}

#[test]
fn casts_and_columns_survive_extreme_values() {
    let mut random = Random::new(2);
    let casts = [Cast::Signed, Cast::Unsigned, Cast::Decimal(65, 30), Cast::Float, Cast::Year];
    let more = [Cast::Char(Some(1), Some(Charset::Latin1)), Cast::DateTime(0), Cast::Time(0)];
    for value in extremes() {
        let cx = context(&mut random);
        for cast in casts.into_iter().chain(more).chain([Cast::Json, Cast::Binary(Some(u32::MAX))])
        {
            let function = Function::cast(&Type::of(&value, cx.collation), cast, &cx).unwrap();
            check(&function, std::slice::from_ref(&value), &cx);
        }
        let numbers = [Kind::TinyInt, Kind::Decimal, Kind::Float, Kind::Bit, Kind::Year];
        let others = [Kind::Date, Kind::Time, Kind::Timestamp, Kind::Char, Kind::Text, Kind::Json];
        for ty in numbers.into_iter().chain(others).map(Type::new) {
            if let Ok(stored) = store(value.clone(), &ty, "c", 1, &cx) {
                assert!(fits(&stored, &ty), "{value:?} was stored as {stored:?} in {}", ty.sql());
            }
        }
    }
}

fn check(function: &Function, row: &[Value], cx: &Context) {
    let name = function.site.name;
    let call = std::panic::AssertUnwindSafe(|| function.call(row, cx));
    match std::panic::catch_unwind(call) {
        Ok(Ok(result)) => assert!(fits(&result, &function.ty), "{name}{row:?} is {result:?}"),
        Ok(Err(_)) => {}
        Err(_) => panic!("{name}{row:?} panicked"),
    }
}

fn fits(value: &Value, ty: &Type) -> bool {
    match value {
        Value::Null => ty.nullable,
        Value::Int(_) => ty.is_integer() && !ty.unsigned,
        Value::UInt(_) => ty.unsigned,
        Value::Float(float) => ty.kind == Kind::Float && float.is_finite(),
        Value::Double(double) => ty.kind == Kind::Double && double.is_finite(),
        Value::Decimal(_) => ty.kind == Kind::Decimal,
        Value::Text(_) => ty.is_text() && value.as_str().is_some(),
        Value::Binary(_) | Value::Bits(_) => ty.collation == Collation::Binary,
        Value::Enum(..) => ty.is_string(),
        Value::Date(_) => ty.kind == Kind::Date,
        Value::DateTime(_) | Value::Timestamp(_) => ty.has_date(),
        Value::Time(time) => ty.kind == Kind::Time && *time == time.clamped(),
        Value::Json(_) => ty.kind == Kind::Json,
    }
}

fn context(random: &mut Random) -> Context {
    let mut cx = Context::new(1_700_000_000_000_000, 0);
    cx.max_allowed_packet = 4096;
    cx.strict = random.chance(1, 4);
    if random.chance(1, 2) {
        cx.mode = SqlMode::ALLOW_INVALID_DATES;
        cx.zone = crate::TimeZone::parse("America/New_York").unwrap();
    }
    cx
}

fn extremes() -> Vec<Value> {
    let texts = "|a|é🍐|%|%X%V %W|%U%w%Y%j|%f%D|$|\
                 $[last-4294967295]|$**[*]|[1,{\"a\":[]}]|one|(a*)*|$9|\
                 1e999999999999|-.|0000-00-00|0000-01-01|\
                 2020-00-31|9999-12-31 23:59:59.9999999|\
                 -838:59:59|4294967295 99999999999999999999:1|+14:00|SECOND|YEAR_MONTH|QUARTER|\
                 DAY_MICROSECOND|99999999999999999999999999999999999999999-1";
    let mut values: Vec<Value> = texts.split('|').map(Value::from).collect();
    values.extend([0, 1, -1, 2, 36, 65, i64::MAX, i64::MIN].map(Value::Int));
    values.extend([0.5, f64::MAX, f64::MIN, f64::MIN_POSITIVE].map(Value::Double));
    let (whole, fraction) = ("9".repeat(81), format!("-0.{}1", "0".repeat(64)));
    values.extend([&whole, &fraction].map(|literal| Value::number(literal).unwrap()));
    let last = DateTime::date(9999, 12, 31).at(crate::time::DAY - 1, 6);
    values.extend([
        Value::Null,
        Value::UInt(u64::MAX),
        Value::Float(f32::MAX),
        Value::Binary(vec![0xFF, 0xC3].into()),
        Value::Bits(vec![0xFF; 9].into()),
        Value::Date(DateTime::default()),
        Value::DateTime(last),
        Value::Timestamp(DateTime::default()),
        Value::Time(Time { micros: -Time::MICROS_MAX, digits: 0 }),
        Json::parse(&("[".repeat(100) + &"]".repeat(100))).unwrap().into(),
        Json::Null.into(),
    ]);
    values
}
