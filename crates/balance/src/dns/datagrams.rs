//! DNS over UDP: questions that wait together are answered by one system call.

use super::Responder;
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sendmmsg};
use std::io::IoSlice;
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Questions that are read before their answers go out, and other tasks have their turn.
const BATCH_MAX: usize = 64;

impl Responder {
    /// Answers datagrams as long as it is polled.
    pub async fn answer_udp(&self, socket: &UdpSocket) {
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
