//! Asking servers whether they are well.

use super::{Member, Registry, Server, Service, micros};
use crate::config::{Check, Protocol};
use crate::http::Body;
use crate::net::dial::dial;
use bytes::Bytes;
use hyper::Request;
use hyper::client::conn::http2::handshake;
use hyper::header::USER_AGENT;
use hyper_util::rt::{TokioExecutor, TokioIo};
use protocols::balance::hash;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

/// How often we look for what is due.
const TICK: Duration = Duration::from_millis(100);

/// Checks all servers that want it, and lets time pass for the others, as long as it is polled.
pub async fn keep_checking(registry: Arc<Registry>) {
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        registry.tick();
        for service in registry.services() {
            for (server, check) in service.due_checks() {
                tokio::spawn(ask(Arc::clone(&service), server, check));
            }
        }
    }
}

impl Service {
    /// The servers to check now, and how.
    fn due_checks(&self) -> Vec<(Arc<Server>, Check)> {
        let now = self.shared.now();
        let mut state = self.lock();
        let rules = Arc::clone(&state.rules);
        let due = state.members.iter_mut().filter(|member| member.check_at <= now);
        let due = due.filter_map(|member: &mut Member| {
            let check = member.check.as_ref().or(rules.check.as_ref())?.clone();
            // The first checks run at once, later ones of many servers not all together.
            let every = micros(check.every.0).max(1);
            let apart = if member.health.checked().is_none() { every } else { 0 };
            let early = if apart > 0 { hash::mix(member.server.key) % (every / 4 + 1) } else { 0 };
            member.check_at = now + every - early;
            Some((Arc::clone(&member.server), check))
        });
        due.collect()
    }

    fn checked(&self, id: &str, check: &Check, result: Result<String, String>) {
        let good = result.is_ok();
        let remark = result.unwrap_or_else(|problem| problem);
        self.change(id, |member, now| {
            let before = member.health.checked();
            member.health.check(now, good, check);
            if member.health.checked() != before && (!good || before.is_some()) {
                let server = &member.server.about.id;
                tracing::info!(service = %self.name, %server, well = good, "{remark}");
            }
            member.remark = remark;
        });
    }
}

async fn ask(service: Arc<Service>, server: Arc<Server>, check: Check) {
    let address = &server.about.address;
    let asked = async {
        match (&check.http, check.command.split_first()) {
            (Some(path), _) if service.rules().protocol == Protocol::Http2 => {
                http2(&server, path).await
            }
            (Some(path), _) => http(&server, path).await,
            (None, Some((program, arguments))) => command(address, program, arguments).await,
            (None, None) => dial(address, server.dialer.as_deref(), None, &[])
                .await
                .map(|_| "it accepts connections".to_owned())
                .map_err(|error| error.to_string()),
        }
    };
    let result = tokio::time::timeout(check.timeout.0, asked).await;
    let result = result.unwrap_or_else(|_| Err("no answer in time".to_owned()));
    service.checked(&server.about.id, &check, result);
}

/// A request by hand: all that matters is the first line of the answer.
async fn http(server: &Server, path: &str) -> Result<String, String> {
    let address = &server.about.address;
    let asked = async {
        let mut stream =
            dial(address, server.dialer.as_deref(), Some(Protocol::Http1), &[]).await?;
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: {address}\r\nUser-Agent: underpin-check\r\n\
             Connection: close\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await?;
        let mut line = Vec::with_capacity(64);
        let mut rest = stream.take(64);
        while !line.contains(&b'\n') && rest.read_buf(&mut line).await? > 0 {}
        Ok::<_, std::io::Error>(line)
    };
    let line = asked.await.map_err(|error| error.to_string())?;
    let line = String::from_utf8_lossy(&line);
    let line = line.lines().next().unwrap_or_default().trim_end();
    let status = line.strip_prefix("HTTP/1.").and_then(|rest| rest.get(2..5));
    match status.and_then(|status| status.parse::<u16>().ok()) {
        Some(200..=399) => Ok(format!("{path}: {line}")),
        Some(_) => Err(format!("{path}: {line}")),
        None => Err(format!("{path}: no HTTP answer")),
    }
}

/// The same in HTTP/2, on a connection of its own: a server that takes no new ones is not well.
async fn http2(server: &Server, path: &str) -> Result<String, String> {
    let (address, dialer) = (&server.about.address, server.dialer.as_deref());
    let scheme = if dialer.is_some() { "https" } else { "http" };
    let asked = async {
        let request = Request::get(format!("{scheme}://{address}{path}"))
            .header(USER_AGENT, "underpin-check")
            .body(Body::Full(Bytes::new()))?;
        let stream = dial(address, dialer, Some(Protocol::Http2), &[]).await?;
        let (mut sender, connection) =
            handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        // It ends with its sender, who is told of errors.
        tokio::spawn(async move { drop(connection.await) });
        let status = sender.send_request(request).await?.status();
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>(status)
    };
    let status = asked.await.map_err(|error| format!("{path}: {error}"))?;
    let said = format!("{path}: HTTP/2 {status}");
    if status.is_success() || status.is_redirection() { Ok(said) } else { Err(said) }
}

async fn command(address: &str, program: &str, arguments: &[String]) -> Result<String, String> {
    let arguments = arguments.iter().map(|argument| argument.replace("{address}", address));
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // A check that takes too long is dropped, and its process with it.
    let status = command.kill_on_drop(true).status().await;
    let status = status.map_err(|error| format!("{program}: {error}"))?;
    let said = format!("{program}: {status}");
    if status.success() { Ok(said) } else { Err(said) }
}
