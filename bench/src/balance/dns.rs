//! DNS beside nsd, which does nothing else: three addresses for a name, by UDP.

use super::{Turn, Turns, family, output_of, start_ours, word, write};
use crate::machine;
use crate::options::Timed as Options;
use crate::progress::Progress;
use std::io;
use std::net::UdpSocket;
use std::process::Command;
use std::time::Duration;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const CASE: &str = "DNS";

/// Both take their turns.
pub fn measure(folder: &Folder, options: &Options, progress: &Progress) -> io::Result<Turns> {
    let port = place::ports(2);
    let config = format!(
        "[dns]\nlisten = \"127.0.0.1:{port}\"\n\
         [service.web]\nservers = [\"192.0.2.1:80\", \"192.0.2.2:80\", \"192.0.2.3:80\"]\n"
    );
    let ours = start_ours(folder, &config, port)?;
    let nsd = Nsd(start_nsd(folder, port + 1)?);
    let questions = write(folder, "questions", "web.service.underpin A\n")?;
    let mut turns = Turns::new();
    for _ in 0..options.rounds {
        let both = [("underpin", ours.id(), port), ("nsd", nsd.0.id(), port + 1)];
        for (name, process, port) in both {
            let processes = family(process);
            let before = machine::cpu_seconds(&processes);
            let mut load = Command::new("dnsperf");
            load.args(["-s", "127.0.0.1", "-d", &questions, "-c", "8", "-q", "100"]);
            load.args(["-p", &port.to_string(), "-l", &options.seconds.to_string()]);
            let text = output_of(&mut load)?;
            let cpu = machine::cpu_seconds(&processes) - before;
            let answers: f64 =
                word(&text, "Queries completed:", 2)?.parse().map_err(io::Error::other)?;
            if !text.contains("NOERROR") {
                return Err(io::Error::other(format!("{name} knows no such name:\n{text}")));
            }
            let (rate, cpu_us) = (answers / options.seconds as f64, cpu * 1e6 / answers.max(1.0));
            // dnsperf tells no percentiles.
            turns.entry((CASE, name)).or_default().push(Turn { rate, cpu_us, p99_ms: 0.0 });
        }
        let told = turns.iter().filter_map(|((_, name), turns)| {
            Some(format!("{name} {:.1} µs", turns.last()?.cpu_us))
        });
        progress.step(&format!("{CASE}: {}", told.collect::<Vec<_>>().join(", ")));
    }
    Ok(turns)
}

/// It has others work for it, and takes them along when it is asked to end.
struct Nsd(Process);

impl Drop for Nsd {
    fn drop(&mut self) {
        self.0.signal("TERM");
        let _ = wait::within(Duration::from_secs(5), || self.0.ended());
    }
}

fn start_nsd(folder: &Folder, port: u16) -> io::Result<Process> {
    let zone = "$TTL 5\n@ SOA ns hostmaster 1 60 60 60 5\n@ NS ns\nns A 127.0.0.1\n\
                web.service A 192.0.2.1\nweb.service A 192.0.2.2\nweb.service A 192.0.2.3\n";
    write(folder, "zone", zone)?;
    let place = folder.path().display();
    let config = format!(
        "server:\n  ip-address: 127.0.0.1@{port}\n  server-count: 1\n  username: \"\"\n  \
         zonesdir: \"{place}\"\n  database: \"\"\n  pidfile: \"{place}/nsd.pid\"\n  \
         xfrdfile: \"{place}/nsd.xfrd\"\n  xfrdir: \"{place}\"\n  zonelistfile: \"{place}/nsd.zones\"\n  \
         round-robin: yes\n  rrl-ratelimit: 0\nremote-control:\n  control-enable: no\n\
         zone:\n  name: underpin\n  zonefile: zone\n"
    );
    let config = write(folder, "nsd.conf", &config)?;
    let mut command = Command::new("nsd");
    let process = Process::start(command.args(["-d", "-c", &config]), &folder.join("nsd.log"));
    // web.service.underpin, A, IN
    let question = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x08underpin\0\0\x01\0\x01";
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.set_read_timeout(Some(Duration::from_millis(100)))?;
    wait::until("nsd", wait::READY, || {
        socket.send_to(question, ("127.0.0.1", port)).ok()?;
        socket.recv(&mut [0; 512]).ok()
    });
    Ok(process)
}
