//! The health and availability of each service, and the nodes that hold the roles.

use crate::prober::{DEADLINE, Prober};
use crate::report::{WINDOWS, report};
use futures_util::future::{join_all, join3};
use handle::peers::Peers;
use kit::metrics::GaugeSet;
use kit::resources::tasks::supervise;
use kit::{Context, Probed, Role};
use serde_json::{Map, Value, json};
use std::future::ready;
use std::sync::Arc;

pub struct Services {
    context: Context,
    /// A call with a service's name gets its uptime, and an empty one gets the node's findings.
    peers: Peers,
    probers: Vec<(&'static str, Arc<Prober>)>,
}

/// What the other nodes and the stored rows say.
pub struct Gathered {
    /// For each node that has answered, the [`finding`] of each service's last probe.
    findings: Vec<(u64, Value)>,
    pub roles: Vec<Value>,
}

#[derive(Clone)]
struct Gauges {
    up: GaugeSet,
    availability: GaugeSet,
    held: GaugeSet,
}

impl Services {
    /// Call it after all other services have started.
    pub fn start(context: &Context, cluster: &Arc<Prober>) -> Arc<Services> {
        let peers = context.peers().named("monitor-services");
        let start = |(name, probe)| {
            let prober = Prober::new(context, peers.clone(), Some(name), probe);
            prober.spawn(context, None);
            (name, prober)
        };
        let probers = context.probes().into_iter().map(start).collect();
        let services = Arc::new(Services { context: context.clone(), peers, probers });
        let weak = Arc::downgrade(&services);
        services.peers.serve(move |_, name| {
            ready(weak.upgrade().map(|it| it.answer(&name)).unwrap_or_default().into())
        });
        let (own, cluster, gauges) = (services.clone(), cluster.clone(), Gauges::new(context));
        let publish = move || own.clone().publish(cluster.clone(), gauges.clone());
        context.database().spawn(supervise("monitor-services", publish));
        services
    }

    pub async fn gather(&self) -> Gathered {
        let nodes = self.peers.nodes().await;
        let ask = |node: u64| async move {
            let answer = self.peers.call(node, Vec::new(), DEADLINE).await.ok()?;
            Some((node, serde_json::from_slice(&answer).ok()?))
        };
        let findings = join_all(nodes.iter().filter(|node| node.alive).map(|node| ask(node.id)));
        let uptimes = join_all(self.probers.iter().map(|(_, prober)| prober.gather()));
        let roles = join_all(self.context.roles().into_iter().map(|it| self.describe_role(it)));
        let (findings, _, roles) = join3(findings, uptimes, roles).await;
        let findings = findings.into_iter().flatten().collect();
        Gathered { findings, roles: roles.into_iter().flatten().collect() }
    }

    /// An entry for each service that has been used.
    pub fn report(&self, gathered: &Gathered, now: u64) -> Vec<Value> {
        let entry = |(name, prober): &(&str, Arc<Prober>)| {
            let found = gathered.findings.iter().map(|(node, all)| (node, &all[*name]));
            let working = found.clone().filter(|(_, it)| **it == true).count();
            let failing = found.filter(|(_, it)| it.is_string());
            let failing =
                Vec::from_iter(failing.map(|(node, it)| json!({"node": node, "reason": it})));
            let uptime = prober.uptime();
            if working == 0 && uptime.is_empty() {
                return None;
            }
            let mut entry = report(&uptime, now, prober.patience_ms());
            entry.as_object_mut()?.remove("now_ms");
            entry["service"] = json!(name);
            entry["health"] = json!(match (working, failing.len()) {
                (0, 0) => "unknown",
                (_, 0) => "up",
                (0, _) => "down",
                _ => "degraded",
            });
            entry["failing"] = failing.into();
            Some(entry)
        };
        self.probers.iter().filter_map(entry).collect()
    }

    /// A role that is vacant is left out. One whose rows cannot be read has no node.
    async fn describe_role(&self, (service, role): (&str, Role)) -> Option<Value> {
        let holder = match self.context.database().within(DEADLINE, role.stored_holder()).await {
            Some(Ok(holder)) => Some(holder?),
            Some(Err(_)) | None => None,
        };
        let (node, epoch) = (holder.map(|it| it.node), holder.map(|it| it.epoch));
        Some(json!({"role": role.name(), "service": service, "node": node, "epoch": epoch}))
    }

    fn answer(&self, service: &[u8]) -> Vec<u8> {
        if service.is_empty() {
            let entry = |(name, prober): &(&str, Arc<Prober>)| (name.to_string(), finding(prober));
            return Value::Object(Map::from_iter(self.probers.iter().map(entry)))
                .to_string()
                .into();
        }
        let prober = self.probers.iter().find(|(name, _)| name.as_bytes() == service);
        prober.map(|(_, prober)| prober.uptime().encode()).unwrap_or_default()
    }

    async fn publish(self: Arc<Self>, cluster: Arc<Prober>, gauges: Gauges) {
        loop {
            cluster.until_on().await;
            let held = |(_, role): (_, Role)| ([role.name().into()], role.lease().is_some().into());
            let held = Vec::from_iter(self.context.roles().into_iter().map(held));
            gauges.held.replace(["role"], &held);
            let (now, mut up, mut shares) = (cluster.now_ms(false).await, Vec::new(), Vec::new());
            for (name, prober) in &self.probers {
                let is_failing = matches!(*prober.latest(), Some(Probed::Failing(_)));
                up.push(([name.to_string()], u64::from(!is_failing)));
                for (window, window_ms) in WINDOWS {
                    let of =
                        |now| prober.uptime().availability(now, prober.patience_ms(), window_ms);
                    let share = now.and_then(|now| of(now).share()).unwrap_or(1.0);
                    shares.push(([name.to_string(), window.into()], (share * 1e6) as u64));
                }
            }
            gauges.up.replace(["service"], &up);
            if now.is_some() {
                gauges.availability.replace(["service", "window"], &shares);
            }
            self.context.database().sleep(cluster.interval()).await;
        }
    }
}

/// `true` if the service works, the reason if it does not, and null if it is unused.
fn finding(prober: &Prober) -> Value {
    match &*prober.latest() {
        Some(Probed::Working) => true.into(),
        Some(Probed::Failing(reason)) => reason.clone().into(),
        Some(Probed::Unused) | None => Value::Null,
    }
}

impl Gauges {
    fn new(context: &Context) -> Gauges {
        let set = |name, help| context.metrics().gauge_set(name, help);
        Gauges {
            up: set(
                "underpin_monitor_service_up",
                "0 if this node's last probe of a service failed.",
            ),
            availability: set(
                "underpin_monitor_service_availability_ppm",
                "A service's availability over a window, in parts per million.",
            ),
            held: set("underpin_monitor_role_held", "1 if this node holds an elected role."),
        }
    }
}
