//! `underpin recover`: the worst day, when most copies of some shards are lost for good.

use crate::cli::Done;
use crate::connect::Connect;
use crate::format::draw_incarnation;
use crate::id::utc;
use crate::report::{Exit, Failed, put, say};
use crate::status::{ask, list};
use crate::table::Table;
use client::{Client, Command, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Recover shards that have permanently lost a majority of their replicas
///
/// Without --yes, it only reports which shards are affected and which writes may be lost. Shards
/// that still have a majority of their replicas are left alone.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The nodes whose disks are permanently lost, such as 2,3
    #[arg(long, value_name = "NODES", value_delimiter = ',', value_parser = crate::shard::number)]
    lost: Vec<u64>,
    /// Perform the recovery. The lost disks can never rejoin, and data that only they had is gone
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    connect: Connect,
}

/// How long all of it may take.
const PATIENCE: Duration = Duration::from_secs(120);
/// How long all live nodes may take to say what they have.
const ANSWERS: Duration = Duration::from_secs(5);
/// Between two looks.
const PAUSE: Duration = Duration::from_millis(300);

/// A shard that can elect no leader.
struct Stranded {
    shard: u64,
    /// What it holds, for people.
    what: String,
    /// Voters that are left, and of how many.
    left: (i64, i64),
    /// The copy that has most, if one is left.
    best: Option<Best>,
}

struct Best {
    node: i64,
    /// Milliseconds since 1970; 0 for a copy that has nothing yet.
    until: u64,
    /// As the nodes call it.
    name: String,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let mut client = args.connect.client(0)?;
    let lost: BTreeSet<u64> = args.lost.iter().copied().collect();
    let silent = check(&mut client, &lost)?;
    let (stranded, _) = look(&mut client)?;
    if !args.yes {
        return tell(&stranded, &silent, &args.connect);
    }
    if let Some(more) = silent.difference(&lost).next() {
        let what = format!("n{more} does not respond, and was not declared lost");
        let all = words(&silent, ",", "");
        return Err(Failed::new(Exit::Conflict, what).help(format!(
            "start it, because its replicas may have newer data; or, if its disk is lost as well: \
             --lost {all}"
        )));
    }
    if stranded.is_empty() {
        let what = "every shard still has a majority of its replicas; nothing was changed";
        return Err(Failed::new(Exit::Conflict, what).help(REPLACE));
    }
    go_on(&mut client, &lost)?;
    put("every shard has a leader again")?;
    match lost.is_empty() {
        true => Ok(()),
        false => put(&format!("\nNext:  {REPLACE}")),
    }
}

const REPLACE: &str =
    "`underpin node replace` on a lost machine with an empty disk, or `underpin node remove`";

/// The nodes that are silent, if none of them is said to be lost that lives.
fn check(client: &mut Client, lost: &BTreeSet<u64>) -> Result<BTreeSet<u64>, Failed> {
    let status = ask(client)?;
    let nodes = list(&status["nodes"]).iter();
    let nodes: BTreeMap<u64, bool> =
        nodes.filter_map(|node| Some((node["node"].as_u64()?, node["live"] == true))).collect();
    for node in lost {
        match nodes.get(node) {
            Some(false) => {}
            Some(true) => {
                let what = format!("n{node} is not lost: it is running; nothing was changed");
                return Err(Failed::new(Exit::Conflict, what));
            }
            None => {
                return Err(Failed::new(Exit::Usage, format!("the cluster has no n{node}"))
                    .help("`underpin node list` shows those that it has"));
            }
        }
    }
    Ok(nodes.into_iter().filter(|(_, live)| !live).map(|(node, _)| node).collect())
}

/// What is stranded, once all live nodes have said what they have; and who they are.
fn look(client: &mut Client) -> Result<(Vec<Stranded>, BTreeSet<i64>), Failed> {
    let since = Instant::now();
    loop {
        let status = ask(client)?;
        let command = Command::read(["UNDERPIN.RECOVER", "LIST"]);
        let answer = client.call(&command).map_err(Failed::call)?;
        let answered: BTreeSet<i64> =
            items(answer.get("nodes")).iter().filter_map(Value::integer).collect();
        let live = list(&status["nodes"]).iter().filter(|node| node["live"] == true);
        let mut missing = live.filter_map(|node| node["node"].as_i64());
        let Some(missing) = missing.find(|node| !answered.contains(node)) else {
            return Ok((stranded(client, &answer, &answered)?, answered));
        };
        if since.elapsed() > ANSWERS {
            let what = format!("n{missing} is running, but does not list its replicas");
            return Err(Failed::new(Exit::Unavailable, what)
                .help("check with `underpin status --details` that it runs this version"));
        }
        std::thread::sleep(PAUSE);
    }
}

fn stranded(
    client: &mut Client,
    answer: &Value,
    live: &BTreeSet<i64>,
) -> Result<Vec<Stranded>, Failed> {
    let known = client.call(&Command::read(["UNDERPIN.SHARD", "LIST"])).map_err(Failed::call)?;
    let known = items(Some(&known));
    let number = |row: &Value, name| row.get(name).and_then(Value::integer).unwrap_or_default();
    let text =
        |row: &Value, name| row.get(name).and_then(Value::text).unwrap_or_default().to_owned();
    let what = |shard: i64, kind: &str| {
        let row = known.iter().find(|row| number(row, "shard") == shard);
        match (row, kind) {
            (Some(row), _) => format!("a part of {}", text(row, "bucket")),
            (None, "meta") => "the cluster's records".to_owned(),
            (None, "tree") => "the tree".to_owned(),
            (None, _) => "databases, locks, ids".to_owned(),
        }
    };
    let mut stranded: Vec<Stranded> = Vec::new();
    for row in items(answer.get("shards")) {
        let (shard, until) = (number(row, "shard"), number(row, "until") as u64);
        stranded.push(Stranded {
            shard: shard as u64,
            what: what(shard, &text(row, "kind")),
            left: (number(row, "left"), number(row, "of")),
            best: Some(Best { node: number(row, "node"), until, name: text(row, "copy") }),
        });
    }
    // Of some there may be no copy that could be asked for.
    for row in known {
        let shard = number(row, "shard");
        let on = items(row.get("nodes")).iter().filter_map(Value::integer);
        let on: Vec<i64> = on.chain([number(row, "leader")]).collect();
        let gone = on.iter().all(|node| !live.contains(node));
        if gone && !stranded.iter().any(|it| it.shard == shard as u64) {
            let left = (0, on.len() as i64 - 1);
            stranded.push(Stranded {
                shard: shard as u64,
                what: what(shard, ""),
                left,
                best: None,
            });
        }
    }
    Ok(stranded)
}

/// Says how it is, and changes nothing.
fn tell(stranded: &[Stranded], silent: &BTreeSet<u64>, connect: &Connect) -> Done {
    if stranded.is_empty() {
        put("every shard still has a majority of its replicas: there is nothing to recover")?;
        return match silent.is_empty() {
            true => Ok(()),
            false => put(&format!("\n{} silent. If a disk is lost:  {REPLACE}", are(silent))),
        };
    }
    let mut table = Table::new(["SHARD", "HOLDS", "LEFT", "BEST COPY", "HAS ALL UNTIL"]);
    for Stranded { shard, what, left, best } in stranded {
        let (node, until) = match best {
            Some(Best { node, until, .. }) if *until > 0 => (format!("n{node}"), utc(*until)),
            _ => ("none".to_owned(), "begins again, empty".to_owned()),
        };
        let left = format!("{} of {}", left.0, left.1);
        table.row([format!("s{shard}"), what.clone(), left, node, until]);
    }
    put(table.text().trim_end())?;
    put("\nThese shards have lost most of their replicas, and cannot recover by themselves.")?;
    let lost = match silent.is_empty() {
        true => String::new(),
        false => {
            put(&format!(
                "{} silent: whatever can be started again should be, and all is well.",
                are(silent)
            ))?;
            format!(" --lost {}", words(silent, ",", ""))
        }
    };
    put("Otherwise they can continue from the newest replica. Writes after its time may be lost.")?;
    put(&format!("\nNext:  underpin recover{lost} --yes{}", connect.flags()))
}

fn words(nodes: &BTreeSet<u64>, between: &str, before: &str) -> String {
    let nodes: Vec<String> = nodes.iter().map(|node| format!("{before}{node}")).collect();
    nodes.join(between)
}

fn are(nodes: &BTreeSet<u64>) -> String {
    let verb = if nodes.len() == 1 { "is" } else { "are" };
    format!("{} {verb}", words(nodes, " and ", "n"))
}

/// Recovers the cluster's own records first, and buries the lost disks, so that nothing that comes back
/// is ever let in. Then come the Meta shards, without which the others are not all known.
fn go_on(client: &mut Client, lost: &BTreeSet<u64>) -> Done {
    let (since, mut buried, mut placed) = (Instant::now(), lost.is_empty(), BTreeSet::new());
    loop {
        let (mut stranded, live) = look(client)?;
        let is_meta = |it: &&Stranded| it.what == "the cluster's records";
        let is_index = |it: &Stranded| is_meta(&it) || it.what == "a part of _meta";
        if stranded.iter().any(is_index) {
            stranded.retain(is_index);
        }
        let meta = stranded.iter().find(is_meta);
        match meta {
            Some(meta) => take(client, lost, &[meta])?,
            None if !buried => {
                lost.iter().try_for_each(|node| bury(client, *node))?;
                buried = true;
            }
            None if stranded.is_empty() => return Ok(()),
            None => {
                let mut nothing =
                    stranded.iter().filter(|it| it.best.is_none() && placed.insert(it.shard));
                nothing.try_for_each(|it| place(client, it.shard, &live))?;
                take(client, lost, &stranded.iter().collect::<Vec<_>>())?;
            }
        }
        if since.elapsed() > PATIENCE {
            let left: Vec<String> = stranded.iter().map(|it| format!("s{}", it.shard)).collect();
            let what = format!("no leader yet for {}", left.join(" "));
            return Err(Failed::new(Exit::Unavailable, what).help(
                "see the nodes' logs for the reason; running this again continues where it \
                 stopped",
            ));
        }
        std::thread::sleep(PAUSE);
    }
}

/// A shard of which nothing is left gets a place where it can begin again; the cluster adds more by itself.
fn place(client: &mut Client, shard: u64, live: &BTreeSet<i64>) -> Done {
    let node = live.iter().nth(shard as usize % live.len().max(1)).copied().unwrap_or_default();
    let command = ["UNDERPIN.SHARD", "MOVE", &shard.to_string(), &node.to_string()];
    client.call(&Command::repeatable(command)).map_err(Failed::call).map(drop)
}

fn take(client: &mut Client, lost: &BTreeSet<u64>, stranded: &[&Stranded]) -> Done {
    let lost = if lost.is_empty() { "-".to_owned() } else { words(lost, ",", "") };
    let copies = stranded.iter().filter_map(|it| Some((it, it.best.as_ref()?)));
    let mut command = vec!["UNDERPIN.RECOVER".to_owned(), "TAKE".to_owned(), lost];
    for (it, best) in copies {
        let with = match best.until {
            0 => "begins again, empty, on".to_owned(),
            until => format!("continues as of {} from the replica on", utc(until)),
        };
        say(&format!("s{}, {}, {with} n{}", it.shard, it.what, best.node));
        command.push(best.name.clone());
    }
    if command.len() > 3 {
        // A copy that went on already is not the one that was listed.
        client.call(&Command::repeatable(command)).map_err(Failed::call)?;
    }
    Ok(())
}

/// The cluster takes the node's old disk for dead, and expects one that nobody has.
fn bury(client: &mut Client, node: u64) -> Done {
    let incarnation = draw_incarnation()?.to_string();
    let command = ["UNDERPIN.REPLACE".to_owned(), node.to_string(), incarnation];
    client.call(&Command::repeatable(command)).map_err(Failed::call)?;
    say(&format!("the old disk of n{node} can never rejoin the cluster"));
    Ok(())
}

fn items(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::items).unwrap_or_default()
}
