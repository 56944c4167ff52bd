//! `underpin agree`: one party of a Byzantine agreement, as a real process.
//!
//! Every party has an Ed25519 key, and all of them hold the same list of names, addresses and
//! public keys (`party_roster`). They talk over TLS with those keys (`tls`, `links`), and each drives
//! the core in `algorithms::byzantine` as the commander of its own value (`party`).

mod keys;
mod links;
mod party;
mod party_roster;
mod tls;

use algorithms::byzantine::{Commanders, Options, Strategy, Unfit, VALUE_BYTES_MAX, majority};
use base::Bytes;
use clap::CommandFactory;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use keys::PrivateKey;
use kit::cli::Command;
use kit::cli::report::{Exit, Failed, put};
use kit::cli::table::Table;
use party_roster::PartyRoster;
use serde_json::{Map, Value, json};
use std::path::PathBuf;
use std::time::Duration;

pub(crate) const COMMAND: Command = Command {
    grammar: Args::command,
    connects: false,
    run: |matches, _| run(&crate::parse(matches)?),
};

/// Agree on values with other parties, although some of them may lie
///
/// Each party runs this command with its own key and value. All loyal parties print the same list
/// of everybody's values, and the same decision: the value that more than half of the list has, or
/// RETREAT. No cluster is involved.
#[derive(Debug, clap::Parser)]
#[command(name = "agree")]
pub struct Args {
    /// This party's value, of at most 256 bytes
    #[arg(required_unless_present = "new_key")]
    value: Option<String>,
    /// The list of all parties: one line of NAME HOST:PORT PUBLIC-KEY for each
    #[arg(long, value_name = "FILE", required_unless_present = "new_key")]
    parties: Option<PathBuf>,
    /// This party's private key
    #[arg(long, value_name = "FILE", required_unless_present = "new_key")]
    key: Option<PathBuf>,
    /// Write a new private key to this file, print its public key, and exit
    #[arg(long, value_name = "FILE", exclusive = true)]
    new_key: Option<PathBuf>,
    /// How many traitors to tolerate [default: the most that are fewer than a third]
    #[arg(long, value_name = "M")]
    traitors: Option<u8>,
    /// Sign the values, which tolerates any number of traitors
    #[arg(long, requires = "session")]
    signed: bool,
    /// A name for this run. With --signed it must be new, or traitors can replay old signatures
    #[arg(long, value_name = "NAME")]
    session: Option<String>,
    /// The longest wait in each round. All loyal parties must start well within this time
    #[arg(long, value_name = "SECONDS", default_value = "30", value_parser = seconds)]
    round: Duration,
    /// Where to listen [default: this party's address in the list]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Be a traitor, for tests and demonstrations
    #[arg(long, value_name = "STRATEGY", value_parser = strategies())]
    betray: Option<Strategy>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.01..=3_600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("expected a number from 0.01 to 3600")
}

fn strategies() -> impl TypedValueParser<Value = Strategy> {
    PossibleValuesParser::new(Strategy::ALL.map(Strategy::name))
        .try_map(|name| Strategy::named(&name).ok_or("unknown strategy"))
}

/// Runs the command.
pub fn run(args: &Args) -> Result<(), Failed> {
    let (Some(value), Some(parties), Some(key)) = (&args.value, &args.parties, &args.key) else {
        let path = args.new_key.as_ref().expect("the grammar requires it without the others");
        return put(&PrivateKey::create(path)?.public().to_string());
    };
    if value.len() > VALUE_BYTES_MAX {
        let what = format!("the value has {} bytes; the limit is {VALUE_BYTES_MAX}", value.len());
        return Err(Failed::new(Exit::Usage, what).help("agree on a hash of it instead"));
    }
    let roster = PartyRoster::read(parties)?;
    let options = options(args, &roster)?;
    let key = PrivateKey::read(key)?;
    let me = roster.find(&key.public()).ok_or_else(|| {
        let what = format!("the public key {} is not in {}", key.public(), parties.display());
        Failed::new(Exit::Usage, what).help("add this party to everybody's list")
    })?;
    let session = roster.digest(options.traitors, args.signed, args.session.as_deref());
    let setup = party::Setup {
        listen: args.listen.clone().unwrap_or_else(|| roster.member(me).address.clone()),
        roster: roster.clone(),
        options,
        me,
        key,
        session,
        signed: args.signed,
        strategy: args.betray,
    };
    let runtime = crate::runtime()?;
    let print = |vector: &[Bytes]| put(&result(&roster, vector, args.json));
    let result = runtime.block_on(party::run(setup, value.clone().into(), print));
    // A name lookup that hangs must not keep the process alive.
    runtime.shutdown_background();
    result
}

fn options(args: &Args, roster: &PartyRoster) -> Result<Options, Failed> {
    let parties = roster.len();
    let traitors = args.traitors.unwrap_or((parties - 1) / 3);
    let round_ns = args.round.as_nanos() as u64;
    let options = Options { parties, traitors, commanders: Commanders::All, round_ns };
    options.check(args.signed).map_err(|unfit| {
        let help = match unfit {
            Unfit::NeedsSignatures | Unfit::TooManyOrders(_) => {
                "lower --traitors, or use --signed with a --session"
            }
            Unfit::TooManyParties | Unfit::TooManyTraitors => {
                "lower --traitors, or change the list"
            }
        };
        let what = format!("cannot agree with n = {parties} and m = {traitors}: {unfit}");
        Failed::new(Exit::Usage, what).help(help)
    })?;
    Ok(options)
}

fn result(roster: &PartyRoster, vector: &[Bytes], as_json: bool) -> String {
    let text = |value: &Bytes| String::from_utf8_lossy(value).into_owned();
    let values = roster.members().map(|(_, member)| member.name.clone()).zip(vector);
    let decision = text(&majority(vector));
    if as_json {
        let values: Map<String, Value> = values.map(|(name, it)| (name, text(it).into())).collect();
        return json!({"values": values, "decision": decision}).to_string();
    }
    // A traitor's value must not be able to add lines or to control the terminal.
    let printable = |text: String| -> String {
        let one =
            |c: char| if c.is_control() { c.escape_default().collect() } else { c.to_string() };
        text.chars().map(one).collect()
    };
    let mut table = Table::new(["party", "value"]);
    values.for_each(|(name, value)| table.row([name, printable(text(value))]));
    format!("{}decision: {}", table.text(), printable(decision))
}
