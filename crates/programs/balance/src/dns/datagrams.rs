//! DNS over UDP: questions that wait together are answered by one system call.

use super::Responder;
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sendmmsg};
use std::io::{IoSlice, IoSliceMut};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Questions that are read before their answers go out, and other tasks have their turn.
const BATCH_MAX: usize = 64;

impl Responder {
    /// Answers datagrams as long as it is polled.
    pub async fn answer_udp(&self, socket: &UdpSocket) {
        if self.about.listen.ip().is_unspecified() {
            match UdpSocketState::new(socket.into()) {
                Ok(state) => return self.answer_at_any_address(socket, &state).await,
                Err(error) => tracing::warn!(%error, "DNS may answer from the wrong address"),
            }
        }
        let (mut buffer, mut answers) = ([0; 4_096], Vec::new());
        while socket.readable().await.is_ok() {
            let mut read = 0;
            // Either none waits, or the error is about one that could not be delivered earlier.
            while read < BATCH_MAX
                && let Ok((length, client)) = socket.try_recv_from(&mut buffer)
            {
                let request = &buffer[..length];
                let answer = self.answer_plain(request).or_else(|| self.answer(request, true));
                answers.extend(answer.map(|answer| (SocketAddrAny::from(client), answer)));
                read += 1;
            }
            while !answers.is_empty() {
                let sent = socket.async_io(Interest::WRITABLE, || send(socket, &answers)).await;
                // An error is about the first one, whose client will ask again.
                answers.drain(..sent.unwrap_or(1));
            }
            if read == BATCH_MAX {
                tokio::task::yield_now().await;
            }
        }
    }

    /// A client accepts an answer only from the address that it asked. On a socket that is bound to
    /// all addresses, the kernel would choose the source by its routes, so each answer names it.
    async fn answer_at_any_address(&self, socket: &UdpSocket, state: &UdpSocketState) {
        let (mut buffer, mut meta) = (vec![0; 64 << 10], [RecvMeta::default()]);
        loop {
            tokio::task::consume_budget().await;
            let receive =
                || state.recv(socket.into(), &mut [IoSliceMut::new(&mut buffer)], &mut meta);
            // An error is about an earlier answer that could not be delivered.
            let Ok(1) = socket.async_io(Interest::READABLE, receive).await else { continue };
            let RecvMeta { addr: destination, len, stride, dst_ip: src_ip, .. } = meta[0];
            // The kernel may hand over several datagrams of one client together.
            for request in buffer[..len].chunks(stride.max(1)) {
                let answer = self.answer_plain(request).or_else(|| self.answer(request, true));
                let Some(contents) = answer.as_deref() else { continue };
                let answer =
                    Transmit { destination, ecn: None, contents, segment_size: None, src_ip };
                let send = || state.try_send(socket.into(), &answer);
                // If it is lost, the client asks again.
                let _ = socket.async_io(Interest::WRITABLE, send).await;
            }
        }
    }
}

/// Sends the first answers; how many.
fn send(socket: &UdpSocket, answers: &[(SocketAddrAny, Vec<u8>)]) -> std::io::Result<usize> {
    let mut parts: Vec<_> = answers
        .iter()
        .map(|(client, bytes)| (client, [IoSlice::new(bytes)], SendAncillaryBuffer::default()))
        .collect();
    let mut messages: Vec<_> = parts
        .iter_mut()
        .map(|(client, bytes, control)| MMsgHdr::new_with_addr(client, bytes, control))
        .collect();
    Ok(sendmmsg(socket, &mut messages, SendFlags::empty())?)
}
