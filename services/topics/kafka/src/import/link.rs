//! One blocking connection to a broker of the source.

use super::address::{Address, Login};
use super::{Secure, Socket};
use crate::wire::codec::{Codec, Field};
use crate::wire::*;
use base::base64;
use kit::Scram;
use kit::cli::report::{Exit, Failed};
use ring::rand::{SecureRandom, SystemRandom};
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::ops::RangeInclusive;
use std::time::Duration;

const CONNECTING: Duration = Duration::from_secs(5);
const ANSWERING: Duration = Duration::from_secs(30);
/// A larger length shows another protocol, such as TLS or HTTP.
const ANSWER_BYTES_MAX: u32 = 256 << 20;
/// A broker that asks for more is broken, or wants to keep us busy.
const ITERATIONS_MAX: u32 = 1_000_000;

pub struct Link {
    socket: Box<dyn Socket>,
    /// The broker's host and port.
    name: String,
    apis: Vec<ApiRange>,
    correlation: i32,
}

impl Link {
    pub fn open(host: &str, port: u16, address: &Address, secure: Secure) -> Result<Link, Failed> {
        let name = format!("{host}:{port}");
        let socket = connect(host, port).map_err(|why| lost(&name, why))?;
        let socket = match address.tls {
            true => secure(socket, host).map_err(|why| {
                lost(&name, format!("no TLS: {why}"))
                    .help("--source-ca-file names its authority, --source-certificate a client certificate")
            })?,
            false => Box::new(socket),
        };
        let mut link = Link { socket, name, apis: Vec::new(), correlation: 0 };
        link.apis =
            link.exchange::<ApiVersionsResponse>(Api::ApiVersions, 0, ApiVersionsRequest {})?.apis;
        if let Some(login) = &address.login {
            link.log_in(login)?;
        }
        Ok(link)
    }

    /// Sends a request in the highest of these versions that the broker has.
    pub fn call<T: Field>(
        &mut self,
        api: Api,
        versions: RangeInclusive<i16>,
        request: impl Field,
    ) -> Result<T, Failed> {
        let theirs = self.apis.iter().find(|range| range.key == api as i16);
        let shared = theirs
            .and_then(|theirs| versions.rev().find(|it| (theirs.min..=theirs.max).contains(it)));
        let too_old = || {
            Failed::new(
                Exit::No,
                format!(
                    "{} has no usable version of {api:?}; the source needs Kafka 1.1 or later",
                    self.name
                ),
            )
        };
        let version = shared.ok_or_else(too_old)?;
        self.exchange(api, version, request)
    }

    fn exchange<T: Field>(
        &mut self,
        api: Api,
        version: i16,
        request: impl Field,
    ) -> Result<T, Failed> {
        self.correlation = self.correlation.wrapping_add(1);
        let frame = api.request(version, self.correlation, "underpin-import", request);
        let answer = self.send(&frame).map_err(|why| {
            lost(&self.name, why)
                .help("if it needs TLS, write kafkas://; if it needs a login, add user:password@")
        })?;
        let mut input = Codec::stored_reader(answer.into(), version);
        input.flexible = api.is_flexible(version);
        let is_ours = input.read() == Ok(self.correlation) && input.tagged_fields().is_ok();
        let malformed =
            || Failed::new(Exit::No, format!("{} sent a malformed answer to {api:?}", self.name));
        input.read().ok().filter(|_| is_ours).ok_or_else(malformed)
    }

    fn send(&mut self, frame: &[u8]) -> io::Result<Vec<u8>> {
        self.socket.write_all(frame)?;
        self.socket.flush()?;
        let mut length = [0; 4];
        self.socket.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length > ANSWER_BYTES_MAX {
            return Err(io::Error::other("its answer is not in Kafka's protocol"));
        }
        let mut answer = vec![0; length as usize];
        self.socket.read_exact(&mut answer).map(|()| answer)
    }

    fn log_in(
        &mut self,
        Login { user, password, mechanism: (name, scram) }: &Login,
    ) -> Result<(), Failed> {
        let handshake = SaslHandshakeRequest { mechanism: (*name).into() };
        let answer: SaslHandshakeResponse = self.call(Api::SaslHandshake, 1..=1, handshake)?;
        if answer.error != Code::NONE {
            let offered = answer.mechanisms.join(", ");
            return Err(self
                .denied(&format!("it does not take {name}"))
                .help(format!("choose with --source-mechanism among: {offered}")));
        }
        match scram {
            Some(scram) => self.scram(*scram, user, password),
            None => self.token(format!("\0{user}\0{password}")).map(drop),
        }
    }

    fn scram(&mut self, scram: Scram, user: &str, password: &str) -> Result<(), Failed> {
        let mut random = [0; 18];
        SystemRandom::new()
            .fill(&mut random)
            .map_err(|_| Failed::new(Exit::No, "the system has no random bytes"))?;
        let nonce = base64::encode(&random);
        let first = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        let challenge = self.token(format!("n,,{first}"))?;
        let field = |name| challenge.split(',').find_map(|field| field.strip_prefix(name));
        let (Some(nonce), Some(salt), Some(iterations @ 1..=ITERATIONS_MAX)) = (
            field("r=").filter(|both| both.starts_with(&nonce)),
            field("s=").and_then(base64::decode),
            field("i=").and_then(|count| count.parse().ok()),
        ) else {
            return Err(self.denied("its challenge is malformed"));
        };
        let (last, salted) = (
            format!("c=biws,r={nonce}"),
            scram.salt_password(password.as_bytes(), &salt, iterations),
        );
        let (proof, signature) =
            scram.prove(&salted, format!("{first},{challenge},{last}").as_bytes());
        let answer = self.token(format!("{last},p={}", base64::encode(&proof)))?;
        match answer.split(',').next() == Some(&format!("v={}", base64::encode(&signature))) {
            true => Ok(()),
            false => Err(self.denied("it has not proved that it knows the password")),
        }
    }

    fn token(&mut self, token: String) -> Result<String, Failed> {
        let answer: SaslAuthenticateResponse = self.call(
            Api::SaslAuthenticate,
            0..=2,
            SaslAuthenticateRequest { token: token.into() },
        )?;
        match answer.error {
            Code::NONE => Ok(String::from_utf8_lossy(&answer.token).into_owned()),
            _ => Err(self.denied(&answer.message.unwrap_or_default())),
        }
    }

    fn denied(&self, why: &str) -> Failed {
        Failed::new(Exit::Denied, format!("cannot log in to {}: {why}", self.name))
    }
}

fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::other("the name has no address"));
    for address in (host, port).to_socket_addrs()? {
        result = result.or_else(|_| TcpStream::connect_timeout(&address, CONNECTING));
    }
    let socket = result?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(ANSWERING))?;
    socket.set_write_timeout(Some(ANSWERING)).map(|()| socket)
}

fn lost(broker: &str, why: impl std::fmt::Display) -> Failed {
    Failed::new(Exit::Unavailable, format!("no answer from the broker {broker}: {why}"))
}
