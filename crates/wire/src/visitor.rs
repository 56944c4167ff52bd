//! What a listener knows about a client whose connection it hands to a gateway.
//!
//! The TLS listeners and HTTP know a client's address and the name in its certificate, and the
//! gateways decide what the client may do. For a connection with a socket, the runtime passes a
//! [`Visitor`] to [`Introduce::introduce`], and every byte of the connection is the client's own.
//!
//! The conversations that HTTP and the services have with a gateway begin with the same in bytes:
//!
//! ```text
//! mark (4)  length (2)  pass (32)  strangers  http  preface  rehearsal  background  address  [0  user]
//! ```
//!
//! It counts only with the [`Pass`], which a process draws when it starts and tells no client.

use base::{Bytes, ConnId, Time};
use std::net::SocketAddr;

/// How an introduction begins, and no request of any client protocol.
pub const MARK: [u8; 4] = *b"\xffUPV";
/// Bytes of the mark and the length.
const HEAD: usize = MARK.len() + 2;
/// Bytes behind these: room for any name that fits into the head of an HTTP request.
const BODY_MAX: usize = 17 << 10;

/// What the parts of a process know each other by.
#[derive(Clone, Copy)]
pub struct Pass(pub [u8; 32]);

impl std::fmt::Debug for Pass {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pass(..)")
    }
}

/// What becomes of a client that proves nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strangers {
    /// It is `default`, if that user needs no password and the configuration has none.
    #[default]
    Usual,
    /// The same, whatever password the configuration has.
    Welcome,
    /// It stays outside, and users without a password do too.
    Barred,
}

/// A client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visitor {
    /// Where it is.
    pub address: SocketAddr,
    /// Who it has proven to be.
    pub user: Option<Bytes>,
    /// What becomes of it without a proof.
    pub strangers: Strangers,
    /// It came by HTTP.
    pub http: bool,
    /// So many requests come first that must succeed: nothing is read behind one that fails.
    pub preface: u8,
    /// Those behind them are allowed or refused, and not carried out.
    pub rehearsal: bool,
    /// Its requests are the web page's own, and stay out of the slow log.
    pub background: bool,
}

/// A gateway that can be told who a client is.
pub trait Introduce {
    /// Says who is at the other end of `conn`, which is open and has not sent anything yet.
    fn introduce(&mut self, now: Time, conn: ConnId, visitor: Visitor);
}

/// What a connection begins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Beginning {
    /// A client's own bytes.
    Plain,
    /// That can't be told with fewer bytes than these.
    Needs(usize),
    /// An introduction of so many bytes.
    Of(Visitor, usize),
    /// One that this process has not made.
    Forged,
}

impl Visitor {
    /// One of which only the address is known.
    pub fn at(address: SocketAddr) -> Visitor {
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        let strangers = Strangers::Usual;
        Visitor {
            address,
            user: None,
            strangers,
            http: false,
            preface: 0,
            rehearsal: false,
            background: false,
        }
    }

    /// Its introduction.
    pub fn write(&self, pass: &Pass) -> Vec<u8> {
        let mut body = pass.0.to_vec();
        body.extend([self.strangers as u8, self.http.into(), self.preface, self.rehearsal.into()]);
        body.push(self.background.into());
        body.extend_from_slice(self.address.to_string().as_bytes());
        if let Some(user) = &self.user {
            body.push(0);
            body.extend_from_slice(user);
        }
        // One that is too long is refused by its reader.
        let length = u16::try_from(body.len()).unwrap_or(u16::MAX);
        [&MARK[..], &length.to_be_bytes(), &body].concat()
    }

    /// Looks at the first bytes of a connection.
    pub fn read(bytes: &[u8], pass: &Pass) -> Beginning {
        if !MARK.starts_with(&bytes[..bytes.len().min(MARK.len())]) {
            return Beginning::Plain;
        }
        let Some(([.., high, low], rest)) = bytes.split_first_chunk::<HEAD>() else {
            return Beginning::Needs(HEAD);
        };
        let length = usize::from(u16::from_be_bytes([*high, *low]));
        match rest.get(..length).map(|body| Visitor::of_body(body, pass)) {
            _ if length > BODY_MAX => Beginning::Forged,
            None => Beginning::Needs(HEAD + length),
            Some(None) => Beginning::Forged,
            Some(Some(visitor)) => Beginning::Of(visitor, HEAD + length),
        }
    }

    fn of_body(body: &[u8], pass: &Pass) -> Option<Visitor> {
        let (said, rest) = body.split_first_chunk::<32>()?;
        let differs = said.iter().zip(pass.0).fold(0, |differs, (a, b)| differs | (a ^ b));
        if std::hint::black_box(differs) != 0 {
            return None;
        }
        let (&[strangers, http, preface, rehearsal, background], rest) =
            rest.split_first_chunk()?;
        let mut texts = rest.splitn(2, |byte| *byte == 0);
        let kinds = [Strangers::Usual, Strangers::Welcome, Strangers::Barred];
        Some(Visitor {
            address: std::str::from_utf8(texts.next()?).ok()?.parse().ok()?,
            user: texts.next().map(Bytes::copy_from_slice),
            strangers: *kinds.get(usize::from(strangers))?,
            http: http != 0,
            preface,
            rehearsal: rehearsal != 0,
            background: background != 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_introduction_counts_once_it_is_whole_and_only_with_the_pass() {
        let (pass, user) = (Pass([7; 32]), Some(Bytes::from_static(b"alice")));
        let visitor = Visitor { user, preface: 2, ..Visitor::at("[::1]:9".parse().unwrap()) };
        let bytes = visitor.write(&pass);
        for end in 0..bytes.len() {
            let read = Visitor::read(&bytes[..end], &pass);
            assert!(matches!(read, Beginning::Needs(more) if more > end), "{end}: {read:?}");
        }
        assert_eq!(Visitor::read(&bytes, &pass), Beginning::Of(visitor, bytes.len()));
        assert_eq!(Visitor::read(&bytes, &Pass([8; 32])), Beginning::Forged);
        assert_eq!(Visitor::read(b"*1\r\n", &pass), Beginning::Plain);
    }
}
