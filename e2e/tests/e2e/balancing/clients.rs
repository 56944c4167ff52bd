//! curl, wrk, h2load and dig at a balancer; and its memory under bad input.

use super::{balance, balance_beside, certificate};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::Command;
use underpin_e2e::network::said;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::{http, wait};

fn run(line: &str) -> String {
    let mut words = line.split(' ');
    said(Command::new(words.next().expect("a program")).args(words).env("no_proxy", "*"))
}

fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

/// The samples of a metric.
fn metric(api: SocketAddr, name: &str) -> Vec<u64> {
    let page = http::get(api, "/metrics").expect("metrics");
    let lines = page.lines().filter(|line| line.starts_with(&format!("underpin_balance_{name}")));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect()
}

#[test]
fn curl_wrk_and_h2load_are_served_plain_and_by_tls() {
    let (folder, port) = (Folder::new("clients"), place::ports(5));
    let [a, b, api, plain, secure] = [0, 1, 2, 3, 4].map(|n| local(port + n));
    // The servers are another balancer's ports, which hand out a PAC file.
    let servers = [a, b].map(|at| {
        format!(
            "[[http]]\nlisten = \"{at}\"\nroute = [{{ service = \"none\", answer = \"pac\" }}]\n"
        )
    });
    let _servers =
        balance_beside(&folder, "servers", &(servers.concat() + "[service.none]"), "127.0.0.1:1");
    let _balance = balance(
        &folder,
        &format!(
            "api = \"{api}\"\n[service.web]\nservers = [{{ address = \"{a}\", weight = 2 }}, \"{b}\"]\n\
             [[http]]\nlisten = \"{plain}\"\nservice = \"web\"\n\
             [[http]]\nlisten = \"{secure}\"\nservice = \"web\"\n{}",
            certificate(&folder)
        ),
    );
    let file = run(&format!("curl -sf http://{a}/"));
    for (url, http2) in [
        (format!("http://{plain}/"), "--http2-prior-knowledge"),
        (format!("https://{secure}/"), "--http2"),
    ] {
        for (flag, version) in [("--http1.1", "1.1"), (http2, "2")] {
            let got = run(&format!("curl -sfk {flag} -w %{{http_version}} {url}"));
            assert_eq!(got, format!("{file}{version}"), "{flag} {url}");
        }
        for flags in ["-m10", "-m10 --h1"] {
            let said = run(&format!("h2load -n150 -c3 {flags} {url}"));
            assert!(said.contains("150 succeeded") && said.contains("150 2xx"), "{said}");
        }
    }
    assert_eq!(metric(api, "relayed_total"), [302], "HTTP/1.1 is the relay's, by TLS too");
    wait::until("604 requests, by weight", wait::READY, || {
        (metric(api, "server_requests_total") == [403, 201]).then_some(())
    });
    let said = run(&format!("wrk -t1 -c4 -d1 --timeout 30s http://{plain}/"));
    assert!(!said.contains("Non-2xx") && !said.contains("Socket errors"), "{said}");
    wait::until("wrk's requests", wait::READY, || {
        (metric(api, "relayed_total")[0] > 302).then_some(())
    });
}

#[test]
fn dig_finds_servers_by_weight() {
    let (folder, port) = (Folder::new("dig"), place::ports(1));
    let _balance = balance(
        &folder,
        &format!(
            "[dns]\nlisten = \"127.0.0.1:{port}\"\n[service.web]\nservers = [\
             {{ address = \"192.0.2.1:80\", weight = 2 }}, \"192.0.2.2:81\", \"[2001:db8::1]:82\", \
             {{ address = \"192.0.2.3:80\", drain = true }}]"
        ),
    );
    let dig = |words: &str| run(&format!("dig @127.0.0.1 -p {port} +timeout=30 {words}"));
    for how in ["+cookie", "+nocookie", "+noedns", "+tcp"] {
        let said = dig(&format!("+short {how}{}", " web.service.underpin".repeat(3)));
        assert_eq!(said.replace("192.0.2.", "").replace('\n', ""), "122112", "{how}");
    }
    assert_eq!(dig("+short +nocookie web.service.consul AAAA"), "2001:db8::1\n");
    assert!(dig("+short _web._tcp.service.consul SRV").contains("1 1 81 c0000202.addr.consul."));
    assert!(dig("none.service.consul").contains("NXDOMAIN"));
}

#[test]
fn bad_input_does_not_fill_the_memory() {
    const CLIENTS: usize = 8;
    const MEGABYTES: usize = 64;
    /// Writes until the other side has had enough, which it must before all is written.
    fn flood(mut stream: TcpStream, first: &str, then: &str) {
        stream.set_write_timeout(Some(wait::READY)).expect("a socket");
        let megabyte = then.repeat((1 << 20) / then.len());
        let mut all = std::iter::once(first).chain(std::iter::repeat_n(&*megabyte, MEGABYTES));
        let ended = all.try_for_each(|text| stream.write_all(text.as_bytes())).expect_err(first);
        assert_ne!(ended.kind(), std::io::ErrorKind::WouldBlock, "{first:?} kept its connection");
    }
    let (folder, port) = (Folder::new("bad-input"), place::ports(3));
    let [server, at, dns] = [0, 1, 2].map(|n| local(port + n));
    let listener = TcpListener::bind(server).expect("a free port");
    let balancer = balance(
        &folder,
        &format!(
            "[dns]\nlisten = \"{dns}\"\n[service.web]\nservers = [\"{server}\"]\n\
             [[http]]\nlisten = \"{at}\"\nservice = \"web\"\nsend-timeout = \"300ms\""
        ),
    );
    let connect = || TcpStream::connect(at).expect("somebody listens");
    let before_kb = balancer.fact("VmRSS");
    std::thread::scope(|threads| {
        for _ in 0..CLIENTS {
            // Clients that never read an endless answer, at the relay and at hyper.
            for more in ["", "TE: trailers\r\n"] {
                let mut client = connect();
                write!(client, "GET / HTTP/1.1\r\nHost: a\r\n{more}\r\n").expect("it is open");
                let (mut server, _) = listener.accept().expect("a connection");
                server.read_exact(&mut [0]).expect("a request");
                threads.spawn(move || {
                    flood(server, "HTTP/1.1 200 OK\r\n\r\n", "x");
                    drop(client);
                });
            }
        }
        for (first, then) in [
            ("GET /", "x"),
            ("GET / HTTP/1.1\r\nX: ", "x"),
            ("GET / HTTP/1.1\r\n", "X: y\r\n"),
            ("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1;", "x"),
            ("POST / HTTP/1.1\r\nContent-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n", "x"),
            ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "x"),
        ]
        .repeat(CLIENTS)
        {
            threads.spawn(move || flood(connect(), first, then));
        }
    });
    let socket = UdpSocket::bind(local(0)).expect("a free port");
    socket.set_read_timeout(Some(wait::READY)).expect("a socket");
    for _ in 0..200 {
        // It promises 65,535 records of each kind, and its first name points to itself.
        socket.send_to(&[b"ab\0\0", &[0xff; 8][..], b"\xc0\x0c"].concat(), dns).expect("a socket");
        let mut answer = [0; 512];
        socket.recv(&mut answer).expect("an answer");
        assert_eq!(answer[3], 1, "FORMERR");
    }
    let grown_kb = balancer.fact("VmHWM").saturating_sub(before_kb);
    println!("{} connections offered {MEGABYTES} MiB each; it grew by {grown_kb} KiB", CLIENTS * 8);
    assert!(grown_kb < 64 << 10, "it grew by {grown_kb} KiB");
}
