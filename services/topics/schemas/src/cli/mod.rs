//! `underpin schema`.

mod records;

use crate::formats::Format;
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::table::Table;
use kit::cli::{Command, Remote, escape};
use serde_json::{Value, json};
use std::io::Read;
use std::path::{Path, PathBuf};

pub const SCHEMA: Command = Command { grammar: Schema::command, connects: true, run };

/// The largest schema or record file.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Register and compare schemas, and convert records
#[derive(Debug, Parser)]
#[command(name = "schema")]
struct Schema {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List the subjects
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print a version of a subject
    Show {
        /// The subject
        subject: String,
        /// A number, or latest
        #[arg(default_value = "latest")]
        version: String,
        /// Print JSON, which includes the id and the references
        #[arg(long)]
        json: bool,
    },
    /// Add a schema to a subject, and print its id
    Register(Submission),
    /// Test whether a subject would accept a schema
    Check(Submission),
    /// Show how two versions differ, and whether each can read the other's data
    Diff {
        /// The subject
        subject: String,
        /// The older version [default: the one before TO]
        from: Option<String>,
        /// The newer version [default: the latest]
        to: Option<String>,
    },
    /// Delete a version, or all versions of a subject
    Delete {
        /// The subject
        subject: String,
        /// A number, or latest [default: all versions]
        version: Option<String>,
        /// Erase what is already deleted; its records can no longer be decoded
        #[arg(long)]
        permanent: bool,
    },
    /// Show or set the compatibility level
    Compatibility {
        /// The new level
        #[arg(ignore_case = true, value_parser = [
            "none", "backward", "forward", "full",
            "backward_transitive", "forward_transitive", "full_transitive",
        ])]
        level: Option<String>,
        /// A subject [default: the whole registry]
        #[arg(long)]
        subject: Option<String>,
    },
    /// Show or set the mode
    Mode {
        /// The new mode
        #[arg(ignore_case = true, value_parser = ["readwrite", "readonly", "import"])]
        mode: Option<String>,
        /// A subject [default: the whole registry]
        #[arg(long)]
        subject: Option<String>,
        /// Enter import mode although there are schemas
        #[arg(long)]
        force: bool,
    },
    /// Convert a JSON record to bytes on standard output
    Encode(records::Conversion),
    /// Convert a record's bytes to JSON
    Decode(records::Conversion),
}

#[derive(Debug, Args)]
struct Submission {
    /// The subject, such as orders-value
    subject: String,
    /// The schema's file, or - for standard input
    file: PathBuf,
    /// The schema's language [default: by the file's ending: .avsc, .proto or .json]
    #[arg(long = "type", value_name = "TYPE")]
    format: Option<Format>,
    /// A registered schema that this one refers to by NAME; the default version is the latest
    #[arg(long = "reference", value_name = "NAME=SUBJECT[@VERSION]", value_parser = reference)]
    references: Vec<Value>,
}

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let call =
        |method, target: &str, body: Option<&Value>| remote.http(method, target, body)?.json();
    match Schema::from_arg_matches(matches).map_err(|error| usage(error.to_string()))?.verb {
        Verb::List { json } => {
            let list = call("GET", "/v1/schemas", None)?;
            report::put(&if json { list.to_string() } else { list_text(&list) })
        }
        Verb::Show { subject, version, json } => {
            let found = call("GET", &path(&subject, Some(&version)), None)?;
            report::put(&if json { found.to_string() } else { text(&found["schema"]) })
        }
        Verb::Register(submission) => {
            let target = path(&submission.subject, None) + "/versions";
            report::put(&text(&call("POST", &target, Some(&submission.body()?))?["id"]))
        }
        Verb::Check(submission) => {
            let target =
                format!("/compatibility{}/versions?verbose=true", path(&submission.subject, None));
            let answer = call("POST", &target, Some(&submission.body()?))?;
            if answer["is_compatible"] == true {
                return report::put("compatible");
            }
            let failed = Failed::new(Exit::No, "the schema is incompatible");
            Err(items(&answer["messages"])
                .fold(failed, |failed, why| failed.line("why", text(why))))
        }
        Verb::Diff { subject, from, to } => {
            let pair =
                |(key, value): (&str, Option<String>)| Some(format!("{key}={}", escape(&value?)));
            let query: Vec<_> = [("from", from), ("to", to)].into_iter().filter_map(pair).collect();
            let target = format!("/v1/schemas/{}/diff?{}", escape(&subject), query.join("&"));
            report::put(&diff_text(&call("GET", &target, None)?))
        }
        Verb::Delete { subject, version, permanent } => {
            let target = format!("{}?permanent={permanent}", path(&subject, version.as_deref()));
            report::put(&format!("deleted {}", call("DELETE", &target, None)?))
        }
        Verb::Compatibility { level, subject } => {
            setting(remote, "config", subject, level.map(|it| json!({"compatibility": it})), false)
        }
        Verb::Mode { mode, subject, force } => {
            setting(remote, "mode", subject, mode.map(|it| json!({"mode": it})), force)
        }
        Verb::Encode(conversion) => conversion.encode(remote),
        Verb::Decode(conversion) => conversion.decode(remote),
    }
}

impl Submission {
    fn body(&self) -> Result<Value, Failed> {
        let (format, text) = (format_of(&self.file, self.format)?, read_text(&self.file)?);
        Ok(json!({"schema": text, "schemaType": format, "references": self.references}))
    }
}

fn setting(
    remote: &dyn Remote,
    route: &str,
    subject: Option<String>,
    body: Option<Value>,
    force: bool,
) -> Result<(), Failed> {
    let subject = subject.map(|name| format!("/{}", escape(&name))).unwrap_or_default();
    let target = format!("/{route}{subject}?defaultToGlobal=true&force={force}");
    let answer =
        remote.http(if body.is_some() { "PUT" } else { "GET" }, &target, body.as_ref())?.json()?;
    report::put(&answer.as_object().into_iter().flatten().map(|it| text(it.1)).collect::<String>())
}

fn reference(text: &str) -> Result<Value, String> {
    let (name, target) =
        text.split_once('=').ok_or("expected NAME=SUBJECT or NAME=SUBJECT@VERSION")?;
    let numbered =
        target.rsplit_once('@').and_then(|(subject, it)| Some((subject, it.parse().ok()?)));
    let (subject, version): (&str, i32) = numbered.unwrap_or((target, -1));
    Ok(json!({"name": name, "subject": subject, "version": version}))
}

fn list_text(list: &Value) -> String {
    let mut table = Table::new(["SUBJECT", "VERSIONS", "LATEST", "ID"]);
    for subject in items(list).filter(|subject| subject["deleted"] == false) {
        table.row(["subject", "versions", "latest", "id"].map(|key| text(&subject[key])));
    }
    table.text().trim_end().to_owned()
}

fn diff_text(diff: &Value) -> String {
    let (from, to) = (&diff["from"], &diff["to"]);
    let mut lines = vec![format!("--- version {from}"), format!("+++ version {to}")];
    lines.extend(items(&diff["lines"]).map(text));
    for (key, reader, writer) in [("backward", to, from), ("forward", from, to)] {
        let verb = if items(&diff[key]).next().is_none() { "can" } else { "cannot" };
        lines.push(format!("{key}: version {reader} {verb} read data of version {writer}"));
        lines.extend(items(&diff[key]).map(|why| format!("  {}", text(why))));
    }
    lines.join("\n")
}

fn path(subject: &str, version: Option<&str>) -> String {
    let version = version.map(|version| format!("/versions/{}", escape(version)));
    format!("/subjects/{}{}", escape(subject), version.unwrap_or_default())
}

fn format_of(file: &Path, given: Option<Format>) -> Result<Format, Failed> {
    let ending = file.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    match (given, ending.as_str()) {
        (Some(format), _) => Ok(format),
        (_, "avsc") => Ok(Format::Avro),
        (_, "proto") => Ok(Format::Protobuf),
        (_, "json") => Ok(Format::Json),
        (_, "thrift") => Err(usage("the registry does not store Thrift schemas".into())
            .help("`underpin schema encode --schema FILE` and `decode` use the file itself")),
        _ => Err(usage(format!("{} does not end in .avsc, .proto or .json", file.display()))
            .help("add --type avro, --type protobuf or --type json")),
    }
}

fn read(file: &Path) -> Result<Vec<u8>, Failed> {
    let mut bytes = Vec::new();
    let mut fill = |input: &mut dyn Read| input.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes);
    let size = match file == "-" {
        true => fill(&mut std::io::stdin()),
        false => std::fs::File::open(file).and_then(|mut file| fill(&mut file)),
    };
    if size.map_err(|error| Failed::file("read", file, &error))? as u64 > FILE_BYTES_MAX {
        return Err(usage(format!("{} has more than {FILE_BYTES_MAX} bytes", file.display())));
    }
    Ok(bytes)
}

fn read_text(file: &Path) -> Result<String, Failed> {
    let text = String::from_utf8(read(file)?).ok().filter(|text| !text.contains('\0'));
    let text =
        text.ok_or_else(|| usage(format!("{} is not UTF-8; save it as that", file.display())))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn usage(what: String) -> Failed {
    Failed::new(Exit::Usage, what)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// A value for a terminal, without escape sequences.
fn text(value: &Value) -> String {
    let is_unsafe = |next: char| next.is_control() && !matches!(next, '\n' | '\t');
    value.as_str().map_or_else(|| value.to_string(), |it| it.trim_end().replace(is_unsafe, ""))
}
