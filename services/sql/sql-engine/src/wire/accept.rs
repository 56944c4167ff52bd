//! Accepts a connection: greets the client, lets it start TLS, has it log in, and then serves it.

use super::handshake::{Capabilities, Response};
use super::login::{
    Greeting, LOGIN_PACKET_MAX, LOGIN_TIMEOUT, OVER_LIMIT_LOGIN_TIMEOUT, bad_handshake,
    open_session,
};
use super::packet::Packets;
use super::{connection, reply};
use crate::engine::Engine;
use futures_util::future::BoxFuture;
use kit::{Connection, Preamble, Stream, StreamHandler};
use sql_types::{Charset, Error};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The length of a client's request for TLS.
const TLS_REQUEST: usize = 32;

/// Serves a client of the port without TLS.
pub fn serve(
    engine: Arc<Engine>,
    stream: Box<dyn Stream>,
    peer: Connection,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (greeting, mut packets) = (Greeting::new(&engine), Packets::new(stream));
        packets.output.write(|out| greeting.put(out, Capabilities::SERVER));
        if packets.output.flush().await.is_ok() {
            serve_greeted(engine, packets, peer, greeting).await;
        }
    })
}

/// Greets the clients of the port with TLS, and refuses those that do not ask for it.
pub struct TlsPreamble(pub Arc<Engine>);

impl Preamble for TlsPreamble {
    fn exchange<'a>(
        &'a self,
        stream: &'a mut dyn Stream,
    ) -> BoxFuture<'a, io::Result<StreamHandler>> {
        Box::pin(async move {
            let greeting = Greeting::new(&self.0);
            let offered = Capabilities::SERVER | Capabilities::SSL;
            stream.write_all(&small_packet(0, |out| greeting.put(out, offered))).await?;
            let length = (stream.read_u32_le().await? & 0xff_ffff) as usize;
            let mut payload = vec![0; length.min(LOGIN_PACKET_MAX)];
            stream.read_exact(&mut payload).await?;
            if length != TLS_REQUEST {
                let error =
                    Error::new(3159, "This port requires TLS; connect with --ssl-mode=REQUIRED");
                stream.write_all(&small_packet(2, |out| reply::put_error(out, &error))).await?;
                return Err(io::Error::other("the client has not asked for TLS"));
            }
            let engine = Arc::clone(&self.0);
            let handler: StreamHandler = Arc::new(move |stream, peer| {
                let mut packets = Packets::new(stream);
                packets.output.sequence = 2;
                Box::pin(serve_greeted(Arc::clone(&engine), packets, peer, greeting))
            });
            Ok(handler)
        })
    }
}

async fn serve_greeted(
    engine: Arc<Engine>,
    mut packets: Packets,
    peer: Connection,
    greeting: Greeting,
) {
    packets.input.charge_to(&peer.client.unlisted());
    let log_in = async {
        let payload = packets.read(LOGIN_PACKET_MAX).await.map_err(|_| bad_handshake())?;
        let Ok(Response::Login(agreed, login)) = Response::parse(payload) else {
            return Err(bad_handshake());
        };
        if engine.context.is_cut_off() {
            return Err(reply::cut_off());
        }
        Ok((open_session(&engine, &mut packets, (&peer, greeting, agreed), login).await?, agreed))
    };
    let late = |_| Error::new(1159, "Got timeout reading communication packets");
    let time = if peer.client.is_over_limit() { OVER_LIMIT_LOGIN_TIMEOUT } else { LOGIN_TIMEOUT };
    match tokio::time::timeout(time, log_in).await.map_err(late).flatten() {
        Ok((session, agreed)) => connection::run(packets, session, peer, greeting, agreed).await,
        Err(error) => {
            reply::error(
                &mut packets.output,
                &error,
                engine.context.is_cut_off(),
                Charset::Utf8mb4,
            );
            let _ = tokio::time::timeout(LOGIN_TIMEOUT, packets.output.flush()).await;
        }
    }
}

fn small_packet(sequence: u8, build: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut payload = Vec::new();
    build(&mut payload);
    [&(payload.len() as u32).to_le_bytes()[..3], &[sequence], &payload].concat()
}
