//! Copies a JSON document with the types of its values.
//!
//! A document's text does not tell a date from a string, or the decimal 1.5 from a double. So the
//! source is also asked for the types: that of the whole, those of all items of arrays, and those
//! of all members of objects. Both lists go container by container, in the order of the text.

use sql_types::{Context, Error, Json, Result, SqlMode, Type, Value, convert};

/// Stands for the types where the source cannot be asked for them.
pub const UNKNOWN_TYPES: &str = "NULL";

/// The expression that gives the types of a column of the table with the alias `t`.
pub fn types_of(column: &str) -> String {
    let [items, members] = ["$**[*]", "$**.*"].map(|path| {
        format!(
            "IFNULL((SELECT GROUP_CONCAT(IFNULL(JSON_TYPE(p.v), 'NULL') ORDER BY p.n) FROM \
             JSON_TABLE(t.{column}, '{path}' COLUMNS (n FOR ORDINALITY, v JSON PATH '$')) p), '')"
        )
    });
    let all = format!("CONCAT(JSON_TYPE(t.{column}), ';', {items}, ';', {members})");
    // Both are a local time in a document, and are one type here.
    format!("REPLACE({all}, 'TIMESTAMP', 'DATETIME')")
}

/// What [`types_of`] gives for a document.
pub fn types(document: &Json) -> String {
    let (mut pending, mut items, mut members) = (vec![document], Vec::new(), Vec::new());
    while let Some(json) = pending.pop() {
        let (list, children) = match json {
            Json::Array(all) => (&mut items, Vec::from_iter(all)),
            Json::Object(all) => (&mut members, Vec::from_iter(all.iter().map(|it| &it.1))),
            _ => continue,
        };
        list.extend(children.iter().map(|it| it.type_name()));
        pending.extend(children.into_iter().rev());
    }
    format!("{};{};{}", document.type_name(), items.join(","), members.join(","))
}

/// Returns the document, unless SQL gives the same for its text.
pub fn restore(text: &[u8], types: Option<&[u8]>) -> Result<Option<Json>> {
    let (text, types) = (String::from_utf8_lossy(text), types.map(String::from_utf8_lossy));
    let json = parse(&text, types.as_deref())?;
    let is_described = Json::parse_as_sql(&text).is_ok_and(|it| it == json);
    Ok((!is_described).then_some(json))
}

/// Parses what a server has printed. Even without the types, each number keeps its digits.
pub fn parse(text: &str, types: Option<&str>) -> Result<Json> {
    let mut json = Json::parse(text)?;
    let mut lists = types.unwrap_or_default().split(';');
    let mut list = || lists.next().unwrap_or_default().split_terminator(',').collect::<Vec<_>>();
    let (whole, items, members) = (list(), list(), list());
    let mut walk = Walk { text, items: &items, members: &members, has_types: types.is_some() };
    let is_complete = walk.value(&mut json, whole.first().copied()).is_some()
        && walk.items.is_empty()
        && walk.members.is_empty();
    if !is_complete {
        let message = format!("the JSON document '{text:.100}' does not have the types reported");
        return Err(Error::new(3140, message));
    }
    Ok(json)
}

/// What is left of the text and of the lists of types.
struct Walk<'a> {
    text: &'a str,
    items: &'a [&'a str],
    members: &'a [&'a str],
    has_types: bool,
}

impl<'a> Walk<'a> {
    fn value(&mut self, json: &mut Json, ty: Option<&str>) -> Option<()> {
        match json {
            Json::Array(items) if ty.is_none_or(|ty| ty == "ARRAY") => {
                let types = self.items.split_off(..items.len() * usize::from(self.has_types))?;
                let mut items = items.iter_mut().enumerate();
                items.try_for_each(|(at, item)| self.value(item, types.get(at).copied()))
            }
            Json::Object(members) if ty.is_none_or(|ty| ty == "OBJECT") => {
                let count = members.len() * usize::from(self.has_types);
                let types = self.members.split_off(..count)?;
                members.iter_mut().enumerate().try_for_each(|(at, (_, member))| {
                    self.token()?;
                    self.value(member, types.get(at).copied())
                })
            }
            _ => {
                *json = scalar(json, self.token()?, ty)?;
                Some(())
            }
        }
    }

    /// Takes the next name or scalar.
    fn token(&mut self) -> Option<&'a str> {
        let is_punctuation = |character| "[]{},: ".contains(character);
        let text = self.text.trim_start_matches(is_punctuation);
        let mut is_escaped = false;
        let closes = |byte: u8| {
            let was_escaped = is_escaped;
            is_escaped = !was_escaped && byte == b'\\';
            !was_escaped && byte == b'"'
        };
        let length = match text.strip_prefix('"') {
            Some(rest) => rest.bytes().position(closes)? + 2,
            None => text.find(is_punctuation).unwrap_or(text.len()),
        };
        self.text = &text[length..];
        Some(&text[..length])
    }
}

/// The value of the type `ty` that is written as `token`, which parses as `parsed`.
fn scalar(parsed: &Json, token: &str, ty: Option<&str>) -> Option<Json> {
    let decimal = || {
        let number = Value::number(token).ok()?;
        number.to_decimal(&Context::default()).ok().map(Json::Decimal)
    };
    let typed = match (parsed, ty) {
        // No double is written with these digits.
        (Json::Double(_), None) if !token.contains('e') && parsed.to_string() != token => decimal(),
        (_, None)
        | (Json::Null, Some("NULL"))
        | (Json::Bool(_), Some("BOOLEAN"))
        | (Json::Double(_), Some("DOUBLE"))
        | (Json::String(_), Some("STRING")) => return Some(parsed.clone()),
        (_, Some("INTEGER")) => token.parse().ok().map(Json::Int),
        (_, Some("UNSIGNED INTEGER")) => token.parse().ok().map(Json::UInt),
        (_, Some("DECIMAL")) => decimal(),
        (Json::String(text), Some("DATE")) => temporal(text, &Type::new(sql_types::Kind::Date)),
        (Json::String(text), Some("TIME")) => temporal(text, &Type::time(6)),
        (Json::String(text), Some("DATETIME" | "TIMESTAMP")) => temporal(text, &Type::datetime(6)),
        (Json::String(text), Some("BLOB" | "BIT" | "OPAQUE")) => opaque(text),
        _ => None,
    };
    typed.filter(|typed| typed.to_string() == token)
}

fn temporal(text: &str, ty: &Type) -> Option<Json> {
    let mut cx = Context::default();
    cx.mode = SqlMode::ALLOW_INVALID_DATES;
    Some(Json::from_value(&convert(text.into(), ty, &cx).ok()?, &cx))
}

fn opaque(text: &str) -> Option<Json> {
    let (code, digits) = text.strip_prefix("base64:type")?.split_once(':')?;
    Some(Json::Opaque(code.parse().ok()?, base::base64::decode(&digits.replace('\n', ""))?))
}

/// The texts and the types are MySQL's.
#[cfg(test)]
mod tests {
    use super::*;

    fn restored(text: &str, types: &str) -> Result<Option<Json>> {
        restore(text.as_bytes(), Some(types.as_bytes()))
    }

    #[test]
    fn values_get_their_types_back() {
        let text = r#"{"a": [1.5, ["2020-01-01", {"q\"": 1}], 1.5], "b": "2020-01-01", "c": null}"#;
        let types = "OBJECT;DECIMAL,ARRAY,DOUBLE,DATE,OBJECT;ARRAY,STRING,NULL,UNSIGNED INTEGER";
        let json = restored(text, types).unwrap().unwrap();
        assert_eq!(json.to_string(), text);
        let Some(Json::Array(items)) = json.get("a") else { panic!("{json:?}") };
        let [Json::Decimal(_), Json::Array(inner), Json::Double(_)] = &items[..] else {
            panic!("{items:?}");
        };
        assert!(matches!(inner[0], Json::Date(_)), "{inner:?}");
        assert_eq!(inner[1].get("q\""), Some(&Json::UInt(1)));
        assert!(matches!(json.get("b"), Some(Json::String(_))));

        let long = format!(r#""base64:type250:{}\neA==""#, "eHh4".repeat(19));
        let bytes = Json::Opaque(250, vec![b'x'; 58]);
        assert_eq!(restored(&long, "BLOB;;").unwrap(), Some(bytes));
        for (text, types) in [
            (r#""-01:02:03.500000""#, "TIME;;"),
            (r#""0000-00-00""#, "DATE;;"),
            (r#""2026-12-28 01:32:18.000000""#, "TIMESTAMP;;"),
            ("5", "DECIMAL;;"),
            ("-12345678901234567890.123456789", "DECIMAL;;"),
        ] {
            assert_eq!(restored(text, types).unwrap().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_double_that_sql_would_misread_is_kept() {
        let text = "[94.95886283158103]";
        assert_eq!(restored(text, "ARRAY;DOUBLE;").unwrap().unwrap().to_string(), text);
    }

    #[test]
    fn decimals_keep_their_digits_without_the_types() {
        let text = r#"{"big": 12345678901234567.89, "price": 19.90}"#;
        assert_eq!(parse(text, None).unwrap().to_string(), text);
    }

    #[test]
    fn a_plain_document_stays_text_and_wrong_types_are_refused() {
        let types = "ARRAY;INTEGER,STRING,DOUBLE,OBJECT;";
        assert_eq!(restored(r#"[1, "]", 1e30, {}]"#, types).unwrap(), None);
        for types in ["ARRAY;;", "ARRAY;INTEGER,INTEGER;", "ARRAY;DATE;", "OBJECT;INTEGER;"] {
            assert!(restored("[1]", types).is_err(), "{types}");
        }
        assert_eq!(restore(b"[1.50, 2.5]", None).unwrap().unwrap().to_string(), "[1.50, 2.5]");
    }
}
