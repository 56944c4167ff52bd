//! Connects the node's meters of quotas to the services, and reports them and the audit log's
//! losses at `/metrics`.

use base::Wall;
use gateway::book::Book;
use gateway::quota as meter;
use kit::metrics::Registry;
use kit::quota::{Exceeded, Limit, Seat};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How often the metrics are brought up to date.
const REFRESH: Duration = Duration::from_secs(1);

struct NodeSeat(meter::Seat);

/// Counts a connection of the user with this incarnation.
pub fn connect(book: &Book, incarnation: u64) -> Result<Box<dyn Seat>, Exceeded> {
    Ok(Box::new(NodeSeat(book.connect(incarnation)?)))
}

impl Seat for NodeSeat {
    fn charge(&self, limit: Limit, amount: u64) -> Duration {
        match self.0.is_limited() {
            true => self.0.charge(now(), limit, amount),
            false => Duration::ZERO,
        }
    }

    fn admit(&self, limit: Limit, amount: u64, patience: Duration) -> Result<(), Exceeded> {
        match self.0.is_limited() {
            true => self.0.admit(now(), limit, amount, patience),
            false => Ok(()),
        }
    }
}

/// Registers the metrics of the users who have a quota, and keeps them current until the node stops.
pub fn report(book: Arc<Book>, metrics: &Registry) {
    let limits =
        metrics.gauge_set("underpin_quota_limit", "The limits of the users who have a quota.");
    let connections = metrics
        .gauge_set("underpin_quota_connections", "Open connections of the users who have a quota.");
    let used = metrics.counter_set(
        "underpin_quota_used_total",
        "Requests and bytes of the users who have a quota.",
    );
    let exceeded = metrics.counter_set(
        "underpin_quota_exceeded_total",
        "How often a quota has refused or delayed a connection, a request or bytes.",
    );
    let help = "Lines that the audit log has lost, because its disk was too slow or failed.";
    let lost = metrics.counter("underpin_audit_lost_lines_total", help, &[]);
    tokio::spawn(async move {
        while !book.is_closed() {
            lost.add(book.lost_notes() - lost.get());
            let (mut values, mut open, mut totals, mut excesses) = (vec![], vec![], vec![], vec![]);
            for user in book.users().values().filter(|user| user.quota.is_set()) {
                let name = String::from_utf8_lossy(&user.name).into_owned();
                let readings = book.meter(user.incarnation).readings();
                for (quota, reading) in
                    ["connections", "requests", "bytes"].into_iter().zip(readings)
                {
                    let labels = [name.clone(), quota.to_owned()];
                    match quota {
                        "connections" => open.push(([name.clone()], reading.used)),
                        _ => totals.push((labels.clone(), reading.used)),
                    }
                    if reading.value > 0 {
                        values.push((labels.clone(), reading.value));
                        excesses.push((labels, reading.exceeded));
                    }
                }
            }
            limits.replace(["user", "quota"], &values);
            connections.replace(["user"], &open);
            used.replace(["user", "quota"], &totals);
            exceeded.replace(["user", "quota"], &excesses);
            tokio::time::sleep(REFRESH).await;
        }
    });
}

fn now() -> Wall {
    Wall(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64)
}
