//! `underpin config get`, `set` and `reset`: the settings of a running cluster.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use crate::status::{list, word};
use crate::table::Table;
use cmdline::remote::Remote;
use kit::cli::spelling::nearest;
use kit::cluster_settings::PATH;
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub struct Get {
    /// A setting such as sql.query_memory, or a section such as sql [default: the cluster's settings]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Also show the settings of each node, which need a restart
    #[arg(long)]
    all: bool,
    /// Print JSON, with each setting's meaning
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Set {
    /// The setting, such as sql.binlog_retention_hours
    name: String,
    /// Its value; separate the items of a list by commas
    #[arg(allow_negative_numbers = true)]
    value: String,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Reset {
    /// The settings
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

pub fn get(args: &Get) -> Done {
    let mut answer = ask(&Remote::new(Some(args.connect.clone())), "GET", None)?;
    let chosen = match &args.names[..] {
        [] => Vec::from_iter(
            list(&answer["settings"]).iter().filter(|it| args.all || it["live"] == true),
        ),
        names => named(&answer, names)?,
    };
    if args.json {
        answer["settings"] = chosen.into_iter().cloned().collect();
        return put(&answer.to_string());
    }
    put(&table(&chosen))?;
    if answer["current"] == false {
        say(
            "warning: the cluster's store is out of reach; these are the values that were last read",
        );
    }
    if !list(&answer["silent"]).is_empty() {
        say(&format!("warning: {} did not answer", nodes(&answer["silent"])));
    }
    Ok(())
}

pub fn set(args: &Set) -> Done {
    change(&args.connect, std::slice::from_ref(&args.name), &args.value.as_str().into())
}

pub fn reset(args: &Reset) -> Done {
    change(&args.connect, &args.names, &Value::Null)
}

/// Sends a request to the route of the settings.
pub fn ask(
    remote: &dyn kit::cli::Remote,
    method: &str,
    body: Option<&Value>,
) -> Result<Value, Failed> {
    let response = remote.http(method, PATH, body)?;
    if response.status == 404 {
        let failed = Failed::new(Exit::Conflict, "the node's release stores no settings");
        return Err(failed.help("upgrade all nodes, and run `underpin upgrade finalize`"));
    }
    response.json()
}

/// Makes the change, and shows what the nodes have afterwards.
fn change(connect: &Connect, names: &[String], value: &Value) -> Done {
    let remote = Remote::new(Some(connect.clone()));
    let values = Value::from_iter(names.iter().map(|name| (name.as_str(), value.clone())));
    let unconfirmed = &ask(&remote, "POST", Some(&values))?["unconfirmed"];
    if !list(unconfirmed).is_empty() {
        let nodes = nodes(unconfirmed);
        say(&format!("note: the change is stored, and reaches {nodes} when the cluster does"));
    }
    put(&table(&named(&ask(&remote, "GET", None)?, names)?))
}

/// The settings with these names, or in these sections.
fn named<'a>(answer: &'a Value, names: &[String]) -> Result<Vec<&'a Value>, Failed> {
    let all = list(&answer["settings"]);
    let full_name = |setting: &'a Value| setting["name"].as_str().unwrap_or_default();
    let mut found = Vec::new();
    for name in names {
        let is_named = |it: &&'a Value| {
            full_name(it) == name || full_name(it).split('.').next() == Some(name.as_str())
        };
        let before = found.len();
        found.extend(all.iter().filter(is_named));
        if found.len() == before {
            let help = match nearest(name, all.iter().map(full_name)) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => "`underpin config get --all` lists all".to_owned(),
            };
            return Err(
                Failed::new(Exit::Usage, format!("there is no setting `{name}`")).help(help)
            );
        }
    }
    Ok(found)
}

/// A row for each setting, or one for each group of nodes that agree on it.
fn table(settings: &[&Value]) -> String {
    let mut table = Table::new(["NAME", "VALUE", "FROM"]);
    for setting in settings {
        let groups = list(&setting["values"]);
        for group in groups {
            let mut origin = word(&group["origin"]);
            if groups.len() > 1 {
                origin += &format!(" on {}", nodes(&group["nodes"]));
            }
            if let Some(why) = group["ignored"].as_str() {
                origin += &format!(" ({why})");
            } else if group["origin"] == "flag" && !setting["stored"].is_null() {
                origin += &format!(" (the cluster has {})", setting["stored"]);
            }
            let value = match &group["value"] {
                Value::Null => "not set".to_owned(),
                value => value.to_string(),
            };
            table.row([word(&setting["name"]), value, origin]);
        }
    }
    table.text().trim_end().to_owned()
}

fn nodes(numbers: &Value) -> String {
    Vec::from_iter(list(numbers).iter().map(|node| format!("n{node}"))).join(", ")
}
