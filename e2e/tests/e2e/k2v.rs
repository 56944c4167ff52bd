//! The requests that Garage's K2V documents, as its client for Rust sends them: signed, and bodies of JSON without
//! a type.

use serde_json::{Value, json};
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::{http, wait};

const SIGNED: &str = "Authorization: AWS4-HMAC-SHA256 Credential=GK1/20260101/garage/k2v/aws4_request, \
                      SignedHeaders=host, Signature=00\r\nAccept: application/octet-stream, application/json\r\n";

#[derive(Debug)]
struct Page {
    code: u16,
    token: String,
    kind: String,
    body: String,
}

impl Page {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

fn ask(node: SocketAddr, method: &str, path: &str, token: &str, body: &str) -> Page {
    let header = match token {
        "" => SIGNED.to_owned(),
        token => format!("{SIGNED}X-Garage-Causality-Token: {token}\r\n"),
    };
    let page = http::send_with(node, method, &format!("/v1/k2v/{path}"), &header, body);
    let page = page.expect("an answer");
    let (head, body) = page.split_once("\r\n\r\n").expect("a header");
    let line = |name: &str| {
        let lines = head.lines().filter_map(|line| line.split_once(": "));
        let mut named = lines.filter(|(line, _)| line.eq_ignore_ascii_case(name));
        named.next().map(|(_, value)| value.to_owned()).unwrap_or_default()
    };
    let code = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a code");
    Page {
        code,
        token: line("x-garage-causality-token"),
        kind: line("content-type"),
        body: body.to_owned(),
    }
}

const INBOX: &str = "mail/mailboxes?sort_key=INBOX";

#[test]
fn items_are_written_read_waited_for_and_deleted_as_k2v_documents() {
    let mut servers = Servers::start(3);
    servers.tell(0, &["bucket", "create", "mail", "--leaderless", "--replicas", "3"]);
    let nodes = [0, 1, 2].map(|node| servers.http(node));
    for node in nodes {
        wait::until("the bucket everywhere", wait::READY, || {
            (ask(node, "PUT", "mail/ready?sort_key=yes", "", "yes").code == 200).then_some(())
        });
    }

    assert_eq!(ask(nodes[0], "GET", INBOX, "", "").code, 404);
    assert_eq!(ask(nodes[0], "PUT", INBOX, "", "one").code, 200);
    let one = ask(nodes[1], "GET", INBOX, "", "");
    assert_eq!((one.code, &one.kind[..], &one.body[..]), (200, "application/octet-stream", "one"));

    // Two that have both read the same replace it, and not each other.
    assert_eq!(ask(nodes[1], "PUT", INBOX, &one.token, "two").code, 200);
    assert_eq!(ask(nodes[2], "PUT", INBOX, &one.token, "three").code, 200);
    let both = ask(nodes[0], "GET", INBOX, "", "");
    assert_eq!((both.code, &both.kind[..]), (200, "application/json"), "{both:?}");
    assert_eq!(both.json(), json!(["dHdv", "dGhyZWU="]));

    // Who waits is told of the next write.
    let poll = format!("{INBOX}&causality_token={}&timeout=20", escaped(&both.token));
    let waits = thread::spawn(move || ask(nodes[2], "GET", &poll, "", ""));
    thread::sleep(Duration::from_millis(300));
    assert_eq!(ask(nodes[0], "PUT", INBOX, &both.token, "four").code, 200);
    let four = waits.join().expect("an answer");
    assert_eq!((four.code, &four.body[..]), (200, "four"));
    let poll = format!("{INBOX}&causality_token={}&timeout=1", escaped(&four.token));
    assert_eq!(ask(nodes[1], "GET", &poll, "", "").code, 304);

    assert_eq!(ask(nodes[1], "DELETE", INBOX, "", "").code, 400, "what is to be deleted?");
    assert_eq!(ask(nodes[1], "DELETE", INBOX, &four.token, "").code, 204);
    let gone = ask(nodes[2], "GET", INBOX, "", "");
    assert!(gone.code == 204 && !gone.token.is_empty(), "{gone:?}");

    let items = json!([
        { "pk": "keys", "sk": "a", "ct": null, "v": "YQ==" },
        { "pk": "keys", "sk": "b", "ct": null, "v": "Yg==" },
    ]);
    assert_eq!(ask(nodes[0], "POST", "mail", "", &items.to_string()).code, 200);
    let one = |sort: &str| json!({ "partitionKey": "keys", "start": sort, "singleItem": true });
    let searches = json!([one("a"), one("b"), one("c")]).to_string();
    let found = ask(nodes[1], "POST", "mail?search", "", &searches).json();
    let values = [0, 1, 2].map(|at| found[at]["items"][0]["v"].clone());
    assert_eq!(values, [json!(["YQ=="]), json!(["Yg=="]), Value::Null]);
    let deleted = ask(nodes[2], "POST", "mail?delete", "", &searches).json();
    assert_eq!([0, 1, 2].map(|at| deleted[at]["deletedItems"].clone()), [1, 1, 0].map(Value::from));
    assert_eq!(ask(nodes[0], "GET", "mail/keys?sort_key=a", "", "").code, 204);

    let ranges = ask(nodes[0], "POST", "mail?search", "", r#"[{"partitionKey": "keys"}]"#);
    assert!(ranges.code == 400 && ranges.body.contains("singleItem"), "{ranges:?}");
    assert_eq!(ask(nodes[0], "GET", "nobody/x?sort_key=y", "", "").code, 404);

    // A node that is left alone serves those for whom one copy is enough.
    let item = |method, quorum: &str, body| {
        ask(nodes[0], method, &format!("mail/alone?sort_key=a&{quorum}"), "", body)
    };
    let wrong = item("GET", "r=many", "");
    assert!(wrong.code == 400 && wrong.body.contains("r=many"), "{wrong:?}");
    assert_eq!(item("PUT", "w=3", "everywhere").code, 200);
    servers.kill(1);
    servers.kill(2);
    wait::until("two copies to be too many", wait::READY, || {
        (item("GET", "", "").code == 503).then_some(())
    });
    assert_eq!(item("GET", "r=1", "").body, "everywhere");
    assert_eq!(item("PUT", "r=1&w=1", "here").code, 200);
    assert_eq!(ask(nodes[0], "POST", "mail?search&r=1", "", &searches).code, 200);
    assert!(matches!(item("PUT", "r=1&w=2", "twice").code, 503 | 504));
}

/// Tokens may have letters that mean something in a query.
fn escaped(token: &str) -> String {
    token.replace('%', "%25").replace('+', "%2B").replace('&', "%26").replace('=', "%3D")
}
