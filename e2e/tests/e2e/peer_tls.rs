//! Nodes speak TLS with each other: with certificates of `underpin cert create`, while one of them dies, while
//! strangers hold the port, and from the middle of a cluster's life on.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::writers::{self, Writers};
use underpin_e2e::{http, place, wait};

const WRITERS: usize = 12;

/// `[peer_tls]` with the files that [`certify`] makes.
pub fn settings(mode: &str) -> String {
    format!(
        "\n[peer_tls]\nmode = \"{mode}\"\ncertificate = \"node.pem\"\nkey = \"node.key\"\n\
         ca = \"ca.pem\"\n"
    )
}

/// Gives a node a certificate of the authority in `authority`, a folder beside its own.
fn certify_by(authority: &str, home: &Path) {
    let folder = home.with_file_name(authority);
    let made = Command::new(place::underpin())
        .args(["cert", "create", "node", "--directory"])
        .arg(&folder)
        .output()
        .expect("the binary runs");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    // The key goes last: a node that looks now takes nothing that does not fit.
    for file in ["ca.pem", "node.pem", "node.key"] {
        fs::copy(folder.join(file), home.join(file)).expect("a node's file");
    }
}

pub fn certify(home: &Path) {
    certify_by("certs", home);
}

/// Gives a node a certificate of the right authority that ended yesterday.
fn expire(home: &Path) {
    let script = "openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=old \
                  -keyout node.key -out old.csr && echo basicConstraints=CA:FALSE > old.ext && \
                  openssl x509 -req -in old.csr -extfile old.ext -days -1 \
                  -CA ../certs/ca.pem -CAkey ../certs/ca.key -out node.pem";
    let made = Command::new("sh").args(["-c", script]).current_dir(home).output();
    let made = made.expect("openssl runs");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

/// Waits until all links of the running nodes are up, by TLS.
fn secured(cluster: &Servers) {
    for node in (0..cluster.addresses().len()).filter(|node| cluster.runs(*node)) {
        wait::until(&format!("all links of node {} by TLS", node + 1), wait::READY, || {
            let page = http::get(cluster.http(node), "/readyz?verbose").ok()?;
            let links: Vec<&str> = page.lines().filter(|line| line.contains(" link to ")).collect();
            let all = links.iter().all(|line| line.ends_with("up, by TLS"));
            (all && links.len() == 2 * (cluster.addresses().len() - 1)).then_some(())
        });
    }
}

/// Waits until a node's log has this.
fn logged(cluster: &Servers, node: usize, words: &str) {
    let log: PathBuf = cluster.home(node).join("log");
    wait::until(&format!("{words:?} in {}", log.display()), wait::READY, || {
        fs::read_to_string(&log).ok()?.contains(words).then_some(())
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_a_node_that_was_killed_is_back_over_tls_though_strangers_hold_the_port() {
    let setup = Setup { settings: &settings("require"), prepare: &certify, ..Setup::default() };
    let mut cluster = Servers::start_with(3, &setup);
    secured(&cluster);
    let load = Writers::start(&cluster.addresses(), WRITERS);
    load.everyone(50);
    let killed = cluster::leader(&cluster);
    cluster.kill(killed);
    load.everyone(50);
    // Each begins to speak TLS and says no more: more of them than a node listens to.
    let begin = |_| {
        let mut stranger = TcpStream::connect(cluster.peer((killed + 1) % 3)).expect("a port");
        stranger.write_all(&[22, 3, 1]).expect("a few bytes");
        stranger
    };
    let strangers: Vec<TcpStream> = (0..200).map(begin).collect();
    Cluster::start(&mut cluster, killed);
    secured(&cluster);
    drop(strangers);
    cluster::ready(&cluster);
    load.everyone(50);
    writers::assert_kept(&cluster, &load.finish());
    cluster::agree(&cluster);
}

#[test]
fn who_has_no_certificate_of_the_authority_is_refused_until_it_has_one() {
    let setup = Setup { settings: &settings("require"), prepare: &certify, ..Setup::default() };
    let mut cluster = Servers::start_with(3, &setup);
    secured(&cluster);
    let mut stranger = Command::new("openssl");
    stranger.args(["s_client", "-connect", &cluster.peer(0).to_string()]).stdin(Stdio::null());
    let said = stranger.output().expect("openssl runs");
    assert!(!String::from_utf8_lossy(&said.stdout).contains("UNDERPIN"), "{said:?}");
    logged(&cluster, 0, "it showed no certificate");

    let home = cluster.home(2);
    cluster.kill(2);
    certify_by("others", &home);
    Cluster::start(&mut cluster, 2);
    logged(&cluster, 0, "its certificate is from another authority than those in `[peer_tls] ca`");
    logged(&cluster, 2, "its certificate is from another authority than those in `[peer_tls] ca`");

    cluster.kill(2);
    certify(&home);
    expire(&home);
    Cluster::start(&mut cluster, 2);
    logged(&cluster, 0, "its certificate has expired");
    logged(&cluster, 2, "the other side refused this node's certificate: it has expired");
    let page = http::get(cluster.http(0), "/readyz?verbose").expect("a page");
    assert_eq!(page.matches("to n3 (").count(), 2, "{page}");
    assert_eq!(page.matches("up, by TLS").count(), 2, "only to n2:\n{page}");

    // A new certificate is enough: nobody is started again.
    certify(&home);
    secured(&cluster);
    cluster::ready(&cluster);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_running_cluster_changes_over_to_tls_and_grows() {
    let mut cluster = Servers::start_of(3, 4);
    let load = Writers::start(&cluster.addresses(), WRITERS);
    load.everyone(20);
    for mode in ["prefer", "require"] {
        for node in 0..3 {
            let home = cluster.home(node);
            let file = home.join("underpin.toml");
            let text = fs::read_to_string(&file).expect("a configuration");
            let before = text.split("\n[peer_tls]").next().unwrap_or_default();
            certify(&home);
            fs::write(&file, before.to_owned() + &settings(mode)).expect("a configuration");
            cluster.process(node).expect("it runs").signal("TERM");
            let (status, said) = cluster.end_of(node);
            assert!(status.success(), "node {} ended with {status}:\n{said}", node + 1);
            load.everyone(20);
            Cluster::start(&mut cluster, node);
            cluster::ready(&cluster);
            cluster::caught_up(&cluster);
            load.everyone(20);
        }
        secured(&cluster);
    }
    let new = cluster.home(0).with_file_name("certs").join("node.pem");
    let new = new.to_str().expect("a path in UTF-8");
    cluster.join_with(1, &["--certificate", new]);
    secured(&cluster);
    load.everyone(20);
    cluster::ready(&cluster);
    writers::assert_kept(&cluster, &load.finish());
}
