//! A body that never ends by itself: what watchers are told, as server-sent events.

use crate::Site;
use crate::exchange::Exchange;
use crate::redis::Words;
use crate::watch::{ask_while_allowed, json_of};
use api::watch::{Seen, Watch};
use axum::body::HttpBody;
use base::Bytes;
use hyper::body::Frame;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

type Asked = Pin<Box<dyn Future<Output = Option<Seen>> + Send>>;

/// Who watches. It is checked again whenever there is something to tell.
#[derive(Clone)]
pub(crate) struct Watcher {
    pub exchange: Exchange,
    /// The command that it must be allowed.
    pub command: Words,
    pub user: Bytes,
    /// The incarnation of that user when the watch began.
    pub incarnation: Option<u64>,
}

/// Asks again and again; ends when no node answers, and the client comes again.
pub(crate) struct Events {
    site: Arc<Site>,
    watch: Watch,
    watcher: Watcher,
    asked: Asked,
}

fn next(site: &Arc<Site>, watch: &Watch, watcher: &Watcher) -> Asked {
    // A new client is told at once where it begins, so that it can go on elsewhere.
    let wait_ms = if watch.after.is_some() { watch.wait_ms } else { 0 };
    let (site, watch) = (Arc::clone(site), Watch { wait_ms, ..watch.clone() });
    let watcher = watcher.clone();
    Box::pin(async move { ask_while_allowed(&site, watch, watcher).await.ok() })
}

impl Events {
    pub(crate) fn new(site: Arc<Site>, watch: Watch, watcher: Watcher) -> Events {
        let asked = next(&site, &watch, &watcher);
        Events { site, watch, watcher, asked }
    }
}

impl HttpBody for Events {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let Poll::Ready(seen) = self.asked.as_mut().poll(context) else { return Poll::Pending };
        let Some(seen) = seen else { return Poll::Ready(None) };
        self.watch.after = Some(seen.version.clone());
        self.asked = next(&self.site, &self.watch, &self.watcher);
        let event = match seen.changes.is_empty() && !seen.read_again {
            // A comment: somebody is there.
            true => format!("id: {}\n:\n\n", seen.version),
            false => format!("id: {}\ndata: {}\n\n", seen.version, json_of(&seen)),
        };
        Poll::Ready(Some(Ok(Frame::data(event.into()))))
    }
}
