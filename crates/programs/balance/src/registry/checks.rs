//! Asking servers whether they are well.

use super::{CheckSpec, HttpRequest, Member, Probe, Question, Registry, Server, Service};
use super::{Status, micros};
use crate::config::Check;
use algorithms::balance::hash;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::process::Command;

/// How often we look for what is due.
const TICK: Duration = Duration::from_millis(100);
const LATE: &str = "no answer in time";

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
            for (server, spec) in service.due_own_checks() {
                tokio::spawn(ask_own(Arc::clone(&service), server, spec));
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
            let check =
                rules.check.clone().filter(|_| member.checks.iter().all(|it| it.is_ttl()))?;
            // The first checks run at once, later ones of many servers not all together.
            let every = micros(check.every.0).max(1);
            let apart = if member.health.checked().is_none() { every } else { 0 };
            let early = if apart > 0 { hash::mix(member.server.key) % (every / 4 + 1) } else { 0 };
            member.check_at = now + every - early;
            Some((Arc::clone(&member.server), check))
        });
        due.collect()
    }

    /// The servers' own checks that are due now.
    fn due_own_checks(&self) -> Vec<(Arc<Server>, CheckSpec)> {
        let (now, mut due) = (self.shared.now(), Vec::new());
        for member in &mut self.lock().members {
            for index in 0..member.checks.len() {
                let check = &member.checks[index];
                if let Some(schedule) = check.spec.schedule.as_ref().filter(|_| check.due <= now) {
                    let next = now + micros(schedule.every);
                    due.push((Arc::clone(&member.server), check.spec.clone()));
                    Arc::make_mut(&mut member.checks)[index].due = next;
                }
            }
        }
        due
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

/// Runs the service's check on one server.
async fn ask(service: Arc<Service>, server: Arc<Server>, check: Check) {
    let asked = async {
        let question = match (&check.http, &check.grpc, check.command.split_first()) {
            (Some(path), ..) => Question::Http(HttpRequest::get(path)),
            (None, Some(name), _) => Question::Grpc(name.clone()),
            (None, None, None) => Question::Tcp,
            (None, None, Some((program, arguments))) => {
                return command(&server.about.address, program, arguments).await;
            }
        };
        let port = server.about.check_port.or(check.port);
        match (Probe { question, port, tls: check.tls }).ask(&server, &service.rules()).await {
            (Status::Passing, remark) => Ok(remark),
            (Status::Warning | Status::Critical, remark) => Err(remark),
        }
    };
    let result = tokio::time::timeout(check.timeout.0, asked).await;
    let result = result.unwrap_or_else(|_| Err(LATE.to_owned()));
    service.checked(&server.about.id, &check, result);
}

/// Runs one of a server's own checks.
async fn ask_own(service: Arc<Service>, server: Arc<Server>, spec: CheckSpec) {
    let (Some(schedule), rules) = (&spec.schedule, service.rules()) else { return };
    let result = tokio::time::timeout(schedule.timeout, schedule.probe.ask(&server, &rules)).await;
    let (status, output) = result.unwrap_or_else(|_| (Status::Critical, LATE.to_owned()));
    service.change(&server.about.id, |member, now| {
        // The server may have registered again with other checks meanwhile.
        if let Some(index) = member.checks.iter().position(|check| check.spec == spec) {
            member.record(index, now, status, &output);
        }
    });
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
