//! The [`World`] in which the async client runs in ordinary programs: tokio's sockets, timers and
//! tasks.

use crate::connection::{CLOSED, describe};
use crate::options::Options;
use crate::stream::{self, SCHEME};
use bytes::{Buf, Bytes};
use resp_client::{Cluster, Later, Line, Settings, World};
use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

/// Creates an async client, for use in a tokio runtime with I/O and time enabled. It connects on
/// its first call. It ignores [`Options::level`] and [`Options::rounds_max`]: its reads are strong,
/// and it retries until its timeout.
///
/// # Panics
///
/// If the options have no endpoint.
pub fn connect(options: Options) -> Cluster {
    let number = (options.bucket != 0).then(|| options.bucket.to_string());
    let settings = Settings {
        login: options.login(),
        bucket: options.made.clone().or(number),
        timeout: options.timeout,
        // The handle's limit includes the login. `Sockets::connect` limits the connection itself.
        connect_timeout: options.login_timeout(),
    };
    Cluster::new(Arc::new(Sockets { options: Arc::new(options), began: Instant::now() }), settings)
}

struct Sockets {
    options: Arc<Options>,
    began: Instant,
}

impl World for Sockets {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        Box::pin(tokio::time::sleep(time))
    }

    fn spawn(&self, task: Later<()>) {
        tokio::spawn(task);
    }

    fn random(&self) -> u64 {
        RandomState::new().hash_one(())
    }

    fn endpoints(&self) -> Vec<String> {
        self.options.endpoints.clone()
    }

    fn connect(&self, endpoint: usize) -> Later<Result<Box<dyn Line>, String>> {
        let (options, endpoint) =
            (Arc::clone(&self.options), self.options.endpoints[endpoint].clone());
        Box::pin(async move {
            if options.endpoints.len() > 1 {
                let (all, one) = (Arc::clone(&options), endpoint.clone());
                if tokio::task::spawn_blocking(move || all.is_silent(&one)).await.unwrap_or(false) {
                    return Err("no reply in time".into());
                }
            }
            match tokio::time::timeout(options.connect_timeout, reach(options, &endpoint)).await {
                Ok(line) => line.map_err(|error| describe(&error)),
                Err(_) => Err("no connection in time".into()),
            }
        })
    }
}

async fn reach(options: Arc<Options>, endpoint: &str) -> io::Result<Box<dyn Line>> {
    let secure = endpoint.strip_prefix(SCHEME);
    let stream = TcpStream::connect(secure.unwrap_or(endpoint)).await?;
    stream.set_nodelay(true)?;
    let Some(address) = secure else {
        return Ok(Box::new(Socket { stream, unsent: VecDeque::new() }));
    };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
    // This reads files, so it may block.
    let settings = tokio::task::spawn_blocking(move || {
        stream::tls_settings(&host, options.ca_file.as_deref(), options.certificate.as_ref())
    });
    let (config, name) = settings.await?.map_err(io::Error::other)?;
    let stream = TlsConnector::from(config).connect(name, stream).await?;
    Ok(Box::new(Socket { stream, unsent: VecDeque::new() }))
}

struct Socket<S> {
    stream: S,
    unsent: VecDeque<Bytes>,
}

impl<S: AsyncWrite + Unpin> Socket<S> {
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(bytes) = self.unsent.front_mut() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, bytes))? {
                sent if sent == bytes.len() => drop(self.unsent.pop_front()),
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => bytes.advance(sent),
            }
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Line for Socket<S> {
    fn send(&mut self, bytes: Bytes) -> Result<(), String> {
        self.unsent.push_back(bytes);
        Ok(())
    }

    /// Reads while it writes, because a node stops reading requests from a client that does not
    /// read its replies.
    fn poll_receive(&mut self, context: &mut Context<'_>) -> Poll<Result<Bytes, String>> {
        if let Poll::Ready(Err(error)) = self.poll_send(context) {
            return Poll::Ready(Err(describe(&error)));
        }
        let mut buffer = [std::mem::MaybeUninit::uninit(); 16 << 10];
        let mut buffer = ReadBuf::uninit(&mut buffer);
        Poll::Ready(match ready!(Pin::new(&mut self.stream).poll_read(context, &mut buffer)) {
            Ok(()) if buffer.filled().is_empty() => Err(CLOSED.into()),
            Ok(()) => Ok(Bytes::copy_from_slice(buffer.filled())),
            Err(error) => Err(describe(&error)),
        })
    }
}
