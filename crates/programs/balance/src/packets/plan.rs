//! From the registry to nftables' rules, as text.
//!
//! A service's algorithm becomes a list of slots: in turns, by chance or by the client's address, a
//! new connection takes one. The kernel sees no requests, so those that look at load take turns.
//!
//! With NAT the kernel itself remembers which connection goes where. For direct routing we do it: a
//! map from a connection to its server's number, refreshed by its packets. A server that is gone or
//! drained keeps the chain by which its connections find it; one that is ill hands them on.

use crate::config::{PacketMode, Packets, Transport};
use crate::registry::{Registry, View};
use algorithms::balance::{self, Algorithm, Balancer, Outcome, hash};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

/// Slots at most; a turn of more is cut short.
const SLOTS_MAX: u64 = 4_096;
/// Slots where clients are hashed.
const SLOTS_HASHED: u64 = 1_021;

/// Remembers what earlier rules called things.
#[derive(Clone, Debug, Default)]
pub struct Planner {
    /// For direct routing: a number for each address, protocol and server, with the server's card.
    numbers: BTreeMap<(SocketAddr, &'static str, String), (u32, String)>,
}

impl Planner {
    /// The rules for `packets`. Given to the kernel again and again, each replaces those before.
    pub fn rules(
        &mut self,
        packets: &[Packets],
        registry: &Registry,
        card: &dyn Fn(&str) -> Option<String>,
    ) -> Result<String, String> {
        let mut rules = String::new();
        let (direct, nat): (Vec<_>, Vec<_>) =
            packets.iter().partition(|packets| packets.mode == PacketMode::Direct);
        for family in ["ip", "ip6"] {
            let of_family: Vec<&Packets> =
                nat.iter().copied().filter(|it| (family == "ip") == it.listen.is_ipv4()).collect();
            if !of_family.is_empty() {
                self::nat(&mut rules, family, &of_family, registry)?;
            }
        }
        if !direct.is_empty() {
            self.direct(&mut rules, &direct, registry, card)?;
        }
        Ok(rules)
    }

    fn direct(
        &mut self,
        rules: &mut String,
        all: &[&Packets],
        registry: &Registry,
        card: &dyn Fn(&str) -> Option<String>,
    ) -> Result<(), String> {
        let table = "netdev underpin";
        line(rules, format_args!("add table {table} {{ flags owner; }}"));
        let mut arriving = BTreeMap::new();
        for (at, packets) in all.iter().enumerate() {
            let Packets { listen, interface, .. } = packets;
            let IpAddr::V4(address) = listen.ip() else {
                return Err(format!("direct routing at {listen}: only IPv4 works so far; use nat"));
            };
            let interface = interface.as_deref().unwrap_or_default();
            let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            let own = card(interface).filter(|_| interface.chars().all(fits));
            let own =
                own.ok_or_else(|| format!("there is no network interface \"{interface}\""))?;
            let protocol = name(packets.protocol);
            // A map for each protocol: nft 1.0.6 dies of a key that has it as a fifth part.
            line(
                rules,
                format_args!(
                    "add map {table} flows_{protocol} {{ \
                     type ipv4_addr . inet_service . ipv4_addr . inet_service : mark; \
                     size 65536; flags dynamic,timeout; timeout 60s; }}"
                ),
            );
            let views = views(packets, registry)?;
            for view in &views {
                let about = &view.server.about;
                let mac = about.mac.clone().ok_or_else(|| {
                    format!("direct routing needs the MAC address of \"{}\": mac = \"…\"", about.id)
                })?;
                let next = self.numbers.len() as u32 + 1;
                let known = self.numbers.entry((*listen, protocol, about.id.clone()));
                known.or_insert((next, String::new())).1 = mac;
            }
            let numbers: Vec<(&String, &(u32, String))> = self
                .numbers
                .iter()
                .filter(|((known, over, _), _)| known == listen && *over == protocol)
                .map(|((.., id), number)| (id, number))
                .collect();
            let chains = [format!("vip{at}"), format!("spread{at}")];
            let servers = numbers.iter().map(|(_, (number, _))| format!("server{number}"));
            for chain in chains.into_iter().chain(servers) {
                line(rules, format_args!("add chain {table} {chain}"));
                line(rules, format_args!("flush chain {table} {chain}"));
            }
            let flow = format!("ip saddr . {protocol} sport . ip daddr . {protocol} dport");
            for (id, (number, mac)) in &numbers {
                // In panic mode an ill server is chosen, and handing on would be a loop.
                let is_out = |view: &View| !view.well && view.open == 0;
                let ill = views.iter().any(|view| view.server.about.id == **id && is_out(view));
                let rule = match ill {
                    // An update leaves the number that is there, so it has to go first.
                    true => {
                        format!("delete @flows_{protocol} {{ {flow} : {number} }} goto spread{at}")
                    }
                    false => format!(
                        "update @flows_{protocol} {{ {flow} timeout 60s : {number} }} counter \
                         ether daddr set {mac} fwd to \"{interface}\""
                    ),
                };
                line(rules, format_args!("add rule {table} server{number} {rule}"));
            }
            let number = |view: &View| {
                let known = self.numbers.get(&(*listen, protocol, view.server.about.id.clone()));
                known.map_or(0, |(number, _)| *number)
            };
            let slots = slots(packets, registry, &views)?;
            let target = |&at: &usize| format!("goto server{}", number(&views[at]));
            let choice = choice(packets, registry, "ip", &slots, "vmap", target);
            // Without an open server nobody answers; the packet is not for us either.
            let choice = choice.unwrap_or_else(|| "counter drop".to_owned());
            line(rules, format_args!("add rule {table} spread{at} {choice}"));
            line(rules, format_args!("add rule {table} vip{at} ether saddr set {own}"));
            let known =
                numbers.iter().map(|(_, (number, _))| format!("{number} : goto server{number}"));
            let known: Vec<String> = known.collect();
            if !known.is_empty() {
                line(
                    rules,
                    format_args!(
                        "add rule {table} vip{at} meta mark set {flow} map @flows_{protocol} meta mark vmap {{ {} }}",
                        known.join(", ")
                    ),
                );
            }
            line(rules, format_args!("add rule {table} vip{at} goto spread{at}"));
            let port = listen.port();
            let arrives = format!("ip daddr {address} {protocol} dport {port} goto vip{at}");
            arriving.entry(interface).or_insert_with(Vec::new).push(arrives);
        }
        for (interface, arrives) in &arriving {
            line(
                rules,
                format_args!(
                    "add chain {table} arrive_{interface} {{ type filter hook ingress device \"{interface}\" \
                 priority -300; }}"
                ),
            );
            line(rules, format_args!("flush chain {table} arrive_{interface}"));
            for rule in arrives {
                line(rules, format_args!("add rule {table} arrive_{interface} {rule}"));
            }
        }
        Ok(())
    }
}

/// What takes `rules` out again. Their tables stay, and so does what is known of connections.
pub fn undo(rules: &str) -> String {
    let tables = rules.lines().filter_map(|line| line.strip_prefix("add table ")?.split_once(" {"));
    let mut undo = String::new();
    tables.for_each(|(table, _)| line(&mut undo, format_args!("flush table {table}")));
    undo
}

fn nat(
    rules: &mut String,
    family: &str,
    all: &[&Packets],
    registry: &Registry,
) -> Result<(), String> {
    let table = format!("{family} underpin");
    line(rules, format_args!("add table {table} {{ flags owner; }}"));
    // Those that arrive, those of this machine's own programs, and the way back.
    for (chain, hook, priority) in
        [("arrive", "prerouting", -100), ("local", "output", -100), ("leave", "postrouting", 100)]
    {
        let hook = format!("{{ type nat hook {hook} priority {priority}; }}");
        line(rules, format_args!("add chain {table} {chain} {hook}"));
        line(rules, format_args!("flush chain {table} {chain}"));
    }
    for (at, packets) in all.iter().enumerate() {
        let (address, port) = (packets.listen.ip(), packets.listen.port());
        let protocol = name(packets.protocol);
        let views = views(packets, registry)?;
        let addresses = views.iter().map(|view| {
            let address = view.server.about.address.parse::<SocketAddr>().ok();
            let same = address.filter(|it| it.is_ipv4() == packets.listen.is_ipv4());
            let id = &view.server.about.id;
            same.ok_or_else(|| {
                format!("packets to {address} can't go to \"{id}\": it needs an IP address of that kind",
                    address = packets.listen)
            })
        });
        let addresses = addresses.collect::<Result<Vec<SocketAddr>, String>>()?;
        let slots = slots(packets, registry, &views)?;
        line(rules, format_args!("add chain {table} spread{at}"));
        line(rules, format_args!("flush chain {table} spread{at}"));
        let target = |&at: &usize| format!("{} . {}", addresses[at].ip(), addresses[at].port());
        if let Some(choice) = choice(packets, registry, family, &slots, "map", target) {
            let rule = format!("meta l4proto {protocol} dnat to {choice}");
            line(rules, format_args!("add rule {table} spread{at} {rule}"));
        }
        for chain in ["arrive", "local"] {
            line(
                rules,
                format_args!(
                    "add rule {table} {chain} {family} daddr {address} {protocol} dport {port} goto spread{at}"
                ),
            );
        }
        if packets.mode == PacketMode::Nat {
            line(
                rules,
                format_args!(
                    "add rule {table} leave meta l4proto {protocol} ct status dnat ct original {family} \
                 daddr {address} ct original proto-dst {port} masquerade"
                ),
            );
        }
    }
    Ok(())
}

fn views(packets: &Packets, registry: &Registry) -> Result<Vec<View>, String> {
    let service = registry.service(&packets.service);
    let service = service.ok_or_else(|| format!("there is no service \"{}\"", packets.service))?;
    Ok(service.view())
}

/// Which server each slot is for, as places in `views`.
fn slots(packets: &Packets, registry: &Registry, views: &[View]) -> Result<Vec<usize>, String> {
    let servers: Vec<balance::Server> = views
        .iter()
        .map(|view| {
            let weight = view.server.about.weight;
            balance::Server { key: view.server.key, weight, open: view.open }
        })
        .collect();
    let algorithm = algorithm(packets, registry);
    let (algorithm, count) = match algorithm {
        hashing if hashing.keeps_clients() => (hashing, SLOTS_HASHED),
        _ => {
            let share =
                |server: &balance::Server| u64::from(server.weight) * u64::from(server.open);
            let sum: u64 = servers.iter().map(share).sum();
            let divisor = servers.iter().map(share).fold(0, greatest_common_divisor).max(1);
            (Algorithm::WeightedRoundRobin, (sum / divisor).min(SLOTS_MAX))
        }
    };
    let mut balancer = Balancer::new(algorithm, 0);
    balancer.set(0, &servers);
    let slot = |slot| {
        let at = balancer.pick(0, hash::mix(slot), &[])?;
        balancer.ended(0, servers[at].key, Outcome::Unseen);
        Some(at)
    };
    Ok((0..count).map_while(slot).collect())
}

fn algorithm(packets: &Packets, registry: &Registry) -> Algorithm {
    let service = registry.service(&packets.service);
    service.map_or(Algorithm::WeightedRoundRobin, |service| service.rules().algorithm)
}

/// The expression by which a new connection takes a slot.
fn choice(
    packets: &Packets,
    registry: &Registry,
    family: &str,
    slots: &[usize],
    map: &str,
    target: impl Fn(&usize) -> String,
) -> Option<String> {
    let count = slots.len();
    let draw = match algorithm(packets, registry) {
        hashing if hashing.keeps_clients() => format!("jhash {family} saddr mod {count} seed 0x1"),
        Algorithm::Random | Algorithm::PowerOfTwo => format!("numgen random mod {count}"),
        _ => format!("numgen inc mod {count}"),
    };
    let slots: Vec<String> =
        slots.iter().enumerate().map(|(slot, at)| format!("{slot} : {}", target(at))).collect();
    (count > 0).then(|| format!("{draw} {map} {{ {} }}", slots.join(", ")))
}

fn name(protocol: Transport) -> &'static str {
    match protocol {
        Transport::Tcp => "tcp",
        Transport::Udp => "udp",
    }
}

fn greatest_common_divisor(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

/// Writing to a String can't fail.
fn line(rules: &mut String, rule: std::fmt::Arguments<'_>) {
    let _ = writeln!(rules, "{rule}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn plan(text: &str, change: impl Fn(&Registry)) -> Result<String, String> {
        let config = Config::parse(text).expect("a configuration");
        let registry = Registry::default();
        registry.define(&config.service);
        let card = |interface: &str| (interface == "eth0").then(|| "02:00:00:00:00:01".to_owned());
        let mut planner = Planner::default();
        planner.rules(&config.packets, &registry, &card)?;
        change(&registry);
        planner.rules(&config.packets, &registry, &card)
    }

    const WEB: &str = "[service.web]\npanic-percent = 0\nservers = [\
        { address = \"10.0.0.1:80\", weight = 2, mac = \"02:00:00:00:00:02\" },\
        { address = \"10.0.0.2:81\", mac = \"02:00:00:00:00:03\" }]\n";

    #[test]
    fn new_connections_take_slots_by_weight() {
        let text = format!(
            "{WEB}[[packets]]\nlisten = \"10.1.0.1:80\"\nservice = \"web\"\nmode = \"nat\""
        );
        let rules = plan(&text, |_| ()).expect("rules");
        let slots = "map { 0 : 10.0.0.1 . 80, 1 : 10.0.0.2 . 81, 2 : 10.0.0.1 . 80 }";
        assert!(rules.contains(&format!("dnat to numgen inc mod 3 {slots}\n")), "{rules}");
        assert!(rules.contains("masquerade"), "{rules}");
        let drained = plan(&text, |registry| {
            registry.service("web").expect("there").drain("10.0.0.1:80", true);
        });
        let drained = drained.expect("rules");
        assert!(drained.contains("numgen inc mod 1 map { 0 : 10.0.0.2 . 81 }"), "{drained}");
    }

    #[test]
    fn a_drained_server_keeps_its_flows_and_an_ill_one_hands_them_on() {
        let text = format!(
            "{WEB}[[packets]]\nlisten = \"10.1.0.1:80\"\nservice = \"web\"\nmode = \"direct\"\n\
             interface = \"eth0\""
        );
        let change = |drained: bool| {
            move |registry: &Registry| {
                let web = registry.service("web").expect("there");
                match drained {
                    true => web.drain("10.0.0.2:81", true),
                    false => web.tell("10.0.0.2:81", false, "ill"),
                };
            }
        };
        let drained = plan(&text, change(true)).expect("rules");
        assert!(drained.contains("server2 update @flows"), "{drained}");
        assert!(
            drained.contains("spread0 numgen inc mod 1 vmap { 0 : goto server1 }"),
            "{drained}"
        );
        let ill = plan(&text, change(false)).expect("rules");
        assert!(ill.contains(": 2 } goto spread0"), "{ill}");
    }

    #[test]
    fn what_is_missing_is_said() {
        let direct =
            "[[packets]]\nlisten = \"10.1.0.1:80\"\nservice = \"web\"\nmode = \"direct\"\n";
        let bare = "[service.web]\nservers = [\"10.0.0.1:80\"]\n";
        for (text, expected) in [
            (format!("{bare}{direct}interface = \"eth0\""), "mac = "),
            (format!("{WEB}{direct}interface = \"eth7\""), "no network interface \"eth7\""),
        ] {
            let problem = plan(&text, |_| ()).expect_err("not enough");
            assert!(problem.contains(expected), "{problem}");
        }
    }
}
