//! Sends an object's bytes, and reads ahead only for a client that keeps up.
//!
//! A fragment is verified as a whole, so each download holds the one that it is sending. Reading
//! ahead holds more, which is of no use to a slow client. It also stops when memory is short.

use crate::error::Result;
use crate::namespace::objects::Download;
use bytes::Bytes;
use chunks::{FRAGMENT_BYTES, READ_AHEAD};
use futures_util::stream::{self, BoxStream, StreamExt};
use kit::metrics::Counter;
use kit::resources::memory::{self, Charge};
use s3s::dto::StreamingBlob;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A client keeps up if it takes a fragment within this time, which is 10 MiB/s.
const KEEPS_UP: Duration = Duration::from_millis(100);

struct Paced {
    download: Download,
    /// For the fragments that are read ahead.
    charge: Charge,
    /// When the client was given the last piece.
    given_at: Instant,
}

/// A download as a body. Its first bytes are read now, so that a failure still has a status.
pub async fn stream(download: Download, sent: Counter) -> Result<StreamingBlob> {
    let mut is_long = false;
    if let Download::Blobs(reader) = &download {
        let bytes = reader.unrequested_bytes();
        is_long = bytes > FRAGMENT_BYTES as u64;
        // From then on, the answer is charged for the piece that it is sending.
        memory::hold_for_answer(bytes.min(FRAGMENT_BYTES as u64) as usize).await?;
    }
    let mut paced = Paced { download, charge: Charge::default(), given_at: Instant::now() };
    let first = paced.next(is_long).await?;
    let rest = stream::try_unfold(paced, move |mut paced| async move {
        Ok(paced.next(is_long).await?.map(|bytes| (bytes, paced)))
    });
    let count = move |next: &Result<Bytes, chunks::Error>| match next {
        Ok(bytes) => sent.add(bytes.len() as u64),
        Err(error) => tracing::warn!(%error, "a download was cut short"),
    };
    let all: BoxStream<_> = stream::iter(first.map(Ok)).chain(rest).inspect(count).boxed();
    // The library wants a stream that is `Sync`, which a mutex gives without ever being locked.
    let mut all = Mutex::new(all);
    Ok(StreamingBlob::wrap(stream::poll_fn(move |context| {
        all.get_mut().unwrap_or_else(PoisonError::into_inner).poll_next_unpin(context)
    })))
}

impl Paced {
    async fn next(&mut self, is_long: bool) -> Result<Option<Bytes>, chunks::Error> {
        let Download::Blobs(reader) = &mut self.download else { return self.download.next().await };
        let missing = READ_AHEAD * FRAGMENT_BYTES - self.charge.bytes();
        let reads_ahead = is_long
            && self.given_at.elapsed() < KEEPS_UP
            && (missing == 0 || self.charge.grow_if_plenty(missing));
        let bytes = reader.next_with(if reads_ahead { READ_AHEAD } else { 0 }).await?;
        self.charge.shrink(self.charge.bytes() - reader.ahead() * FRAGMENT_BYTES);
        self.given_at = Instant::now();
        Ok(bytes)
    }
}
