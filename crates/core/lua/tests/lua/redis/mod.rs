//! Scripts and functions with what redis-server 7.0.15 answered to them, which our engine must
//! answer too, byte for byte.
//!
//! Each story in `tests/redis` is a script, `---` and the answer. Arguments stand in a comment of
//! the script: `-- keys: a b` and `-- argv: 1 2`. A story that starts with `#!lua name=` is a
//! library; its comments `-- call: name a b | 1 2` call its functions, one answer each. The answers
//! are Redis' own: with a server of its own at hand, which must be empty and is emptied,
//!
//! ```sh
//! REDIS=127.0.0.1:7777 cargo test -p underpin-lua --test lua redis:: -- --test-threads=1
//! ```
//!
//! writes them again before it compares.

#![allow(clippy::disallowed_methods)] // Tests read their tables and stories from files.

mod store;
mod wire;

use base::Bytes;
use std::path::PathBuf;
use store::Store;
use underpin_lua::{Engine, Limits, Value};

/// A script or library with the answers to it.
struct Story {
    /// Lines before the script that explain it.
    comment: String,
    source: String,
    answers: String,
}

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/redis")
}

fn stories(name: &str) -> Vec<Story> {
    let text = std::fs::read_to_string(folder().join(name)).expect("the stories are there");
    let mut stories = Vec::new();
    let mut lines = text.lines().peekable();
    while lines.peek().is_some() {
        let mut comment = String::new();
        while let Some(line) = lines.next_if(|line| line.is_empty() || line.starts_with("# ")) {
            comment += line;
            comment += "\n";
        }
        let source: Vec<&str> = lines.by_ref().take_while(|line| *line != "---").collect();
        let answers: Vec<&str> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
        if !source.is_empty() {
            stories.push(Story { comment, source: source.join("\n"), answers: answers.join("\n") });
        }
    }
    stories
}

/// The words after `-- {name}:` in the script.
fn words(source: &str, name: &str) -> Vec<Bytes> {
    let start = format!("-- {name}:");
    let line = source.lines().find_map(|line| line.strip_prefix(&start)).unwrap_or_default();
    split(line)
}

fn split(line: &str) -> Vec<Bytes> {
    line.split_whitespace().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

/// The calls that a library's comments ask for: name, keys, arguments.
fn calls(source: &str) -> Vec<(Bytes, Vec<Bytes>, Vec<Bytes>)> {
    let lines = source.lines().filter_map(|line| line.strip_prefix("-- call:"));
    lines
        .map(|line| {
            let (keys, argv) = line.split_once('|').unwrap_or((line, ""));
            let mut keys = split(keys);
            (keys.remove(0), keys, split(argv))
        })
        .collect()
}

/// What our engine answers.
fn ours(engine: &mut Engine, source: &str) -> String {
    let text = Bytes::copy_from_slice(source.as_bytes());
    let mut store = Store::default();
    if !source.starts_with("#!lua name=") {
        let (keys, argv) = (words(source, "keys"), words(source, "argv"));
        let answer = engine.run(&text, &keys, &argv, false, &mut store);
        return show(&answer.expect("nothing aborts"));
    }
    let library = match engine.load_library(&text) {
        Ok(library) => library,
        Err(text) => return show(&Value::Error(text)),
    };
    let mut answers = vec![show(&Value::Bulk(library.name.clone()))];
    for (name, keys, argv) in calls(source) {
        let answer = engine.call_function(&library, &name, &keys, &argv, false, &mut store);
        answers.push(show(&answer.expect("nothing aborts")));
    }
    answers.join("\n")
}

/// What a real server answers.
fn theirs(server: &mut wire::Server, source: &str) -> String {
    let word = |word: &str| Bytes::copy_from_slice(word.as_bytes());
    server.ask(&[word("FLUSHALL")]);
    // There they last until the server stops.
    let settings = "cjson.encode_sparse_array(false, 2, 10) cjson.encode_max_depth(1000) \
                    cjson.encode_number_precision(14)";
    server.ask(&[word("EVAL"), word(settings), word("0")]);
    let text = word(source);
    let call = |command: &str, text: Bytes, keys: Vec<Bytes>, argv: Vec<Bytes>| {
        let count = word(&keys.len().to_string());
        [vec![word(command), text, count], keys, argv].concat()
    };
    if !source.starts_with("#!lua name=") {
        let words = call("EVAL", text, words(source, "keys"), words(source, "argv"));
        return show(&server.ask(&words));
    }
    server.ask(&[word("FUNCTION"), word("FLUSH")]);
    let mut answers = vec![show(&server.ask(&[word("FUNCTION"), word("LOAD"), text]))];
    if !answers[0].starts_with('-') {
        for (name, keys, argv) in calls(source) {
            answers.push(show(&server.ask(&call("FCALL", name, keys, argv))));
        }
    }
    answers.join("\n")
}

/// A value on one line.
fn show(value: &Value) -> String {
    let quoted = |text: &Bytes| format!("\"{}\"", text.escape_ascii());
    let list = |values: &[Value]| values.iter().map(show).collect::<Vec<_>>().join(", ");
    match value {
        Value::Nil => "nil".into(),
        Value::Integer(number) => number.to_string(),
        Value::Bulk(text) => quoted(text),
        Value::Status(text) => format!("+{}", text.escape_ascii()),
        Value::Error(text) => format!("-{}", String::from_utf8_lossy(text)),
        Value::List(values) => format!("[{}]", list(values)),
        Value::Set(values) => format!("set [{}]", list(values)),
        Value::Map(pairs) => {
            let pair = |(key, value): &(Value, Value)| format!("{}: {}", show(key), show(value));
            format!("{{{}}}", pairs.iter().map(pair).collect::<Vec<_>>().join(", "))
        }
        Value::Double(number) => format!("double {number:?}"),
        Value::Boolean(value) => value.to_string(),
        Value::BigNumber(digits) => format!("number {}", digits.escape_ascii()),
        Value::Verbatim { format, text } => format!("{} {}", format.escape_ascii(), quoted(text)),
    }
}

/// Writes the answers of the server at this address into the stories.
fn record(name: &str, address: &str) {
    let mut server = wire::Server::connect(address);
    let mut text = String::new();
    for Story { comment, source, .. } in stories(name) {
        let answers = theirs(&mut server, &source);
        text += &format!("{comment}{source}\n---\n{answers}\n\n");
    }
    std::fs::write(folder().join(name), text.trim_end().to_string() + "\n").expect("written");
}

fn compare(name: &str) {
    if let Ok(address) = std::env::var("REDIS") {
        record(name, &address);
    }
    let mut engine = Engine::new(Limits::default());
    let mut wrong = Vec::new();
    let stories = stories(name);
    for story in &stories {
        let seen = ours(&mut engine, &story.source);
        if seen != story.answers {
            let Story { source, answers, .. } = story;
            wrong.push(format!("{source}\n--- redis\n{answers}\n--- seen\n{seen}\n"));
        }
    }
    assert!(wrong.is_empty(), "{} of {}:\n{}", wrong.len(), stories.len(), wrong.join("\n"));
}

#[test]
fn scripts_answer_what_redis_answers() {
    compare("scripts.txt");
}

#[test]
fn libraries_answer_what_redis_answers() {
    compare("libraries.txt");
}

#[test]
fn functions_answer_what_redis_answers() {
    compare("functions.txt");
}
