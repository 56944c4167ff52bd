//! Compares with answers that `tests/recorded/record.py` took from MySQL 8.4.
//!
//! Each line of a file is a question, a tab, and MySQL's answer. A line that begins with `!` is a
//! known difference; the test also fails when one of those disappears.

mod expression;

use expression::Parser;
use underpin_sql_types::{
    Collation, Context, Result, SqlMode, Type, Value, alter, key, row, store,
};

/// The answer is the type's number, the value, and whether there was a warning.
#[test]
fn expressions_give_what_mysql_gives() {
    check("expressions", |question| {
        let cx = context();
        let result = Parser::new(question, &cx).expression()?;
        let value = result.constant.unwrap();
        assert!(result.ty.nullable || !value.is_null(), "{question} is NULL but not nullable");
        assert_survives_storage(&value);
        let code = match result.ty.wire(Collation::DEFAULT).code {
            249..=254 if result.ty.is_text() => "text".to_owned(),
            249..=254 => "binary".to_owned(),
            code => code.to_string(),
        };
        Ok(format!("{code} {}", show(&value, &result.ty, &cx)))
    });
}

/// The question is `mode | column type | value`, and the answer is the column's normal form, the
/// stored value, and whether there was a warning.
#[test]
fn columns_store_what_mysql_stores() {
    check("columns", |question| {
        let [mode, column, literal] = question.splitn(3, " | ").collect::<Vec<_>>()[..] else {
            panic!("{question} does not have three parts");
        };
        let mut cx = context();
        let ty = Type::declare("c", Parser::new(column, &cx).declaration())?;
        let value = Parser::new(literal, &cx).expression()?.constant.unwrap();
        cx.strict = mode == "strict";
        if !cx.strict {
            cx.mode = SqlMode(0);
        }
        let stored = store(value, &ty, "c", 1, &cx)?;
        assert_survives_storage(&stored);
        Ok(format!("{} {}", ty.sql(), show(&stored, &ty, &cx)))
    });
}

/// The question is `mode | column type | value`. The answer has, for each type in `targets.txt`,
/// the value after the column was changed to it, or an error's number. Any error will do.
/// `refusals.txt` has those that fail only here, because MySQL loses or misreads the value.
#[test]
fn changed_columns_hold_what_they_hold_in_mysql() {
    let [targets, lines, refusals] = ["targets", "conversions", "refusals"].map(read);
    let declare =
        |text: &str| Type::declare("c", Parser::new(text, &context()).declaration()).unwrap();
    let targets = targets.lines().map(|it| (it, declare(it)));
    let (targets, mut failures) = (Vec::from_iter(targets), Vec::new());
    for line in lines.lines() {
        let (question, answers) = line.split_once('\t').unwrap();
        let [mode, column, literal] = question.splitn(3, " | ").collect::<Vec<_>>()[..] else {
            panic!("{question} does not have three parts");
        };
        let (mut cx, from) = (context(), declare(column));
        cx.mode = SqlMode::ALLOW_INVALID_DATES;
        let value = Parser::new(literal, &cx).expression().unwrap().constant.unwrap();
        let value = store(value, &from, "c", 1, &cx).unwrap();
        (cx.mode, cx.strict) = match mode {
            "strict" => (SqlMode::default(), true),
            "lenient" => (SqlMode(0), false),
            _ => (SqlMode::parse("NO_ZERO_DATE,NO_ZERO_IN_DATE").unwrap(), false),
        };
        assert_eq!(answers.split(" | ").count(), targets.len(), "{question}");
        for ((name, to), expected) in targets.iter().zip(answers.split(" | ")) {
            let altered = alter(value.clone(), &from, to, "c", 1, &cx);
            let seen = match altered.and_then(|value| store(value, to, "c", 1, &cx)) {
                Err(_) if expected.parse::<u16>().is_ok() => continue,
                Err(error) => error.code.to_string(),
                Ok(stored) => show(&stored, to, &cx.quiet()),
            };
            let case = format!("{question} | {name}\t{expected}");
            let is_refused = refusals.lines().any(|it| it == case);
            let is_right = if is_refused { seen.parse::<u16>().is_ok() } else { seen == expected };
            if !is_right {
                failures.push(format!("{case}\there: {seen}"));
            }
        }
    }
    assert!(failures.is_empty(), "{} conversions:\n{}", failures.len(), failures.join("\n"));
}

/// The question is `column type | value, value, ...`, and the answer is the rank of each value.
#[test]
fn keys_sort_as_mysql_sorts() {
    check("orders", |question| {
        let (column, literals) = question.split_once(" | ").unwrap();
        let cx = context();
        let ty = Type::declare("c", Parser::new(column, &cx).declaration())?;
        let mut keys = Vec::new();
        for argument in Parser::new(literals, &cx).list()? {
            let value = store(argument.constant.unwrap(), &ty, "c", 1, &cx)?;
            let [ascending, descending] = [false, true].map(|descending| {
                let mut out = Vec::new();
                key::encode(&value, &ty, descending, None, &mut out);
                out
            });
            keys.push((ascending, descending, value));
        }
        let comparator = underpin_sql_types::Comparator::of(&ty);
        for (a, b) in keys.iter().flat_map(|a| keys.iter().map(move |b| (a, b))) {
            assert_eq!(a.0.cmp(&b.0), b.1.cmp(&a.1));
            assert!(a.0 == b.0 || !b.0.starts_with(&a.0), "{:?} begins {:?}", a.2, b.2);
            if let (Some(order), None) = (comparator.compare(&a.2, &b.2, &cx)?, &ty.labels) {
                assert_eq!(order, a.0.cmp(&b.0), "{column}: {:?} and {:?}", a.2, b.2);
            }
        }
        let rank = |own: &Vec<u8>| 1 + keys.iter().filter(|other| other.0 < *own).count();
        Ok(keys.iter().map(|key| rank(&key.0).to_string()).collect::<Vec<_>>().join(" "))
    });
}

/// The question is a collation and a block of 4096 code points, and the answer is the CRC-32 of
/// their weights.
#[test]
fn characters_weigh_what_they_weigh_in_mysql() {
    check("weights", |question| {
        let (name, block) = question.split_once(' ').unwrap();
        let (collation, first) = (Collation::from_name(name)?, block.parse::<u32>().unwrap() << 12);
        let mut checksum = crc32fast::Hasher::new();
        for character in (first..first + 4096).filter_map(char::from_u32) {
            checksum.update(&collation.weight_string(character.to_string().as_bytes()));
            checksum.update(b",");
        }
        Ok(checksum.finalize().to_string())
    });
}

/// The question is a collation. The answer has the CRC-32 of the weights of the samples that its
/// character set holds, and that of their ranks.
#[test]
#[ignore = "deep tier"]
fn deep_languages_sort_as_in_mysql() {
    let points = (0x20..0x530).chain(0x1E00..0x1F00).chain(0x3000..0x3100);
    let points = points.chain((0x531..0xD800).step_by(97)).filter_map(char::from_u32);
    let letters = Vec::from_iter(
        "aAaAcCčćhHlLdDzZžsSyYgGnNjJtiIıİeoOåÅäöüñßæøąłёиЙя \u{30a}かカｶーゝヾ漢".chars(),
    );
    let (mut samples, mut state) = (Vec::from_iter(points.map(String::from)), 1_usize);
    samples.extend((0..3000).map(|length| {
        String::from_iter((0..1 + length % 4 + length % 100 / 99 * 150).map(|_| {
            state = state * 48271 % 0x7FFF_FFFF;
            letters[state % if length % 2 == 1 { letters.len() } else { 26 }]
        }))
    }));
    check("languages", |name| {
        let collation = Collation::from_name(name)?;
        let held =
            samples.iter().filter(|text| text.chars().all(|it| collation.charset().contains(it)));
        let keyed = Vec::from_iter(held.map(|text| {
            let mut key = Vec::new();
            collation.sort_key(text.as_bytes(), &mut key);
            (key, text.as_bytes())
        }));
        let mut sorted = keyed.clone();
        sorted.sort();
        for [a, b] in sorted.array_windows() {
            assert_eq!(collation.compare(a.1, b.1), a.0.cmp(&b.0), "{name}: {a:?}, {b:?}");
        }
        let [mut weights, mut ranks] = [(); 2].map(|()| crc32fast::Hasher::new());
        for (key, text) in &keyed {
            weights.update(&[&collation.weight_string(text)[..], b","].concat());
            ranks.update(format!("{},", 1 + sorted.partition_point(|it| it.0 < *key)).as_bytes());
        }
        Ok(format!("{} {}", weights.finalize(), ranks.finalize()))
    });
}

/// The question is a collation and a number of code points, and the answer is the CRC-32 of their
/// upper and lower case.
#[test]
fn letters_have_the_case_that_they_have_in_mysql() {
    check("cases", |question| {
        let (name, limit) = question.split_once(' ').unwrap();
        let (collation, mut text) = (Collation::from_name(name)?, String::new());
        for character in (0..limit.parse().unwrap()).filter_map(char::from_u32) {
            let character = if collation.charset().contains(character) { character } else { '?' };
            text.extend([collation.to_upper(character), collation.to_lower(character)]);
        }
        Ok(crc32fast::hash(text.as_bytes()).to_string())
    });
}

/// MySQL refuses it too, with another error.
#[test]
fn a_strict_write_refuses_a_fraction_that_rounds_beyond_the_calendar() {
    let mut cx = context();
    cx.strict = true;
    assert!(store("9999-12-31 23:59:59.9999999".into(), &Type::datetime(6), "c", 1, &cx).is_err());
}

fn check(name: &str, answer: impl Fn(&str) -> Result<String>) {
    let text = read(name);
    let mut failures = Vec::new();
    for line in text.lines() {
        let (question, expected) = line.trim_start_matches('!').split_once('\t').unwrap();
        let seen = answer(question).unwrap_or_else(|error| format!("error {}", error.code));
        if (seen == expected) == line.starts_with('!') {
            failures.push(format!("{line}\there: {seen}"));
        }
    }
    assert!(!text.is_empty());
    assert!(failures.is_empty(), "{} lines of {name}:\n{}", failures.len(), failures.join("\n"));
}

fn read(name: &str) -> String {
    let path = format!("{}/tests/recorded/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).unwrap()
}

/// The recording session has the same time and zone.
fn context() -> Context {
    Context::new(1_700_000_000_000_000, 0)
}

fn show(value: &Value, ty: &Type, cx: &Context) -> String {
    let text = value.display(ty, cx).map(|bytes| format!("[{}]", bytes.escape_ascii()));
    let warned = if cx.warning_count() > 0 { " warning" } else { "" };
    format!("{}{warned}", text.unwrap_or("NULL".to_owned()))
}

fn assert_survives_storage(value: &Value) {
    let bytes = row::encode([(7, value), (300, value)]).into();
    let mut decoded = [Value::Int(-1)];
    row::decode_listed(&bytes, &[(300, 0)], &mut decoded).unwrap();
    assert_eq!(decoded[0], *value);
    let mut spilled = Vec::new();
    row::encode_values(&decoded, &mut spilled);
    assert_eq!(row::decode_values(&spilled.into()).unwrap(), decoded);
}
