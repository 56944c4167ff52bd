//! One client's connection.
//!
//! Answers leave in the order of the requests. Produce requests run side by side, so that a
//! producer's batches share syncs; those of one partition keep their order in a [`topics::Pipeline`].
//! Any other request waits for those before it, and runs alone.
//!
//! A request beyond its user's quota is served, as in Kafka. Its answer has a throttle time, during
//! which nothing more is read.
//!
//! A node that is cut off from the majority closes its connections. No error code makes every
//! client refresh its metadata and leave, but a lost connection does.

use crate::api::{self, Call, Reading, produce::Pipelines};
use crate::broker::Broker;
use crate::frames::{Frame, Frames};
use crate::sasl::Login;
use crate::transactions::channel::Origin;
use crate::wire::codec::Malformed;
use crate::wire::{Api, Request, Rope};
use handle::Task;
use kit::quota::{Limit, Usage};
use kit::resources::{self, Interrupt};
use kit::{Caller, Connection, Stream};
use std::collections::VecDeque;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

/// How many Produce requests of one connection run at once.
const PRODUCING_MAX: usize = 64;
/// How long a connection may stay silent, as in Kafka.
const IDLE: Duration = Duration::from_secs(600);
/// How long a client may take to log in, to send one large request, or to take one answer.
const STALLED: Duration = Duration::from_secs(60);
/// The longest throttle time. Clients give up on a request after 30 seconds.
const THROTTLE_MAX: Duration = Duration::from_secs(20);

/// Why a connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Close {
    /// The client has gone, or it is to connect again.
    Quietly,
    /// The client has broken the protocol, which has no answer for that.
    Malformed(Malformed),
    /// The node has ended a request. The protocol has no answer for that either.
    Interrupted(Interrupt),
}

impl From<Interrupt> for Close {
    fn from(why: Interrupt) -> Close {
        Close::Interrupted(why)
    }
}

impl From<Malformed> for Close {
    fn from(why: Malformed) -> Close {
        Close::Malformed(why)
    }
}

/// An answer's frame. It is empty if the request gets none.
pub type Answer = Result<Rope, Close>;

struct Session {
    broker: Arc<Broker>,
    stream: Box<dyn Stream>,
    connection: Connection,
    origin: Origin,
    login: Login,
    usage: Usage,
    /// How long nothing is read after the request at hand.
    throttle: Duration,
    frames: Frames,
    producing: VecDeque<Task<Answer>>,
    pipelines: Pipelines,
    reading: Reading,
}

/// Serves a connection until it ends.
pub async fn serve(broker: Arc<Broker>, stream: Box<dyn Stream>, connection: Connection) {
    if broker.db.is_cut_off() {
        return;
    }
    broker.first_client.notify_one();
    let mut session = Session {
        origin: Origin::new(&broker.db).await,
        login: Login::default(),
        usage: Usage::default(),
        throttle: Duration::ZERO,
        frames: Frames::new(connection.client.clone()),
        producing: VecDeque::new(),
        pipelines: Pipelines::default(),
        reading: Reading::default(),
        broker,
        stream,
        connection,
    };
    // Some clients begin with a request that is larger than one before a login may be.
    session.login.try_without_credentials(&session.broker.context, &session.connection).await;
    let Err(close) = session.run().await;
    let why = match close {
        Close::Quietly => return,
        Close::Interrupted(why) => why.to_string(),
        Close::Malformed(Malformed(why)) => {
            session.broker.metrics.malformed.add(1);
            why.to_owned()
        }
    };
    tracing::debug!(client = %session.connection.address, why, "closed a Kafka connection");
}

impl Session {
    async fn run(&mut self) -> Result<std::convert::Infallible, Close> {
        let db = self.broker.db.clone();
        let (mut active_at, mut stop_guard) = (db.now(), None);
        loop {
            drop(stop_guard.take_if(|_| self.producing.is_empty()));
            let is_known = self.login.is_done();
            let user = self.login.caller().map(|caller| caller.user);
            let was_holding = self.frames.is_holding_memory();
            let patience = if is_known && !was_holding { IDLE } else { STALLED };
            let has_room = self.producing.len() < PRODUCING_MAX;
            let oldest = async {
                match self.producing.front_mut() {
                    Some(task) => task.await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                answer = oldest => {
                    self.producing.pop_front();
                    self.send(answer?).await?;
                }
                frame = self.frames.advance(&mut self.stream, user.as_deref()), if has_room => {
                    match frame? {
                        Some(Frame { bytes, request }) => {
                            let Some(guard) = self.connection.client.delay_stop() else {
                                return self.pause().await.and(Err(Close::Quietly));
                            };
                            stop_guard = Some(guard);
                            request.scope(Box::pin(self.handle(bytes, &request))).await?;
                            request.interruption().map_or(Ok(()), Err)?;
                        }
                        None if was_holding == self.frames.is_holding_memory() => continue,
                        None => {}
                    }
                }
                () = db.sleep((active_at + patience).saturating_sub(db.now())) => {
                    return Err(Close::Quietly);
                }
            }
            if !self.throttle.is_zero() {
                Box::pin(self.pause()).await?;
            }
            active_at = db.now();
        }
    }

    /// Counts the connection as one of its user's. Kafka has no error for too many, and closes them.
    fn connect(&self, caller: &Caller) -> Result<(), Close> {
        let users = self.broker.context.users();
        let is_admitted = !users.is_shut_out(caller) && self.usage.connect(users, caller).is_ok();
        if is_admitted { Ok(()) } else { Err(Close::Quietly) }
    }

    /// Counts a request of `bytes`, and returns its throttle time in milliseconds.
    fn count(&mut self, caller: &Caller, api: Api, bytes: usize) -> Result<i32, Close> {
        self.connect(caller)?;
        let for_bytes = self.usage.charge(Limit::Bytes, bytes);
        self.throttle = self.usage.charge(Limit::Requests, 1);
        // A group's heartbeats must not wait for its records.
        if matches!(api, Api::Produce | Api::Fetch | Api::ShareFetch) {
            self.throttle = self.throttle.max(for_bytes);
        }
        self.throttle = self.throttle.min(THROTTLE_MAX);
        Ok(self.throttle.as_millis() as i32)
    }

    /// Sends the outstanding answers, and waits for the throttle time.
    async fn pause(&mut self) -> Result<(), Close> {
        while let Some(task) = self.producing.pop_front() {
            self.send(task.await?).await?;
        }
        self.broker.db.sleep(std::mem::take(&mut self.throttle)).await;
        Ok(())
    }

    async fn handle(
        &mut self,
        bytes: bytes::Bytes,
        running: &resources::Request,
    ) -> Result<(), Close> {
        let (broker, connection) = (self.broker.clone(), self.connection.clone());
        broker.metrics.requests.add(1);
        if broker.db.is_cut_off() {
            return self.pause().await.and(Err(Close::Quietly));
        }
        if self.login.expects_bare_token() {
            let answer = self.login.bare_token(&broker.context, &connection, &bytes).await;
            self.login.caller().map_or(Ok(()), |caller| self.connect(&caller))?;
            return self.send(answer?).await;
        }
        let length = bytes.len();
        let mut request = Request::parse(bytes)?;
        let mut header = request.header;
        let client_id = &request.client_id[..request.client_id.floor_char_boundary(100)];
        running.list(format!("{:?} from {client_id}", header.api));
        if header.api != Api::Produce {
            while let Some(task) = self.producing.pop_front() {
                self.send(task.await?).await?;
            }
        }
        if self.producing.is_empty() {
            self.pipelines.shrink();
        }
        let answer = match header.api {
            Api::ApiVersions => header.answer(api::cluster::api_versions(header.is_supported)),
            Api::SaslHandshake => {
                header.answer(self.login.handshake(request.body()?, header.version))
            }
            Api::SaslAuthenticate => {
                let answer = self.login.authenticate(&broker.context, &connection, request.body()?);
                let answer = answer.await?;
                self.login.caller().map_or(Ok(()), |caller| self.connect(&caller))?;
                header.answer(answer)
            }
            _ => {
                self.login.try_without_credentials(&broker.context, &connection).await;
                let caller = self.login.caller().ok_or(Close::Quietly)?;
                header.throttle_ms = self.count(&caller, header.api, length)?;
                let call = Call {
                    caller,
                    client_id: std::mem::take(&mut request.client_id),
                    origin: self.origin,
                    tls: connection.tls,
                    is_late: false.into(),
                    broker,
                    header,
                };
                if header.api == Api::Produce {
                    let produce = api::produce::begin(call, request.body()?, &mut self.pipelines)?;
                    let running = running.clone();
                    let produce = async move { running.scope(pin!(produce)).await };
                    self.producing.push_back(self.broker.db.spawn(produce));
                    return Ok(());
                }
                // Only a fetch can be given up at any point.
                let answer = tokio::select! {
                    biased;
                    answer = api::answer(&call, request, &mut self.reading) => answer?,
                    why = running.interrupted(), if header.api == Api::Fetch => Err(why)?,
                };
                if call.is_late.into_inner() {
                    return self.send(answer).await.and(Err(Close::Quietly));
                }
                answer
            }
        };
        self.send(answer).await?;
        if self.login.has_failed() { Err(Close::Quietly) } else { Ok(()) }
    }

    async fn send(&mut self, frame: Rope) -> Result<(), Close> {
        self.usage.charge(Limit::Bytes, frame.len());
        let write = async {
            frame.write_to(&mut self.stream).await?;
            self.stream.flush().await
        };
        match self.broker.db.within(STALLED, write).await {
            Some(Ok(())) => Ok(()),
            Some(Err(_)) | None => Err(Close::Quietly),
        }
    }
}
