//! The same pairs in every form in which people save them.

use super::*;
use encoding_rs::{GB18030, UTF_8, WINDOWS_1252};

fn pair(key: &str, value: &str, ttl_ms: Option<u64>) -> Pair {
    Pair { key: key.into(), value: value.into(), ttl_ms }
}

fn pairs() -> Vec<Pair> {
    vec![pair("a", "1", None), pair("stadt", "Köln, Süd", Some(60_000)), pair("语", "中文", None)]
}

const LINES: &str = "{\"key\":\"a\",\"value\":\"1\"}\n\
                     {\"key\":\"stadt\",\"value\":\"Köln, Süd\",\"ttl_ms\":60000}\n\
                     {\"key\":\"语\",\"value\":\"中文\"}\n";
const TABLE: &str = "key,value,ttl_ms\na,1,\nstadt,\"Köln, Süd\",60000\n语,中文,\n";
const RAW: &str = "YQ==\tMQ==\nc3RhZHQ=\tS8O2bG4sIFPDvGQ=\t60000\n6K+t\t5Lit5paH\n";

fn read_as(
    bytes: &[u8],
    format: Option<Format>,
    encoding: Option<&'static Encoding>,
) -> Result<Vec<Pair>, ParseError> {
    Pairs::open(std::io::Cursor::new(bytes.to_vec()), format, encoding)?.collect()
}

fn read(text: &str) -> Result<Vec<Pair>, ParseError> {
    read_as(text.as_bytes(), None, None)
}

fn wrong(text: &str) -> String {
    read(text).unwrap_err().to_string()
}

fn utf16(text: &str, mark: bool, bytes: impl Fn(u16) -> [u8; 2]) -> Vec<u8> {
    let mark = mark.then_some('\u{feff}');
    let text: String = mark.into_iter().chain(text.chars()).collect();
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn every_encoding_and_every_line_end_gives_the_same_pairs() {
    for (text, format) in [(LINES, None), (TABLE, None), (RAW, Some(Format::Raw))] {
        for end in ["\n", "\r\n", "\r", "\n\n", "\r\n\r\n"] {
            let text = text.replace('\n', end);
            let marked = format!("\u{feff}{text}");
            for bytes in [
                text.clone().into_bytes(),
                text.trim_end().into(),
                marked.into_bytes(),
                utf16(&text, true, u16::to_le_bytes),
                utf16(&text, true, u16::to_be_bytes),
                utf16(&text, false, u16::to_le_bytes),
                utf16(&text, false, u16::to_be_bytes),
            ] {
                assert_eq!(read_as(&bytes, format, None), Ok(pairs()), "{end:?} {bytes:?}");
            }
            let (bytes, ..) = GB18030.encode(&text);
            assert_eq!(read_as(&bytes, format, Some(GB18030)), Ok(pairs()));
        }
    }
}

#[test]
fn objects_may_stand_in_a_list_or_over_several_lines() {
    let lines: Vec<&str> = LINES.lines().collect();
    let list = format!("[\n  {}\n]\n", lines.join(",\n  "));
    assert_eq!(read(&list), Ok(pairs()));
    assert_eq!(read(&list.replace('\n', "")), Ok(pairs()));
    assert_eq!(read(&lines.join(",\n")), Ok(pairs()), "a list that someone cut into lines");
    assert_eq!(read(&LINES.replace(",\"", ",\n  \"").replace('{', "{\n  ")), Ok(pairs()));
    assert_eq!(
        read(&LINES.replace("\"key\"", "\"Key\"").replace("ttl_ms", " TTL_MS ")),
        Ok(pairs())
    );
    assert_eq!(read("[]"), Ok(vec![]));
    assert_eq!(read(" \n\n"), Ok(vec![]));
}

#[test]
fn numbers_are_stored_as_they_are_written_or_not_at_all() {
    let text = r#"{"key":1,"value":12345678901234567890,"ttl_ms":"-1"} {"key":"b","value":true}"#;
    let expected = vec![pair("1", "12345678901234567890", None), pair("b", "true", None)];
    assert_eq!(read(text), Ok(expected));
    let rounded = wrong(r#"{"key":"a","value":1.10}"#);
    assert_eq!(rounded, "1: the line has `value` 1.1: write it in quotes");
}

#[test]
fn tables_have_any_usual_separator_and_order_and_a_title() {
    for separator in [";", "\t", "|"] {
        let table = TABLE.replace("\"Köln, Süd\"", "Köln# Süd").replace(',', separator);
        assert_eq!(read(&table.replace('#', ",")), Ok(pairs()));
    }
    let quoted = "\"Key\";\"Value\";\"TTL_ms\"\r\n\"a\";\"1\";\"\"\r\n";
    assert_eq!(read(quoted), Ok(vec![pair("a", "1", None)]));
    assert_eq!(read("value, key\n1, a\n \"say \"\"hi\"\"\" , b\n"), {
        Ok(vec![pair("a", "1", None), pair("b", "say \"hi\"", None)])
    });
    assert_eq!(read(&format!("sep=,\n{TABLE}")), Ok(pairs()));
    assert_eq!(read(&format!("{TABLE},,\n\n{TABLE}")), Ok([pairs(), pairs()].concat()));
    let titled = format!("Sessions, exported by Ann,\n\n{TABLE}");
    let mut titled = Pairs::open(std::io::Cursor::new(titled), None, None).unwrap();
    assert_eq!(titled.by_ref().collect::<Result<Vec<_>, _>>(), Ok(pairs()));
    let skipped = titled.skipped().unwrap();
    assert_eq!(skipped, "taken for a title above the names: `Sessions, exported by Ann,`");
    let foreign = "id;Key;Value;TTL (ms);remarks\n7;a;1;6E+04;mine\n8;b;2;60000.0;\n";
    let mut foreign = Pairs::open(std::io::Cursor::new(foreign), None, None).unwrap();
    let expected = vec![pair("a", "1", Some(60_000)), pair("b", "2", Some(60_000))];
    assert_eq!(foreign.by_ref().collect::<Result<Vec<_>, _>>(), Ok(expected));
    assert_eq!(foreign.skipped().unwrap(), "left out the columns `id`, `remarks`");
    let lines = "key,value\na,\"one\ntwo\"\nb,\n";
    assert_eq!(read(lines), Ok(vec![pair("a", "one\ntwo", None), pair("b", "", None)]));
}

#[test]
fn a_pair_reads_back_from_every_format() {
    let pairs = vec![
        pair("hello", "wörld\n\";,\t", None),
        pair(" ", "", Some(60_000)),
        Pair { key: vec![0xff, 0], value: vec![0xfe], ttl_ms: Some(1) },
        Pair { key: b"plain".into(), value: vec![0xfe], ttl_ms: None },
    ];
    for format in [Format::Jsonl, Format::Csv, Format::Raw] {
        let lines = pairs.iter().map(|pair| pair.line(format) + "\n").collect::<String>();
        let head = if format == Format::Csv { NAMES.join(",") + "\n" } else { String::new() };
        assert_eq!(read_as((head + &lines).as_bytes(), Some(format), None), Ok(pairs.clone()));
    }
}

#[test]
fn what_can_t_be_read_is_named_with_its_line() {
    assert_eq!(wrong("{\"value\":\"v\"}"), "1: the line has no `key`");
    let both = r#"{"key":"k","key_base64":"aw==","value":"v"}"#;
    assert_eq!(wrong(both), "1: the line has both `key` and `key_base64`");
    assert!(wrong(r#"{"key":"k","value":"v","ttl":1}"#).contains("unknown field `ttl`"));
    assert!(wrong("key,value,ttl\na,1,10").starts_with("1: the line has an unknown field `ttl`"));
    assert_eq!(wrong("{\"key\":\n\"a\" 1}"), "2: the line is not valid JSON: expected `,` or `}`");
    assert!(
        wrong("[{\"key\":\"a\",\"value\":\"1\"},\n").contains("begins a list that does not end")
    );
    assert!(
        wrong("{\"key\":\"a\",\"value\":\"1\"}\nb,2").starts_with("2: the line has `b,2` where")
    );
    assert_eq!(wrong("// mine\n[{}]"), "1: the line `// mine` stands above what looks like JSON");
    assert!(wrong("a,1\nb,2\n").contains("no line names columns `key` and `value`"));
    assert!(wrong("key,value\na,1,2\n").starts_with("2: the line has 3 cells where 2 columns"));
    assert!(wrong("key,value\na\n").starts_with("2: the line has 1 cells where 2 columns"));
    assert!(wrong("key,value\n\"a,1\n").starts_with("2: the line opens a quote"));
    assert!(wrong("key,value,ttl_ms\na,1,0.5").contains("has `ttl_ms` 0.5"));
    let raw = read_as(b"aw==", Some(Format::Raw), None).unwrap_err();
    assert!(raw.why.starts_with("is not key, value and time to live"));
}

#[test]
fn a_code_page_is_asked_for_and_not_guessed() {
    let (bytes, ..) = WINDOWS_1252.encode("key,value\na,1\nstadt,Köln\n");
    let refused = read_as(&bytes, None, None).unwrap_err();
    assert_eq!(refused.to_string(), "3: the line has a byte 0xf6, which is not valid in UTF-8");
    assert!(refused.help.unwrap().contains("--encoding windows-1252"));
    assert_eq!(read_as(&bytes, None, Some(WINDOWS_1252)).unwrap()[1], pair("stadt", "Köln", None));
    assert!(read_as(&bytes, None, Some(UTF_8)).is_err());
}

#[test]
fn files_of_other_programs_are_recognised() {
    for (bytes, what) in [
        (&b"PK\x03\x04rest"[..], "workbook"),
        (b"\x1f\x8b\x08", "compressed"),
        (b"REDIS0011", "Redis"),
        (b"*3\r\n$3\r\nSET\r\n", "protocol"),
    ] {
        let refused = read_as(bytes, None, None).unwrap_err();
        assert!(refused.why.contains(what) && refused.help.is_some(), "{refused}");
    }
}
