//! A body that is read from one peer while it is written to the other, with its limits.
//!
//! The idle timeout belongs to the exchange, not to one direction: a gRPC stream on which only the
//! server speaks is not idle. So the two bodies of an exchange share a [`Progress`].

use super::headers::may_be_trailer;
use crate::net::alarm::Alarm;
use bytes::Bytes;
use h2::RecvStream;
use hyper::HeaderMap;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use std::collections::VecDeque;
use std::io::{Error, ErrorKind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The bytes of a request body that are kept for sending it again. A server that refuses a stream
/// can have taken no more than its initial window, which is 1 MiB or less in common servers.
const REPLAY_MAX: usize = (1 << 20) + (128 << 10);

type Polled = Poll<Option<Result<Frame<Bytes>, Error>>>;

/// Where the bytes of a body come from.
#[derive(Debug)]
pub enum Source {
    /// There is no body.
    Empty,
    /// An HTTP/1 connection.
    Http1(Incoming),
    /// An HTTP/2 stream.
    Http2(RecvStream),
}

impl Source {
    /// Whether nothing more will come.
    pub fn has_ended(&self) -> bool {
        match self {
            Source::Empty => true,
            Source::Http1(body) => body.is_end_stream(),
            Source::Http2(stream) => stream.is_end_stream(),
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Polled {
        match self {
            Source::Empty => Poll::Ready(None),
            Source::Http1(body) => Pin::new(body).poll_frame(cx).map_err(Error::other),
            Source::Http2(stream) => {
                let frame = match ready!(stream.poll_data(cx)) {
                    Some(data) => Some(data.and_then(|data| {
                        stream.flow_control().release_capacity(data.len())?;
                        Ok(Frame::data(data))
                    })),
                    None => ready!(stream.poll_trailers(cx))
                        .transpose()
                        .map(|trailers| trailers.map(Frame::trailers)),
                };
                Poll::Ready(frame).map_err(Error::other)
            }
        }
    }
}

/// How far a request body has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upload {
    Running,
    Complete,
    /// The client broke off, was silent, or sent too much.
    Failed(ErrorKind),
    /// The server's side stopped to take it.
    Abandoned,
}

/// What the request body and the response body of one exchange know of each other.
#[derive(Debug)]
pub struct Progress {
    upload: watch::Sender<Upload>,
    /// When bytes last passed in either direction.
    active_at: Mutex<Instant>,
    has_response: AtomicBool,
}

impl Progress {
    /// The state of the request body.
    pub fn upload(&self) -> Upload {
        *self.upload.borrow()
    }

    /// Waits until the request body is no longer running.
    pub async fn upload_ended(&self) {
        // `self` owns the sender, so the wait cannot fail.
        let _ = self.upload.subscribe().wait_for(|upload| *upload != Upload::Running).await;
    }

    fn active_at(&self) -> std::sync::MutexGuard<'_, Instant> {
        self.active_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A body on its way.
#[derive(Debug)]
pub struct Flow {
    source: Source,
    /// The bytes that may still come.
    allowed: u64,
    /// The bytes that must still come, if the head declared a length.
    expected: Option<u64>,
    has_ended: bool,
    idle: Duration,
    silent_since: Option<Instant>,
    alarm: Alarm,
    role: Role,
    replay: Replay,
}

#[derive(Debug)]
enum Role {
    /// The only body of its exchange.
    Alone,
    Request(Arc<Progress>),
    Response(Arc<Progress>),
}

#[derive(Debug, Default)]
struct Replay {
    /// A copy of what was read, while that can be sent again.
    copy: Option<(Vec<u8>, Option<HeaderMap>)>,
    /// Frames to return before reading on.
    queue: VecDeque<Frame<Bytes>>,
}

impl Flow {
    /// A body that may be silent for at most `idle`.
    pub fn new(source: Source, idle: Duration) -> Flow {
        Flow {
            source,
            allowed: u64::MAX,
            expected: None,
            has_ended: false,
            idle,
            silent_since: None,
            alarm: Alarm::default(),
            role: Role::Alone,
            replay: Replay::default(),
        }
    }

    /// Makes it a request body of at most `max` bytes, whose head declared `length`.
    pub fn of_request(mut self, length: Option<u64>, max: u64) -> (Flow, Arc<Progress>) {
        let progress = Arc::new(Progress {
            upload: watch::Sender::new(Upload::Running),
            active_at: Mutex::new(Instant::now()),
            has_response: AtomicBool::new(false),
        });
        (self.allowed, self.expected) = (max, length);
        self.role = Role::Request(Arc::clone(&progress));
        (self, progress)
    }

    /// Makes it the response body of an exchange, which has `progress` if its request has a body.
    pub fn of_response(mut self, progress: Option<Arc<Progress>>) -> Flow {
        if let Some(progress) = progress {
            progress.has_response.store(true, Relaxed);
            *progress.active_at() = Instant::now();
            self.role = Role::Response(progress);
        }
        self
    }

    /// The state of the exchange's request body.
    pub fn upload(&self) -> Upload {
        match &self.role {
            Role::Alone => Upload::Complete,
            Role::Request(progress) | Role::Response(progress) => progress.upload(),
        }
    }

    /// From now on keeps a copy of the start of the body, for [`Flow::rewind`].
    pub fn keep_copy(&mut self) {
        self.replay.copy = Some(Default::default());
    }

    /// Goes back to where [`Flow::keep_copy`] was called. Returns false if too much was read since.
    pub fn rewind(&mut self) -> bool {
        let Some((bytes, trailers)) = self.replay.copy.take() else { return false };
        let data = (!bytes.is_empty()).then(|| Frame::data(bytes.into()));
        for frame in trailers.map(Frame::trailers).into_iter().chain(data) {
            self.replay.queue.push_front(frame);
        }
        true
    }

    /// Whether every frame was returned.
    pub fn is_end_stream(&self) -> bool {
        self.replay.queue.is_empty() && (self.has_ended || self.source.has_ended())
    }

    pub fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Http1(body) if self.replay.queue.is_empty() => body.size_hint(),
            _ => SizeHint::default(),
        }
    }

    /// The next frame.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Polled {
        let polled = match self.replay.queue.pop_front() {
            Some(frame) => Some(Ok(frame)),
            None if self.has_ended => None,
            None => ready!(self.poll_source(cx)),
        };
        match &polled {
            Some(Ok(frame)) => self.copy(frame),
            Some(Err(error)) => self.report(Upload::Failed(error.kind())),
            None => {}
        }
        // hyper reads no further than the declared length.
        if self.has_ended || self.source.has_ended() || self.expected == Some(0) {
            self.report(Upload::Complete);
        }
        Poll::Ready(polled)
    }

    fn poll_source(&mut self, cx: &mut Context<'_>) -> Polled {
        let Poll::Ready(frame) = self.source.poll(cx) else {
            return self.poll_silence(cx).map(|()| Some(Err(ErrorKind::TimedOut.into())));
        };
        self.silent_since = None;
        if let Role::Request(progress) | Role::Response(progress) = &self.role {
            *progress.active_at() = Instant::now();
        }
        let Some(mut frame) = frame.transpose()? else {
            self.has_ended = true;
            return Poll::Ready(None);
        };
        if let Some(trailers) = frame.trailers_mut() {
            let forbidden = trailers.keys().filter(|name| !may_be_trailer(name.as_str()));
            for name in forbidden.cloned().collect::<Vec<_>>() {
                trailers.remove(name);
            }
            self.has_ended = true;
        }
        let bytes = frame.data_ref().map_or(0, Bytes::len) as u64;
        self.allowed = self.allowed.checked_sub(bytes).ok_or(ErrorKind::FileTooLarge)?;
        self.expected = self.expected.map(|expected| expected.saturating_sub(bytes));
        Poll::Ready(Some(Ok(frame)))
    }

    /// Ready when nothing has passed in either direction for the idle timeout.
    fn poll_silence(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut since = *self.silent_since.get_or_insert_with(Instant::now);
        if let Role::Request(progress) | Role::Response(progress) = &self.role {
            since = since.max(*progress.active_at());
        }
        self.alarm.poll(cx, since + self.idle)
    }

    fn copy(&mut self, frame: &Frame<Bytes>) {
        let Some((bytes, trailers)) = &mut self.replay.copy else { return };
        let data = frame.data_ref().map_or(&[][..], |data| data);
        let has_response =
            matches!(&self.role, Role::Request(progress) if progress.has_response.load(Relaxed));
        if has_response || bytes.len() + data.len() > REPLAY_MAX {
            self.replay.copy = None;
        } else {
            bytes.extend_from_slice(data);
            *trailers = frame.trailers_ref().cloned();
        }
    }

    /// Records how a request body ended. The first report counts.
    fn report(&self, end: Upload) {
        if let Role::Request(progress) = &self.role
            && progress.upload() == Upload::Running
        {
            progress.upload.send_replace(end);
        }
    }
}

impl Drop for Flow {
    fn drop(&mut self) {
        self.report(if self.is_end_stream() { Upload::Complete } else { Upload::Abandoned });
    }
}
