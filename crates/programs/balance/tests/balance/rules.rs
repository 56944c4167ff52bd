//! Header rules, path prefixes and trusted proxies.

use crate::support::{HEAD, Stage, header, hear, say};

/// The head that the server gets for a request, and the head that the client gets back.
async fn exchange(stage: &Stage, target: &str, headers: &str) -> (String, String) {
    let request = format!("GET {target} HTTP/1.1\r\nHost: test\r\n{headers}\r\n");
    let (mut client, mut server) = (stage.client(&request).await, stage.accept().await);
    let at_server = hear(&mut server, HEAD).await;
    say(&mut server, "HTTP/1.1 204 OK\r\nServer: a\r\nVary: a\r\nConnection: close\r\n\r\n").await;
    (at_server, hear(&mut client, HEAD).await)
}

#[tokio::test]
async fn headers_are_removed_set_and_added_by_listener_and_route() {
    let rules = r#"
        request-headers = { remove = ["X-Debug"], set = { X-Who = "{scheme}://{host} {client}" } }
        response-headers = { remove = ["Server"], add = { Vary = "b" } }
        [[http.route]]
        path = "/app"
        service = "web"
        request-headers.set = { Host = "inner", X-Who = "app" }"#;
    let stage = Stage::start("", rules).await;
    let (request, response) = exchange(&stage, "/", "X-Debug: 1\r\nX-Who: forged\r\n").await;
    assert_eq!(header(&request, "x-debug"), None);
    assert_eq!(header(&request, "x-who"), Some("http://test 127.0.0.1"));
    assert_eq!(header(&response, "server"), None);
    assert!(response.contains("vary: a\r\nvary: b\r\n"), "{response}");
    let (request, _) = exchange(&stage, "/app", "X-Debug: 1\r\n").await;
    let seen = ["host", "x-forwarded-host", "x-who", "x-debug"].map(|it| header(&request, it));
    assert_eq!(seen, [Some("inner"), Some("test"), Some("app"), None]);
}

#[tokio::test]
async fn a_path_prefix_is_stripped_or_replaced() {
    let routes = r#"route = [
        { path = "/api", service = "web", strip-prefix = true },
        { path = "/old/", service = "web", rewrite-prefix = "/new/v2" },
    ]"#;
    let stage = Stage::start("", routes).await;
    for (target, expected) in [
        ("/api/a%20b?c=/api", "/a%20b?c=/api"),
        ("/api", "/"),
        ("/api?a", "/?a"),
        ("/apis", "/apis"),
        ("/old", "/new/v2"),
        ("/old/a/", "/new/v2/a/"),
    ] {
        let (request, _) = exchange(&stage, target, "").await;
        assert!(request.starts_with(&format!("GET {expected} ")), "{target}: {request}");
    }
    for target in ["/old/../a", "/old/%2E%2e/a", "/old/..%2fa", "/old/..;/a"] {
        let mut client = stage.client(&format!("GET {target} HTTP/1.1\r\nHost: a\r\n\r\n")).await;
        assert!(hear(&mut client, HEAD).await.starts_with("HTTP/1.1 400"), "{target}");
    }
}

#[tokio::test]
async fn forwarded_headers_count_only_from_trusted_proxies() {
    let claims = "X-Forwarded-For: 192.0.2.1, 192.0.2.2\r\nX-Forwarded-For: 10.0.0.1\r\n\
                  X-Forwarded-Proto: https\r\nX-Forwarded-Host: shop\r\nX-Forwarded-Port: 443\r\n";
    let all = "192.0.2.1, 192.0.2.2, 10.0.0.1, 127.0.0.1";
    for (trusted, expected) in [
        (r#"["127.0.0.1", "10.0.0.0/8"]"#, [all, "https", "shop", "443", "192.0.2.2"]),
        (r#"["10.0.0.0/8"]"#, ["127.0.0.1", "http", "test", "", "127.0.0.1"]),
        ("[]", [all, "http", "test", "443", "127.0.0.1"]),
    ] {
        let rules = format!("trusted-proxies = {trusted}\nrequest-headers.set.ip = \"{{client}}\"");
        let (request, _) = exchange(&Stage::start("", &rules).await, "/", claims).await;
        let names =
            ["x-forwarded-for", "x-forwarded-proto", "x-forwarded-host", "x-forwarded-port", "ip"];
        assert_eq!(names.map(|it| header(&request, it).unwrap_or("")), expected, "{trusted}");
    }
}
