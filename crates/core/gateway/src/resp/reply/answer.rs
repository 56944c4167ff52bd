//! Encodes the answer to a command on keys, in both versions of the protocol.

use super::errors::CommandError;
use state::kv::Answer;
use state::redis::errors::refusal;
use wire::resp::Out;

/// Writes the answer to a command.
pub fn write(answer: &Answer, out: &mut Out) {
    let all = |items: &[Answer], out: &mut Out| items.iter().for_each(|item| write(item, out));
    match answer {
        Answer::Done => out.simple("OK"),
        Answer::Nil => out.null(),
        Answer::NilList => out.null_array(),
        Answer::Integer(number) => out.integer(*number),
        Answer::Bytes(bytes) => out.bulk(bytes),
        Answer::Text(word) => out.bulk(word.as_bytes()),
        Answer::Status(text) => out.status(text),
        Answer::Error(text) => out.error(text),
        Answer::Boolean(truth) => out.boolean(*truth),
        Answer::Double(number) => out.double_text(&state::redis::number::text(number.get())),
        Answer::Decimal(text) => out.double_text(text),
        Answer::Verbatim(text) => out.verbatim(text),
        Answer::BigNumber(digits) => out.big_number(digits),
        Answer::List(items) => {
            out.array(items.len());
            all(items, out);
        }
        Answer::Map(items) => {
            out.map(items.len() / 2);
            all(items, out);
        }
        Answer::Set(items) => {
            out.set(items.len());
            all(items, out);
        }
        Answer::PairsOrMap(items) if out.three() => {
            out.map(items.len() / 2);
            all(items, out);
        }
        Answer::Pairs(items) if !out.three() => {
            out.array(items.len());
            all(items, out);
        }
        Answer::Pairs(items) | Answer::PairsOrMap(items) => {
            out.array(items.len() / 2);
            for pair in items.chunks(2) {
                out.array(2);
                all(pair, out);
            }
        }
        // A command's own answer has been made readable by its shape.
        Answer::Conflict(version) => {
            out.error(format!("CONFLICT the key's version is {version}").as_bytes());
        }
        Answer::Refused(refused) => out.error(refusal("", refused).as_bytes()),
    }
}

/// Writes a simple string such as `OK`, or the error.
pub fn write_status(out: &mut Out, result: Result<&'static str, CommandError>) {
    match result {
        Ok(text) => out.simple(text),
        Err(wrong) => out.error(wrong.as_bytes()),
    }
}
