//! A client's connection to its coordinator, on which requests and answers are lost or late.
//!
//! A client that gives up on a request opens a new connection. The request may still arrive on the
//! old one, long after it was repeated.

use super::cluster::{BROKERS, Cluster};
use crate::wire::codec::{Codec, Field};
use crate::wire::*;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

/// After these, a client looks for the coordinator again and repeats its request.
const RETRIABLE: [Code; 4] = [
    Code::NOT_COORDINATOR,
    Code::COORDINATOR_NOT_AVAILABLE,
    Code::COORDINATOR_LOAD_IN_PROGRESS,
    Code::CONCURRENT_TRANSACTIONS,
];

pub struct Link {
    cluster: Arc<Cluster>,
    coordinator: FindCoordinatorRequest,
    stream: Option<DuplexStream>,
    /// When the client last gave up on a request that may still arrive.
    abandoned_at: Option<Duration>,
}

impl Link {
    pub fn to_group(cluster: &Arc<Cluster>) -> Link {
        Link::new(cluster, super::GROUP, 0)
    }

    pub fn to_transactions(cluster: &Arc<Cluster>, id: &str) -> Link {
        Link::new(cluster, id, 1)
    }

    /// Sends a request once. There is no answer if it was lost or has a retriable `error`.
    pub async fn call<T: Field>(
        &mut self,
        (api, version): (Api, i16),
        request: impl Field,
        error: fn(&T) -> Code,
    ) -> Option<T> {
        let stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.find().await?,
        };
        let (stream, response) = self.exchange(stream, api, version, request).await?;
        self.stream = (!RETRIABLE.contains(&error(&response))).then_some(stream);
        self.stream.is_some().then_some(response)
    }

    /// Whether the coordinator may have got a request out of order lately, or may still get one.
    pub fn may_be_overtaken(&self) -> bool {
        self.abandoned_at.is_some_and(|at| self.cluster.db.now() < at + 5 * self.cluster.session)
    }

    fn new(cluster: &Arc<Cluster>, key: &str, kind: i8) -> Link {
        let coordinator = FindCoordinatorRequest { key: key.into(), kind, ..default() };
        Link { cluster: cluster.clone(), coordinator, stream: None, abandoned_at: None }
    }

    async fn find(&mut self) -> Option<DuplexStream> {
        let (any, request) = (1 + self.cluster.draw(BROKERS), self.coordinator.clone());
        let stream = self.cluster.dial(any)?;
        let (_, found): (_, FindCoordinatorResponse) =
            self.exchange(stream, Api::FindCoordinator, 3, request).await?;
        let stream =
            self.cluster.dial((found.error == Code::NONE).then_some(found.node as u64)?)?;
        Some(self.exchange::<ApiVersionsResponse>(stream, Api::ApiVersions, 0, false).await?.0)
    }

    async fn exchange<T: Field>(
        &mut self,
        stream: DuplexStream,
        api: Api,
        version: i16,
        request: impl Field,
    ) -> Option<(DuplexStream, T)> {
        let cluster = self.cluster.clone();
        let is_commit = matches!(api, Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn);
        let is_late = cluster.fails(if is_commit { 6 } else { 40 });
        let patience = match api {
            _ if is_late && cluster.draw(4) > 0 => Duration::from_millis(20),
            _ if cluster.is_calm() => Duration::from_secs(10),
            Api::JoinGroup | Api::SyncGroup => 3 * cluster.session,
            _ => cluster.session / 2,
        };
        let frame = api.request(version, 0, "client", request);
        let travel = cluster.db.spawn(travel(cluster.clone(), stream, frame, is_late));
        let Some(answer) = cluster.db.within(patience, travel).await else {
            cluster.history.count("late requests");
            self.abandoned_at = Some(cluster.db.now());
            return None;
        };
        let (stream, frame) = answer?;
        let mut input = Codec::reader(frame.into(), version, api.is_flexible(version));
        input.read::<i32>().unwrap();
        input.tagged_fields().unwrap();
        Some((stream, input.read().unwrap()))
    }
}

/// Carries a request and its answer, even if the client has died or given up.
async fn travel(
    cluster: Arc<Cluster>,
    mut stream: DuplexStream,
    request: Vec<u8>,
    is_late: bool,
) -> Option<(DuplexStream, Vec<u8>)> {
    cluster.pause(if is_late { [400, 2_500][cluster.draw(2) as usize] } else { 4 }).await;
    if cluster.fails(100) {
        return None;
    }
    stream.write_all(&request).await.ok()?;
    let mut answer = vec![0; stream.read_u32().await.ok()? as usize];
    stream.read_exact(&mut answer).await.ok()?;
    (!cluster.fails(30)).then_some((stream, answer))
}
