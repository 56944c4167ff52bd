//! The connections between parties. Each party opens one to every other, and only sends on it.
//!
//! After the TLS handshake the receiver sends its session digest, and the sender answers with its
//! own. Then follows one frame for each round: a length of four bytes and a message. A party gets
//! one connection; if that breaks, the receiver treats the party as faulty from then on.

use super::keys::PublicKey;
use super::party_roster::{PartyRoster, SessionDigest};
use algorithms::byzantine::{Message, Party};
use base::Bytes;
use base::codec::Reader;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::time::{sleep, timeout};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

/// More than the largest message of any size that `Options::check` allows.
const FRAME_BYTES_MAX: u32 = 8 << 20;
const HANDSHAKES_MAX: usize = 256;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// What the connections report about a party. Each reports a bounded number of events.
pub enum Event {
    Connected,
    Message(Message),
    Closed,
    /// Why it cannot be reached, if that is not just because it has not started yet.
    Unreachable(String),
}

pub type Events = UnboundedSender<(Party, Event)>;

/// The receiving side of all connections.
pub struct Inbound {
    pub acceptor: TlsAcceptor,
    pub roster: PartyRoster,
    pub session: SessionDigest,
    pub rounds: u8,
    /// For each party, whether it has had its connection.
    pub admitted: Vec<AtomicBool>,
    pub events: Events,
}

impl Inbound {
    pub async fn accept(self, listener: TcpListener) {
        let (inbound, slots) = (Arc::new(self), Arc::new(Semaphore::new(HANDSHAKES_MAX)));
        loop {
            let slot = slots.clone().acquire_owned().await;
            let Ok((stream, _)) = listener.accept().await else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            let inbound = inbound.clone();
            tokio::spawn(async move {
                let accepted = timeout(HANDSHAKE_TIMEOUT, inbound.handshake(stream)).await;
                drop(slot);
                if let Ok(Some((party, stream))) = accepted {
                    inbound.receive(party, stream).await;
                }
            });
        }
    }

    async fn handshake(&self, stream: TcpStream) -> Option<(Party, server::TlsStream<TcpStream>)> {
        let mut stream = self.acceptor.accept(stream).await.ok()?;
        let key = PublicKey::from_spki(stream.get_ref().1.peer_certificates()?.first()?)?;
        let party = self.roster.find(&key)?;
        stream.write_all(&self.session).await.ok()?;
        stream.flush().await.ok()?;
        let mut session = SessionDigest::default();
        stream.read_exact(&mut session).await.ok()?;
        let is_first = || !self.admitted[usize::from(party)].swap(true, Ordering::Relaxed);
        (session == self.session && is_first()).then_some((party, stream))
    }

    async fn receive(&self, party: Party, mut stream: server::TlsStream<TcpStream>) {
        let report = |event| drop(self.events.send((party, event)));
        report(Event::Connected);
        for _ in 0..self.rounds {
            match read_message(&mut stream).await {
                Some(message) => report(Event::Message(message)),
                None => return report(Event::Closed),
            }
        }
        // The sender closes the connection once it has decided and needs nothing more from us.
        drop(stream.read_u8().await);
        report(Event::Closed);
    }
}

async fn read_message(stream: &mut (impl AsyncRead + Unpin)) -> Option<Message> {
    let length = stream.read_u32().await.ok().filter(|length| *length <= FRAME_BYTES_MAX)?;
    let mut frame = vec![0; length as usize];
    stream.read_exact(&mut frame).await.ok()?;
    let mut reader = Reader::new(frame.into());
    let message = Message::decode(&mut reader).ok()?;
    reader.end().ok().map(|()| message)
}

/// The sending side of the connection to one party.
pub struct Outbound {
    pub connector: TlsConnector,
    pub party: Party,
    pub address: String,
    pub session: SessionDigest,
    pub events: Events,
}

impl Outbound {
    /// Connects, and sends frames until their channel is closed.
    pub async fn send(self, mut frames: UnboundedReceiver<Bytes>) -> io::Result<()> {
        let mut stream = self.connect().await;
        while let Some(frame) = frames.recv().await {
            stream.write_u32(frame.len() as u32).await?;
            stream.write_all(&frame).await?;
            stream.flush().await?;
        }
        stream.shutdown().await?;
        // The receiver closes its end when it has read everything.
        stream.read_u8().await.map(drop)
    }

    async fn connect(&self) -> client::TlsStream<TcpStream> {
        let mut reported = false;
        loop {
            let why = match timeout(HANDSHAKE_TIMEOUT, self.handshake()).await {
                Ok(Ok(stream)) => return stream,
                Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => None,
                Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                    Some("one of us has a key that is not in the other's list".to_owned())
                }
                Ok(Err(error)) => Some(error.to_string()),
                Err(_) => Some("it does not answer".to_owned()),
            };
            if let Some(why) = why.filter(|_| !reported) {
                reported = true;
                drop(self.events.send((self.party, Event::Unreachable(why))));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn handshake(&self) -> io::Result<client::TlsStream<TcpStream>> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        // The key identifies the peer, so no name is sent or checked.
        let unnamed = ServerName::from(Ipv4Addr::UNSPECIFIED);
        let mut stream = self.connector.connect(unnamed, stream).await?;
        let mut session = SessionDigest::default();
        stream.read_exact(&mut session).await?;
        if session != self.session {
            let why = "it has another list of parties, --traitors, --signed or --session";
            return Err(io::Error::other(why));
        }
        stream.write_all(&self.session).await?;
        stream.flush().await?;
        Ok(stream)
    }
}
