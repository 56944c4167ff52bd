//! `underpin lab`: serves the page, or prints a scene's story.

use crate::scenes::{ALL, Request};
use crate::trace::{Status, Trace, Verdict, Weight};
use clap::CommandFactory;
use kit::cli::report::{Exit, Failed, list, put, say};
use kit::cli::table::Table;
use kit::cli::{Command, escape};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::TcpListener;

pub(crate) const COMMAND: Command = Command {
    grammar: Args::command,
    connects: false,
    run: |matches, _| run(&crate::parse(matches)?),
};

const DEFAULT_PORT: u16 = 7479;

/// Watch Raft, Paxos and other protocols at work, and break them
///
/// Serves a page on which you can play, step and rewind each scene, kill or pause nodes, cut links
/// and drop messages. Everything is simulated in this process, so no cluster is needed.
#[derive(Debug, clap::Parser)]
#[command(name = "lab")]
pub struct Args {
    /// The scene to begin with; --list shows them
    scene: Option<String>,
    /// Print the scene's story instead of serving the page
    #[arg(long, requires = "scene", conflicts_with = "listen")]
    text: bool,
    /// With --text, print every step and not only the main ones
    #[arg(long, requires = "text")]
    verbose: bool,
    /// List the scenes and their settings
    #[arg(long, exclusive = true)]
    list: bool,
    /// The seed for delays and timeouts [default: 1]
    #[arg(long)]
    seed: Option<String>,
    /// Faults in place of the scene's own, such as 800.kill.n1,900.cut.n2.n3,1500.heal
    #[arg(long)]
    faults: Option<String>,
    /// Change one of the scene's settings
    #[arg(long, value_name = "NAME=VALUE", value_parser = setting)]
    set: Vec<(String, String)>,
    /// Where to serve the page [default: 127.0.0.1:7479, or a free port]
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Runs the command.
pub fn run(args: &Args) -> Result<(), Failed> {
    if args.list {
        return put(scenes().text().trim_end());
    }
    let flags = [("scene", &args.scene), ("seed", &args.seed), ("faults", &args.faults)];
    let flags = flags.into_iter().filter_map(|(name, it)| Some((name.to_owned(), it.clone()?)));
    let parameters: Vec<(String, String)> = flags.chain(args.set.iter().cloned()).collect();
    let wrong = |why| Failed::new(Exit::Usage, why);
    let request = Request::parse(&parameters).map_err(wrong)?;
    let trace = request.run().map_err(wrong)?;
    if args.text {
        return story(&request, &trace, args.verbose).iter().try_for_each(|line| list(line));
    }
    crate::runtime()?.block_on(async {
        let failed = |error| {
            Failed::new(Exit::No, format!("cannot listen: {error}"))
                .help("choose another address with --listen")
        };
        let listener = listen(args.listen).await.map_err(failed)?;
        let query: Vec<String> =
            parameters.iter().map(|(name, value)| format!("{name}={}", escape(value))).collect();
        let address = listener.local_addr().map_err(failed)?;
        put(format!("http://{address}/#/lab?{}", query.join("&")).trim_end_matches("#/lab?"))?;
        say("Open this address in a browser. Press Ctrl-C to stop.");
        crate::http::serve(listener).await
    })
}

async fn listen(address: Option<SocketAddr>) -> std::io::Result<TcpListener> {
    match TcpListener::bind(address.unwrap_or((Ipv4Addr::LOCALHOST, DEFAULT_PORT).into())).await {
        Err(_) if address.is_none() => TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await,
        result => result,
    }
}

fn scenes() -> Table {
    let mut table = Table::new(["scene", "shows", "settings"]);
    for scene in ALL {
        let settings = scene.settings.iter().map(|it| format!("{}={}", it.name, it.default));
        table.row([scene.id.into(), scene.title.into(), settings.collect::<Vec<_>>().join(" ")]);
    }
    table
}

/// The lines that tell a run: the introduction, the steps, the final states and the checks.
fn story(request: &Request, trace: &Trace, verbose: bool) -> Vec<String> {
    let (scene, names) = (request.scene, trace.names());
    let mut lines = vec![format!("{} (seed {})", scene.title, request.seed), String::new()];
    lines.extend(wrap("", scene.summary));
    lines.extend(scene.shipped.into_iter().flat_map(|it| wrap("Shipped code: ", it)));
    lines.extend(scene.model.into_iter().flat_map(|it| wrap("Model: ", it)));
    lines.push(String::new());
    for step in trace.steps.iter().filter(|step| verbose || step.weight > Weight::Detail) {
        let mark = if step.weight > Weight::Story { '!' } else { ' ' };
        lines.extend(wrap(&format!("{:>5} ms {mark} ", step.at), &step.text));
    }
    let mut table = Table::new(["node", "at the end", ""]);
    let states = trace.steps.iter().flat_map(|step| &step.states);
    let last: BTreeMap<_, _> =
        states.map(|(node, status, state)| (*node, (status, state))).collect();
    for (node, (status, state)) in last {
        let role = match status {
            Status::Up => &state.role,
            Status::Paused => "paused",
            Status::Down => "down",
        };
        let fields = state.fields.iter().map(|(name, value)| format!("{name} {value}"));
        let details = fields.chain(state.cells.iter().map(|(text, _)| format!("[{text}]")));
        table.row([names[node].into(), role.into(), details.collect::<Vec<_>>().join(" ")]);
    }
    lines.extend([String::new(), table.text()]);
    lines.extend(trace.checks().iter().map(|check| match &check.verdict {
        Verdict::Holds => format!("holds        {}", check.name),
        Verdict::Violated(how) => format!("VIOLATED     {}: {how}", check.name),
        Verdict::Reached => format!("reached      {}", check.name),
        Verdict::Pending => format!("not reached  {}", check.name),
    }));
    lines
}

/// Breaks `text` into lines of at most 100 columns that are indented as far as `prefix` is long.
fn wrap(prefix: &str, text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < 100 => line.extend([" ", word]),
            Some(_) => lines.push(" ".repeat(prefix.len()) + word),
            None => lines.push(format!("{prefix}{word}")),
        }
    }
    lines
}
