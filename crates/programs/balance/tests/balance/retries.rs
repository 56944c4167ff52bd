//! A request that no server has received is not lost while any server accepts connections.

use crate::support::{BY_HYPER, HEAD, Server, free, hear, say, start};
use algorithms::balance::Algorithm;
use tokio::net::{TcpSocket, TcpStream};

#[tokio::test]
async fn no_request_is_lost_while_most_servers_refuse_connections() {
    let alive = Server::start("a").await;
    // A socket that is bound and does not listen refuses connections, and keeps its port.
    let dead = [(); 4].map(|()| {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        socket
    });
    let servers = dead.iter().map(|it| it.local_addr().expect("bound")).chain([alive.address]);
    let servers: Vec<String> = servers.map(|address| address.to_string()).collect();
    for (algorithm, way) in Algorithm::ALL.iter().flat_map(|it| [(it, ""), (it, BY_HYPER)]) {
        let (at, algorithm) = (free(), algorithm.name());
        let _balance = start(&format!(
            "[service.web]\nservers = {servers:?}\nalgorithm = \"{algorithm}\"\n\
             retry = {{ attempts = 1, budget-percent = 0 }}\n\
             [[http]]\nlisten = \"{at}\"\nservice = \"web\"\n{way}"
        ))
        .await;
        let mut client = TcpStream::connect(at).await.expect("somebody listens");
        for _ in 0..30 {
            say(&mut client, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi").await;
            let head = hear(&mut client, HEAD).await;
            assert!(head.starts_with("HTTP/1.1 200"), "{algorithm} {way}: {head}");
            assert_eq!(hear(&mut client, "i").await, "hi");
        }
    }
}
