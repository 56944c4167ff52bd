//! HTTP through one thread of each proxy, to three servers that answer at once.

use super::{Turn, Turns, family, output_of, start, start_ours, write, wrk};
use crate::machine;
use crate::options::Timed as Options;
use crate::progress::Progress;
use std::io;
use std::process::Command;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;

/// What is asked for, by plain HTTP and by TLS.
pub const CASES: [(&str, &str); 2] = [("HTTP", "http"), ("HTTPS", "https")];
const CONNECTIONS: usize = 8;

/// A proxy with its ports, plain and TLS.
struct Proxy {
    name: &'static str,
    process: Process,
    ports: [u16; 2],
}

/// All take their turns.
pub fn measure(folder: &Folder, options: &Options, progress: &Progress) -> io::Result<Turns> {
    let first = place::ports(9);
    let servers = [first, first + 1, first + 2];
    let _servers = start_servers(folder, servers)?;
    certificate(folder)?;
    let proxies = [
        underpin(folder, servers, [first + 3, first + 4])?,
        nginx(folder, servers, [first + 5, first + 6])?,
        haproxy(folder, servers, [first + 7, first + 8])?,
    ];
    let mut turns = Turns::new();
    for _ in 0..options.rounds {
        for (at, (case, scheme)) in CASES.into_iter().enumerate() {
            for proxy in &proxies {
                let processes = family(proxy.process.id());
                let before = machine::cpu_seconds(&processes);
                let url = format!("{scheme}://127.0.0.1:{}/", proxy.ports[at]);
                let (requests, p99_ms) = wrk(&url, options.seconds, CONNECTIONS, &[])?;
                let cpu = machine::cpu_seconds(&processes) - before;
                let turn = Turn {
                    rate: requests / options.seconds as f64,
                    cpu_us: cpu * 1e6 / requests.max(1.0),
                    p99_ms,
                };
                turns.entry((case, proxy.name)).or_default().push(turn);
            }
            let told = proxies.iter().filter_map(|proxy| {
                let turn = turns.get(&(case, proxy.name))?.last()?;
                Some(format!("{} {:.1} µs", proxy.name, turn.cpu_us))
            });
            progress.step(&format!("{case}: {}", told.collect::<Vec<_>>().join(", ")));
        }
    }
    Ok(turns)
}

fn certificate(folder: &Folder) -> io::Result<()> {
    let words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 \
                 -subj /CN=localhost -keyout key.pem -out cert.pem";
    output_of(Command::new("openssl").args(words.split_whitespace()).current_dir(folder.path()))?;
    let [cert, key] =
        ["cert.pem", "key.pem"].map(|name| std::fs::read_to_string(folder.join(name)));
    write(folder, "both.pem", &(cert? + &key?)).map(drop)
}

fn underpin(folder: &Folder, servers: [u16; 3], ports: [u16; 2]) -> io::Result<Proxy> {
    let servers = servers.map(|port| format!("\"127.0.0.1:{port}\"")).join(", ");
    let (place, [plain, tls]) = (folder.path().display(), ports);
    let config = format!(
        "[service.web]\nservers = [{servers}]\n\
         [[http]]\nlisten = \"127.0.0.1:{plain}\"\nservice = \"web\"\n\
         [[http]]\nlisten = \"127.0.0.1:{tls}\"\nservice = \"web\"\n\
         tls = [{{ certificate = \"{place}/cert.pem\", key = \"{place}/key.pem\" }}]\n"
    );
    Ok(Proxy { name: "underpin", process: start_ours(folder, &config, tls)?, ports })
}

fn start_servers(folder: &Folder, ports: [u16; 3]) -> io::Result<Process> {
    let answer = "hello ".repeat(18);
    let http = ports.map(|port| {
        format!("server {{ listen 127.0.0.1:{port}; location / {{ return 200 \"{answer}\"; }} }}")
    });
    start_nginx(folder, "servers", &http.concat(), ports[2])
}

fn nginx(folder: &Folder, servers: [u16; 3], ports: [u16; 2]) -> io::Result<Proxy> {
    let members = servers.map(|port| format!("server 127.0.0.1:{port};")).concat();
    let (place, [plain, tls]) = (folder.path().display(), ports);
    let http = format!(
        "upstream all {{ {members} keepalive 64; keepalive_requests 1000000; }}\n\
         server {{ listen 127.0.0.1:{plain}; listen 127.0.0.1:{tls} ssl; \
         ssl_certificate {place}/cert.pem; ssl_certificate_key {place}/key.pem; \
         location / {{ proxy_pass http://all; proxy_http_version 1.1; \
         proxy_set_header Connection \"\"; proxy_set_header Host $host; \
         proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; }} }}"
    );
    Ok(Proxy { name: "nginx", process: start_nginx(folder, "nginx", &http, tls)?, ports })
}

fn start_nginx(folder: &Folder, name: &str, http: &str, port: u16) -> io::Result<Process> {
    let place = folder.path().display();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path {place}/{name}-{kind};"))
        .concat();
    // All in one process: a worker would live on when its master is killed.
    let text = format!(
        "daemon off; master_process off; pid {place}/{name}.pid; error_log {place}/{name}.errors;\n\
         events {{ worker_connections 1024; }}\n\
         http {{ access_log off; keepalive_requests 1000000; {temporary}\n{http}\n}}\n"
    );
    let config = write(folder, &format!("{name}.conf"), &text)?;
    let mut command = Command::new("nginx");
    command.args(["-c", &config]);
    Ok(start(folder, name, &mut command, port))
}

fn haproxy(folder: &Folder, servers: [u16; 3], ports: [u16; 2]) -> io::Result<Proxy> {
    let lines = servers.map(|port| format!("  server s{port} 127.0.0.1:{port}\n")).concat();
    let (place, [plain, tls]) = (folder.path().display(), ports);
    let text = format!(
        "global\n  nbthread 1\ndefaults\n  mode http\n  timeout client 30s\n  timeout server 30s\n  \
         timeout connect 3s\n  option forwardfor\n  http-reuse always\nfrontend f\n  \
         bind 127.0.0.1:{plain}\n  bind 127.0.0.1:{tls} ssl crt {place}/both.pem\n  \
         default_backend b\nbackend b\n{lines}"
    );
    let config = write(folder, "haproxy.conf", &text)?;
    let mut command = Command::new("haproxy");
    let process = start(folder, "haproxy", command.args(["-f", &config]), tls);
    Ok(Proxy { name: "haproxy", process, ports })
}
