//! The thread that hands a node's steps to a collector.
//!
//! They go out once a second. A collector that can't be reached, or says that it is busy, gets them later,
//! as far as there is room; no request waits for it.

use super::otlp;
use crate::config::Address;
use api::trace::Span;
use axum::http::Request;
use axum::http::header::CONTENT_TYPE;
use base::NodeId;
use std::fmt;
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// How often steps go out.
const EVERY: Duration = Duration::from_secs(1);
/// How long a collector may take.
const PATIENCE: Duration = Duration::from_secs(5);
/// Turns with steps that may wait for the thread.
const WAITING_MAX: usize = 4_096;
/// Steps that are kept for a collector that does not take them.
const KEPT_MAX: usize = 16_384;
/// Steps in one request.
const AT_ONCE: usize = 2_048;

/// Where a collector listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    address: Address,
    /// What is before `/v1/traces`.
    path: String,
}

impl Collector {
    /// Reads `http://host:port`, perhaps with a path.
    pub fn parse(url: &str) -> Result<Collector, String> {
        const EXAMPLE: &str = "write it as http://127.0.0.1:4318";
        let rest =
            url.strip_prefix("http://").ok_or_else(|| match url.starts_with("https://") {
                true => {
                    "traces are exported by plain HTTP only: name a collector on this machine, \
                 which can forward them by TLS"
                        .to_owned()
                }
                false => format!("`{url}` is not a collector's address: {EXAMPLE}"),
            })?;
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let odd = |c: char| c.is_whitespace() || c.is_control() || matches!(c, '?' | '#' | '@');
        if rest.contains(odd) {
            return Err(format!("`{url}` is more than a host, a port and a path: {EXAMPLE}"));
        }
        let address = Address::parse(host).map_err(|why| format!("{why}: {EXAMPLE}"))?;
        let path = path.trim_end_matches('/').trim_end_matches("/v1/traces").to_owned();
        Ok(Collector { address, path })
    }

    /// Sends a body; an error that says so is worth another try.
    fn send(&self, body: &str) -> Result<(), Refused> {
        let request = Request::post(format!("{self}/v1/traces"));
        let request = request.header(CONTENT_TYPE, "application/json");
        let status = cmdline::http::ask(request, body, PATIENCE).map_err(Refused::Later)?.status();
        match status.as_u16() {
            200..=299 => Ok(()),
            code @ (429 | 502..=504) => Err(Refused::Later(format!("it answered {code}"))),
            _ => Err(Refused::Never(format!("it answered `{status}`"))),
        }
    }
}

impl fmt::Display for Collector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "http://{}{}", self.address, self.path)
    }
}

enum Refused {
    /// It may take them later.
    Later(String),
    /// It will not take these.
    Never(String),
}

/// Starts the thread; it ends when nobody has steps for it any more.
pub fn start(collector: Collector, node: NodeId) -> io::Result<SyncSender<Vec<Span>>> {
    let (spans_in, spans) = sync_channel(WAITING_MAX);
    let thread = std::thread::Builder::new().name(format!("{node}-traces"));
    thread.spawn(move || {
        Exporter { collector, node, kept: Vec::new(), troubled: false }.run(&spans)
    })?;
    Ok(spans_in)
}

struct Exporter {
    collector: Collector,
    node: NodeId,
    kept: Vec<Span>,
    /// It was said that the collector does not take them.
    troubled: bool,
}

impl Exporter {
    fn run(mut self, spans: &Receiver<Vec<Span>>) {
        let mut due = Instant::now() + EVERY;
        loop {
            match spans.recv_timeout(due.saturating_duration_since(Instant::now())) {
                Ok(more) => self.kept.extend(more),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return self.send(),
            }
            let excess = self.kept.len().saturating_sub(KEPT_MAX);
            self.kept.drain(..excess);
            if Instant::now() >= due {
                self.send();
                due = Instant::now() + EVERY;
            }
        }
    }

    fn send(&mut self) {
        while !self.kept.is_empty() {
            let some = self.kept.len().min(AT_ONCE);
            let body = otlp::request(self.node, &self.kept[..some]).to_string();
            let (why, over) = match self.collector.send(&body) {
                Ok(()) => (None, true),
                Err(Refused::Later(why)) => (Some(why), false),
                Err(Refused::Never(why)) => (Some(why), true),
            };
            if over {
                self.kept.drain(..some);
            }
            let (node, collector) = (self.node, &self.collector);
            match &why {
                Some(why) if !self.troubled => {
                    tracing::warn!(%node, "traces: {collector} does not accept them: {why}");
                }
                None if self.troubled => tracing::info!(%node, "traces: {collector} takes them"),
                _ => {}
            }
            self.troubled = why.is_some();
            if !over {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_is_named_as_its_documentation_does() {
        let shown = |url| Collector::parse(url).map(|collector| collector.to_string());
        for url in
            ["http://127.0.0.1:4318", "http://127.0.0.1:4318/", "http://127.0.0.1:4318/v1/traces"]
        {
            assert_eq!(shown(url).as_deref(), Ok("http://127.0.0.1:4318"));
        }
        assert_eq!(shown("http://[::1]:4318/otlp").as_deref(), Ok("http://[::1]:4318/otlp"));
        for (url, why) in [
            ("https://collector:4318", "by plain HTTP only"),
            ("127.0.0.1:4318", "write it as http://"),
            ("http://127.0.0.1", "write it as http://"),
            ("http://me@127.0.0.1:4318", "more than a host"),
            ("http://127.0.0.1:4318/a b", "more than a host"),
        ] {
            assert!(shown(url).is_err_and(|error| error.contains(why)), "{url}");
        }
    }
}
