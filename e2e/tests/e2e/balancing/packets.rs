//! Packets through NAT and direct routing, in network namespaces of their own.
//!
//! ```text
//! c: the client   10.77.0.1 ─┬─ 10.77.0.11 and .100   lb: the balancer
//!                            ├─ 10.77.0.12            a: a server of weight 2
//!                            └─ 10.77.0.13            b: a server
//! ```

use std::cell::Cell;
use std::process::{Command, Stdio};
use underpin_e2e::network::{Net, said};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const SHARED: &str = "10.77.0.100";
const CLIENT: &str = "10.77.0.1";
const BALANCER: &str = "10.77.0.11";

struct Room {
    net: Net,
    folder: Folder,
    /// The client's next port.
    port: Cell<u16>,
}

impl Room {
    fn new() -> Option<Room> {
        let Some(net) = Net::new(&["lb", "a", "b"]) else {
            println!("not tried: it needs root, to make networks of its own");
            return None;
        };
        net.run("lb", &format!("ip address add {SHARED}/32 dev eth0"));
        net.run(
            "lb",
            "nft 'add table netdev watch; \
             add chain netdev watch back { type filter hook ingress device eth0 priority -500; }; \
             add rule netdev watch back meta l4proto { tcp, udp } th sport 7000 counter'",
        );
        Some(Room { net, folder: Folder::new("packets"), port: Cell::new(10_000) })
    }

    fn start(&self, command: &mut Command, name: &str, ready: &str) -> Process {
        let mut process = Process::start(command, &self.folder.join(&format!("{name}.log")));
        wait::until(name, wait::READY, || {
            assert!(process.ended().is_none(), "{}", process.said());
            process.said().contains(ready).then_some(())
        });
        process
    }

    /// A server is ill while there is a file named as its address.
    fn configure(&self, mode: &str) {
        let mut text = format!(
            "api = \"127.0.0.1:8500\"\n[service.web]\nservers = [\
             {{ id = \"a\", address = \"10.77.0.12:7000\", mac = \"02:00:00:00:00:12\", weight = 2 }}, \
             {{ id = \"b\", address = \"10.77.0.13:7000\", mac = \"02:00:00:00:00:13\" }}]\n\
             check = {{ command = [\"test\", \"!\", \"-e\", \"{{address}}\"], every = \"200ms\", \
             timeout = \"60s\", rise = 1, fall = 1 }}\n\
             [[packets]]\nlisten = \"{SHARED}:7000\"\nservice = \"web\"\nmode = \"{mode}\"\n\
             interface = \"eth0\"\n"
        );
        let tcp = text[text.find("[[packets]]").expect("just written")..].to_owned();
        text += &format!("{tcp}protocol = \"udp\"\n");
        std::fs::write(self.folder.join("new"), text).expect("a file");
        std::fs::rename(self.folder.join("new"), self.folder.join("lb.toml")).expect("a file");
    }

    fn balancer(&self, mode: &str) -> Process {
        self.configure(mode);
        let mut command = self.net.program("lb", place::underpin());
        command.current_dir(self.folder.path()).env("TMPDIR", self.folder.path());
        self.start(command.args(["balance", "--config", "lb.toml"]), "lb", "is up")
    }

    fn peer(&self, machine: &str, words: &[&str]) -> Command {
        let mut command = self.net.program(machine, place::python());
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/balance/peers.py")).args(words);
        command
    }

    fn server(&self, name: &str, address: &str) -> Process {
        self.start(&mut self.peer(name, &["serve", name, address]), name, "is up")
    }

    fn client(&self, verb: &str, protocol: &str) -> Command {
        let port = self.port.replace(self.port.get() + 100).to_string();
        self.peer("c", &[verb, SHARED, &port, protocol])
    }

    /// Of twelve new connections by TCP, and twelve by UDP, so many reach `a` and `b` as from `seen`.
    #[track_caller]
    fn spreads(&self, shares: [usize; 2], seen: &str) {
        for protocol in ["tcp", "udp"] {
            let said = said(self.client("ask", protocol).arg("12"));
            let count = |name| said.lines().filter(|it| *it == format!("{name} {seen}")).count();
            assert_eq!(["a", "b"].map(count), shares, "{protocol}:\n{said}");
        }
    }

    /// Who answers on one connection, before and after `change`.
    fn across(&self, protocol: &str, change: impl FnOnce()) -> String {
        let log = self.folder.join(&format!("held{}.log", self.port.get()));
        let mut held =
            Process::start_reading(&mut self.client("hold", protocol), &log, Stdio::piped());
        wait::until("an answer", wait::READY, || held.out().contains('\n').then_some(()));
        change();
        held.end_input();
        assert!(held.wait(wait::READY).success(), "{}", held.log());
        held.out().lines().map(|line| &line[..1]).collect()
    }

    fn drain_a(&self) {
        let words = ["service", "drain", "web", "a", "--api", "127.0.0.1:8500"];
        said(self.net.program("lb", place::underpin()).args(words));
        self.until_rules("mod 1 ", true);
    }

    /// Waits until the kernel's rules have these words, or have them no more.
    fn until_rules(&self, words: &str, are_there: bool) {
        wait::until(&format!("`{words}` in the rules: {are_there}"), wait::READY, || {
            let rules = self.net.program("lb", "nft").args(["list", "ruleset"]).output().ok()?;
            let found = String::from_utf8_lossy(&rules.stdout).contains(words);
            (rules.status.success() && found == are_there).then_some(())
        });
    }

    /// Packets of servers' answers that came to the balancer.
    fn returned(&self) -> u64 {
        let rule = self.net.run("lb", "nft list chain netdev watch back");
        let mut words = rule.split_whitespace().skip_while(|word| *word != "packets");
        words.nth(1).and_then(|count| count.parse().ok()).expect("a counter")
    }
}

#[test]
fn nat_spreads_by_weight_and_its_rules_die_with_the_balancer() {
    let Some(room) = Room::new() else { return };
    room.net.run(
        "lb",
        "cd /proc/sys/net/ipv4; echo 1 > ip_forward; echo 0 | tee conf/*/send_redirects",
    );
    let _servers = ["a", "b"].map(|name| room.server(name, "0.0.0.0"));
    let mut balancer = room.balancer("nat");
    room.spreads([8, 4], BALANCER);
    assert!(room.returned() >= 24, "answers pass the balancer");

    // A table of that name which is not its own makes the kernel refuse the change.
    let mut owner = room.net.program("lb", "sh");
    owner.args(["-c", "(echo 'add table netdev underpin { flags owner; }'; cat) | nft -i"]);
    owner.env("HOME", room.folder.path());
    let mut owner =
        Process::start_reading(&mut owner, &room.folder.join("nft.log"), Stdio::piped());
    room.until_rules("netdev underpin", true);
    room.configure("direct");
    wait::until("a refusal", wait::READY, || balancer.log().contains("refuses").then_some(()));
    assert!(!balancer.log().contains("so have we"), "{}", balancer.log());
    room.spreads([8, 4], BALANCER);
    owner.end_input();
    owner.wait(wait::READY);

    for server in ["a", "b"] {
        room.net.run(server, &format!("ip route add {CLIENT} via {BALANCER}"));
    }
    room.configure("nat-routed");
    room.until_rules("masquerade", false);
    room.spreads([8, 4], CLIENT);
    assert_eq!(room.across("tcp", || room.drain_a()), "aa", "a drained server keeps what it has");
    room.spreads([0, 12], CLIENT);
    balancer.kill();
    room.until_rules("underpin", false);
}

#[test]
fn by_direct_routing_no_answer_passes_the_balancer() {
    let Some(room) = Room::new() else { return };
    let settings =
        || room.net.run("a", "ip -4 address show lo; cat /proc/sys/net/ipv4/conf/all/arp_*");
    let before = settings();
    let [mut accepting, _other] = ["a", "b"].map(|name| {
        let mut command = room.net.program(name, place::underpin());
        command.args(["balance", "accept", SHARED]);
        room.start(&mut command, &format!("accept-{name}"), "taking packets")
    });
    let _servers = ["a", "b"].map(|name| room.server(name, SHARED));
    let mut balancer = room.balancer("direct");
    room.spreads([8, 4], CLIENT);

    let fall_ill = |address: &str, slots: &str| {
        std::fs::write(room.folder.join(address), "").expect("a file");
        room.until_rules(slots, true);
    };
    assert_eq!(room.across("udp", || fall_ill("10.77.0.12:7000", "mod 1 ")), "ab");
    // With nobody well, all are used.
    fall_ill("10.77.0.13:7000", "mod 3 ");
    room.spreads([8, 4], CLIENT);
    for address in ["10.77.0.12:7000", "10.77.0.13:7000"] {
        std::fs::remove_file(room.folder.join(address)).expect("it is there");
        room.until_rules("delete @flows", address.contains(".12"));
    }
    assert_eq!(room.across("tcp", || room.drain_a()), "aa", "a drained server keeps what it has");
    room.spreads([0, 12], CLIENT);
    assert_eq!(room.returned(), 0);

    balancer.kill();
    room.until_rules("underpin", false);
    accepting.signal("TERM");
    assert!(accepting.wait(wait::READY).success());
    assert_eq!(settings(), before, "the server is as it was");
}
