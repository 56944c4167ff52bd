//! The state of one Thrift connection.
//!
//! Thrift has neither metadata nor streams. What gRPC sends as metadata belongs to the connection
//! here (`Login`, `Configure`, `GetToken`). A streaming method returns its first response and stays
//! open on the connection, and the method with the suffix `Next` polls it.

use super::transcode::{to_protobuf, to_thrift};
use super::value::{Fields, Header, Message, MessageKind, Type, Value};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::methods::{self, Responses};
use crate::proto::Method;
use crate::{Server, limits};
use bytes::Bytes;
use futures_util::StreamExt;
use kit::quota::Usage;
use kit::{Caller, Credentials};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

/// Kinds of Thrift's `TApplicationException`.
const UNKNOWN_METHOD: i32 = 1;
pub const INTERNAL_ERROR: i32 = 6;
pub const PROTOCOL_ERROR: i32 = 7;

pub struct Session {
    server: Arc<Server>,
    client: kit::Connection,
    /// They are checked at each call, so that disabling a user takes effect at once.
    credentials: Credentials,
    /// The incarnation of the user that they first belonged to. A later one may have the same
    /// password.
    incarnation: Option<u64>,
    pub usage: Usage,
    consistency: String,
    token: String,
    timeout: Option<Duration>,
    /// The open stream of each streaming method, by its name.
    streams: BTreeMap<&'static str, Responses>,
}

impl Session {
    pub fn new(server: Arc<Server>, client: kit::Connection) -> Session {
        Session {
            server,
            client,
            credentials: Credentials::None,
            incarnation: None,
            usage: Usage::default(),
            consistency: String::new(),
            token: String::new(),
            timeout: None,
            streams: BTreeMap::new(),
        }
    }

    pub async fn answer(&mut self, Message { header, fields }: Message) -> Message {
        let fields = match self.run(&header.name, Arguments(fields)).await {
            Ok(result) => result.into_iter().map(|value| (0, value)).collect(),
            Err(error) if error.code == Code::Unimplemented => {
                return application_exception(header, UNKNOWN_METHOD, error.message);
            }
            Err(Error { code, outcome, message }) => {
                let (code, outcome) = (Value::I32(code as i32), Value::I32(outcome as i32));
                vec![(1, Value::Struct(vec![(1, code), (2, Value::text(message)), (3, outcome)]))]
            }
        };
        Message { header: Header { kind: MessageKind::Reply, ..header }, fields }
    }

    /// Tells the current request its user. Returns false if the connection lacks a valid login.
    pub async fn identify(&mut self) -> bool {
        let call = self.call(String::new(), String::new()).await;
        !call.is_err_and(|error| error.code == Code::Unauthenticated)
    }

    /// Whether a login or a call of the client has been accepted.
    pub fn is_logged_in(&self) -> bool {
        self.incarnation.is_some()
    }

    /// Returns the result, or nothing for a method of the type `void`.
    async fn run(&mut self, name: &str, arguments: Arguments) -> Result<Option<Value>> {
        if let Some(method) = Method::find(name) {
            return self.invoke(method, arguments).await.map(Some);
        }
        match (name, name.strip_suffix("Next").and_then(Method::find)) {
            ("Login", _) => self.login(arguments).await.map(|()| None),
            ("Configure", _) => self.configure(arguments).await.map(|()| None),
            ("GetToken", _) => Ok(Some(Value::text(&self.token))),
            (_, Some(method)) if method.is_streaming() => {
                self.next(method, arguments).await.map(Some)
            }
            _ => Err(methods::unknown_method(name)),
        }
    }

    async fn invoke(&mut self, method: &'static Method, mut arguments: Arguments) -> Result<Value> {
        let call = self.call(self.consistency.clone(), self.token.clone()).await?;
        self.admit(&call.caller)?;
        let request = to_protobuf(method.descriptor.input(), arguments.structure(1)?)?;
        let metrics = &self.server.metrics.thrift;
        let invoked = methods::invoke(&call, metrics, method, request, self.timeout).await;
        self.token = call.token().unwrap_or_default();
        let (first, others) = invoked?;
        self.streams.extend(others.map(|others| (method.name(), others)));
        to_thrift(method.descriptor.output(), first)
    }

    async fn next(&mut self, method: &'static Method, mut arguments: Arguments) -> Result<Value> {
        let wait = Duration::from_millis(limits::wait_ms(arguments.number(1)?)?);
        let name = method.name();
        self.usage.admit()?;
        let not_open = || {
            let message = format!("this connection has no open stream; call {name} first");
            Error::not_done(Code::FailedPrecondition, message)
        };
        let stream = self.streams.get_mut(name).ok_or_else(not_open)?;
        let responses = match tokio::time::timeout(wait, stream.next()).await {
            Err(_) => Vec::new(),
            Ok(Some(Ok(response))) => vec![to_thrift(method.descriptor.output(), response)?],
            Ok(ended) => {
                self.streams.remove(name);
                return Err(ended.and_then(Result::err).unwrap_or_else(not_open));
            }
        };
        Ok(Value::List(Type::Struct, responses))
    }

    async fn login(&mut self, mut arguments: Arguments) -> Result<()> {
        let (user, password) = (arguments.bytes(1)?, arguments.bytes(2)?);
        let credentials = Credentials::Password { user, password };
        let kind = kit::LoginKind::Session("thrift");
        let caller = self.server.context.login_as(kind, &self.client, credentials.clone()).await?;
        self.usage.connect(self.server.context.users(), &caller)?;
        (self.credentials, self.incarnation) = (credentials, Some(caller.incarnation));
        self.streams.clear();
        Ok(())
    }

    async fn configure(&mut self, mut arguments: Arguments) -> Result<()> {
        let mut options = Arguments(arguments.structure(1)?);
        let text = |bytes: Bytes| String::from_utf8_lossy(&bytes).into_owned();
        let (consistency, token) = (text(options.bytes(1)?), text(options.bytes(2)?));
        let timeout_ms = limits::natural("timeout_ms", options.number(3)?)?;
        let call = self.call(consistency.clone(), self.token.clone()).await?;
        self.admit(&call.caller)?;
        if !consistency.is_empty() || !token.is_empty() {
            // This checks both, and merges the token with what the connection has seen.
            let given = Some(token).filter(|token| !token.is_empty());
            let merge =
                resp_client::Command::read(["UNDERPIN.TOKEN".into()].into_iter().chain(given));
            self.token = crate::reply::text(&call.run("", merge).await?);
        }
        self.consistency = consistency;
        self.timeout = (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms));
        Ok(())
    }

    /// Refuses a call if the connection's user has been deleted or has used up its quota.
    fn admit(&mut self, caller: &Caller) -> Result<()> {
        let caller =
            caller.clone().of_incarnation(*self.incarnation.get_or_insert(caller.incarnation))?;
        self.usage.connect(self.server.context.users(), &caller)?;
        Ok(self.usage.admit()?)
    }

    fn call(
        &self,
        consistency: String,
        token: String,
    ) -> impl Future<Output = Result<Call>> + use<> {
        let (server, client) = (Arc::clone(&self.server), self.client.clone());
        let credentials = self.credentials.clone();
        async move {
            let kind = kit::LoginKind::Request("thrift");
            let caller = server.context.login_as(kind, &client, credentials).await?;
            Ok(Call::new(server, caller, consistency, token))
        }
    }
}

/// A reply for errors of the protocol, which are not part of a method's signature.
pub fn application_exception(header: Header, kind: i32, message: String) -> Message {
    let fields = vec![(1, Value::text(message)), (2, Value::I32(kind))];
    Message { header: Header { kind: MessageKind::Exception, ..header }, fields }
}

/// The arguments of a call. A missing one is empty or zero.
struct Arguments(Fields);

impl Arguments {
    fn structure(&mut self, id: i16) -> Result<Fields> {
        match self.take(id) {
            None => Ok(Fields::new()),
            Some(Value::Struct(fields)) => Ok(fields),
            Some(other) => Err(wrong_type(id, &other, Type::Struct)),
        }
    }

    fn bytes(&mut self, id: i16) -> Result<Bytes> {
        match self.take(id) {
            None => Ok(Bytes::new()),
            Some(Value::Binary(bytes)) => Ok(bytes),
            Some(other) => Err(wrong_type(id, &other, Type::Binary)),
        }
    }

    fn number(&mut self, id: i16) -> Result<i64> {
        match self.take(id) {
            None => Ok(0),
            Some(Value::I64(number)) => Ok(number),
            Some(other) => Err(wrong_type(id, &other, Type::I64)),
        }
    }

    fn take(&mut self, id: i16) -> Option<Value> {
        let position = self.0.iter().position(|(found, _)| *found == id)?;
        Some(self.0.swap_remove(position).1)
    }
}

fn wrong_type(id: i16, seen: &Value, expected: Type) -> Error {
    let seen = seen.kind();
    Error::invalid(format!("field {id} has the type {seen:?}, but the IDL file says {expected:?}"))
}
