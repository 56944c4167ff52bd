//! For how long Metadata lists a broker that is down.

use super::*;

#[tokio::test(start_paused = true)]
async fn an_outage_is_timed_although_no_client_asks() {
    let brokers = Brokers::start().await;
    let stay = async |alive, seconds| {
        brokers.cluster.network().update(3, |node| node.alive = alive);
        tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
    };
    let listed = async || {
        let (mut client, request) = (brokers.connect(1).await, MetadataRequest::default());
        let answer: MetadataResponse = client.call(Api::Metadata, 1, request).await;
        Vec::from_iter(answer.brokers.iter().map(|broker| broker.id))
    };
    stay(false, 80).await;
    assert_eq!(listed().await, [1, 2]);
    stay(true, 20).await;
    stay(false, 10).await;
    assert_eq!(listed().await, [1, 2, 3]);
}
