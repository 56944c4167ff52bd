//! `underpin schema encode` and `decode`. The conversion runs in the command, not in the cluster.

use super::{items, path, read, read_text, usage};
use crate::converter::{Converter, Encoding};
use crate::formats::{Import, Schema, exact, split_frame};
use crate::registry::IMPORTS_MAX;
use kit::cli::Remote;
use kit::cli::report::{self, Failed};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub struct Conversion {
    /// The file with one record, or - for standard input
    #[arg(default_value = "-")]
    input: PathBuf,
    /// A schema's file. The record then has no header, and no cluster is needed
    #[arg(long, value_name = "FILE", group = "source")]
    schema: Option<PathBuf>,
    /// A registered schema. The record then begins with this id, as in Confluent's clients
    #[arg(long, group = "source")]
    id: Option<u32>,
    /// Like --id, with the latest version of this subject
    #[arg(long, group = "source")]
    subject: Option<String>,
    /// The record has no header although its schema is a registered one
    #[arg(long, requires = "source")]
    raw: bool,
    /// The encoding [default: by the ending of the schema's file: .avsc, .proto, .thrift or .json]
    #[arg(long = "type", value_name = "TYPE", requires = "schema")]
    encoding: Option<Encoding>,
    /// A file that the schema's file refers to; name each after those that it needs itself
    #[arg(long = "import", value_name = "[NAME=]FILE", requires = "schema")]
    imports: Vec<String>,
    /// The Protobuf message or Thrift struct [default: the first, or the one that the header names]
    #[arg(long)]
    message: Option<String>,
}

impl Conversion {
    pub fn encode(&self, remote: &dyn Remote) -> Result<(), Failed> {
        let message = self.message.as_deref();
        let bytes = match &self.schema {
            Some(file) => self.converter(file)?.encode(&self.record()?, message),
            None => {
                let (schema, id) = self.registered(remote)?.ok_or_else(|| {
                    usage("no schema is given".into()).help("add --schema, --id or --subject")
                })?;
                schema.encode(&self.record()?, message, id)
            }
        };
        let bytes = bytes.map_err(misfit)?;
        let mut out = std::io::stdout();
        out.write_all(&bytes).and_then(|()| out.flush()).map_err(|error| Failed::stdout(&error))
    }

    pub fn decode(&self, remote: &dyn Remote) -> Result<(), Failed> {
        let converter = self.schema.as_deref().map(|file| self.converter(file)).transpose()?;
        let (registered, bytes) = (self.registered(remote)?, read(&self.input)?);
        let record = match (converter, registered) {
            (Some(converter), _) => converter.decode(&bytes, self.message.as_deref()),
            (_, Some((schema, None))) => schema.decode(&bytes, self.message.as_deref()),
            _ => {
                let (id, rest) = split_frame(&bytes).map_err(|why| {
                    usage(format!("the record has no header: {why}"))
                        .help("add --schema FILE, or --id ID --raw")
                })?;
                if let Some(wanted) = self.id.filter(|wanted| *wanted != id) {
                    return Err(usage(format!("the record has schema {id}, not {wanted}")));
                }
                fetch(remote, &format!("/schemas/ids/{id}"))?.0.decode_framed(rest)
            }
        };
        report::put(&record.map_err(misfit)?.to_string())
    }

    fn record(&self) -> Result<Value, Failed> {
        let record = exact::parse(read_text(&self.input)?.as_bytes());
        record.map_err(|why| usage(format!("the input is not one JSON value: {why}")))
    }

    fn converter(&self, file: &Path) -> Result<Converter, Failed> {
        let import = |flag: &String| {
            let (name, file) = flag.split_once('=').unwrap_or((flag, flag));
            Ok(Import { name: name.to_owned(), text: read_text(file.as_ref())? })
        };
        let imports: Vec<_> = self.imports.iter().map(import).collect::<Result<_, Failed>>()?;
        let encoding = self.encoding.map_or_else(|| encoding_of(file), Ok)?;
        let converter = Converter::new(encoding, &read_text(file)?, &imports);
        converter.map_err(|why| usage(format!("{}: {why}", file.display())))
    }

    /// The registered schema that the flags name, and the id for the header if there is one.
    fn registered(&self, remote: &dyn Remote) -> Result<Option<(Schema, Option<u32>)>, Failed> {
        let by_id = self.id.map(|id| format!("/schemas/ids/{id}"));
        let target = by_id.or(self.subject.as_ref().map(|subject| path(subject, Some("latest"))));
        let found = target.map(|target| fetch(remote, &target)).transpose()?;
        Ok(found.map(|(schema, id)| (schema, id.filter(|_| !self.raw))))
    }
}

fn encoding_of(file: &Path) -> Result<Encoding, Failed> {
    match file.extension().unwrap_or_default().to_string_lossy().to_lowercase().as_str() {
        "avsc" => Ok(Encoding::Avro),
        "proto" => Ok(Encoding::Protobuf),
        "thrift" => Ok(Encoding::Thrift),
        "json" => Ok(Encoding::Json),
        _ => {
            let what =
                format!("{} does not end in .avsc, .proto, .thrift or .json", file.display());
            Err(usage(what).help("add --type avro, protobuf, thrift, thrift-compact or json"))
        }
    }
}

fn fetch(remote: &dyn Remote, target: &str) -> Result<(Schema, Option<u32>), Failed> {
    let (found, mut imports) = (remote.http("GET", target, None)?.json()?, Vec::new());
    fetch_imports(remote, &found, &mut BTreeSet::new(), &mut imports)?;
    let format = serde_json::from_value(found["schemaType"].clone()).unwrap_or_default();
    let (text, size) = (string(&found["schema"]), &mut Default::default());
    let schema = Schema::parse_within(format, &text, &imports, size).map_err(usage)?;
    Ok((schema, found["id"].as_u64().and_then(|id| id.try_into().ok())))
}

fn fetch_imports(
    remote: &dyn Remote,
    schema: &Value,
    seen: &mut BTreeSet<String>,
    imports: &mut Vec<Import>,
) -> Result<(), Failed> {
    for reference in items(&schema["references"]) {
        let name = string(&reference["name"]);
        if seen.len() < IMPORTS_MAX && seen.insert(name.clone()) {
            let target =
                path(&string(&reference["subject"]), Some(&reference["version"].to_string()));
            let found = remote.http("GET", &format!("{target}?deleted=true"), None)?.json()?;
            fetch_imports(remote, &found, seen, imports)?;
            imports.push(Import { name, text: string(&found["schema"]) });
        }
    }
    Ok(())
}

fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn misfit(why: String) -> Failed {
    usage(format!("the record does not fit its schema: {why}"))
}
