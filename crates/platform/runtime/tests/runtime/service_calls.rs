//! Calls between services, on real sockets.

use crate::common::{Trio, until};
use base::{Bytes, NodeId};
use handle::peers::CallError;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Barrier;
use underpin_runtime::{Limits, PeerKeys, PeerTls, ServiceCalls};

const PATIENCE: Duration = Duration::from_secs(120);
const TWO: NodeId = NodeId(2);

fn start(trio: &Trio, node: u64) -> Arc<ServiceCalls> {
    let cluster = trio.servers[&NodeId(node)].cluster();
    until("links", || cluster.links().iter().filter(|link| link.up).count() == 4);
    Arc::new(ServiceCalls::start(cluster))
}

fn tls() -> PeerTls {
    let made = rcgen::generate_simple_self_signed(["underpin".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    #[allow(deprecated, reason = "the product uses the same provider")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let dials = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let dials = dials.with_safe_default_protocol_versions().unwrap();
    let dials = dials.with_root_certificates(roots).with_no_client_auth();
    let accepts = ServerConfig::builder_with_provider(provider);
    let accepts = accepts.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let accepts = accepts.with_single_cert(vec![made.cert.der().clone()], key.into()).unwrap();
    let keys = PeerKeys { dials: Arc::new(dials), accepts: Arc::new(accepts) };
    PeerTls { required: true, keys: Arc::new(Mutex::new(keys)) }
}

#[tokio::test]
async fn many_calls_of_all_sizes_are_in_flight_together() {
    let services = ["echo", "echo.unchecked"].into_iter();
    for (service, tls) in services.flat_map(|it| [(it, None), (it, Some(tls()))]) {
        let trio = Trio::start_with_tls("calls", Limits::default(), tls);
        let (one, two) = (start(&trio, 1), start(&trio, 2));
        let sizes: Vec<usize> = (0..200).map(|n| n * 701).chain([17 << 20, 0]).collect();
        let all_arrived = Arc::new(Barrier::new(sizes.len()));
        two.serve(
            service,
            Arc::new(move |from, request| {
                let all_arrived = Arc::clone(&all_arrived);
                Box::pin(async move {
                    all_arrived.wait().await;
                    [&[from as u8], &request[..]].concat().into()
                })
            }),
        );
        tokio::task::yield_now().await;
        let call = |size: usize| {
            let (one, request) = (Arc::clone(&one), Bytes::from(vec![size as u8; size]));
            tokio::spawn(async move {
                let answer = one.call(TWO, service, request.clone(), PATIENCE).await.unwrap();
                assert!(answer[0] == 1 && answer[1..] == request, "the call with {size} bytes");
            })
        };
        for task in sizes.into_iter().map(call).collect::<Vec<_>>() {
            task.await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_failure_says_whether_the_handler_may_have_run() {
    let mut trio = Trio::start("call-failures");
    let (one, two) = (start(&trio, 1), start(&trio, 2));
    let call = |to, service| one.call(to, service, Bytes::new(), PATIENCE);
    let (entered, mut has_entered) = tokio::sync::mpsc::unbounded_channel();
    two.serve("panic", Arc::new(|_, _| Box::pin(async { panic!("as the test wants") })));
    two.serve(
        "hang",
        Arc::new(move |_, _| {
            entered.send(()).unwrap();
            Box::pin(std::future::pending())
        }),
    );
    tokio::task::yield_now().await;
    assert!(matches!(call(TWO, "missing").await, Err(CallError::NotDone(_))));
    assert!(matches!(call(NodeId(9), "hang").await, Err(CallError::NotDone(_))));
    assert!(matches!(call(TWO, "panic").await, Err(CallError::Unknown(_))));

    let kill = async {
        has_entered.recv().await;
        trio.servers.remove(&TWO);
    };
    let (interrupted, ()) = tokio::join!(call(TWO, "hang"), kill);
    assert!(matches!(interrupted, Err(CallError::Unknown(_))));
    assert!(matches!(call(TWO, "hang").await, Err(CallError::NotDone(_))));

    trio.restart(TWO);
    let two = start(&trio, 2);
    two.serve("hang", Arc::new(|_, _| Box::pin(async { "back".into() })));
    assert_eq!(two.call(TWO, "hang", Bytes::new(), PATIENCE).await, Ok("back".into()));
    let answered = async {
        while call(TWO, "hang").await != Ok("back".into()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, answered).await.unwrap();
}
