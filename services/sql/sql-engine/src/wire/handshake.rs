//! The packets with which a connection begins.

use super::fields::{Malformed, Reader, put_terminated};
use crate::attributes::Attributes;
use crate::settings::VERSION;
use bytes::{BufMut, Bytes};

/// What a client or the server can do. A connection uses what both can.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capabilities(pub u32);

impl Capabilities {
    pub const LONG_PASSWORD: u32 = 1;
    pub const FOUND_ROWS: u32 = 1 << 1;
    pub const LONG_FLAG: u32 = 1 << 2;
    pub const CONNECT_WITH_DB: u32 = 1 << 3;
    pub const LOCAL_FILES: u32 = 1 << 7;
    pub const IGNORE_SPACE: u32 = 1 << 8;
    pub const PROTOCOL_41: u32 = 1 << 9;
    pub const INTERACTIVE: u32 = 1 << 10;
    pub const SSL: u32 = 1 << 11;
    pub const TRANSACTIONS: u32 = 1 << 13;
    pub const SECURE_CONNECTION: u32 = 1 << 15;
    pub const MULTI_STATEMENTS: u32 = 1 << 16;
    pub const MULTI_RESULTS: u32 = 1 << 17;
    pub const PS_MULTI_RESULTS: u32 = 1 << 18;
    pub const PLUGIN_AUTH: u32 = 1 << 19;
    pub const CONNECT_ATTRS: u32 = 1 << 20;
    pub const LENENC_AUTH_DATA: u32 = 1 << 21;
    pub const DEPRECATE_EOF: u32 = 1 << 24;

    /// What the server offers on every port. Compression, session tracking and query attributes
    /// are left out, so clients do without them.
    pub const SERVER: u32 = Self::LONG_PASSWORD
        | Self::FOUND_ROWS
        | Self::LONG_FLAG
        | Self::CONNECT_WITH_DB
        | Self::LOCAL_FILES
        | Self::IGNORE_SPACE
        | Self::PROTOCOL_41
        | Self::INTERACTIVE
        | Self::TRANSACTIONS
        | Self::SECURE_CONNECTION
        | Self::MULTI_STATEMENTS
        | Self::MULTI_RESULTS
        | Self::PS_MULTI_RESULTS
        | Self::PLUGIN_AUTH
        | Self::CONNECT_ATTRS
        | Self::LENENC_AUTH_DATA
        | Self::DEPRECATE_EOF;

    pub fn has(self, flag: u32) -> bool {
        self.0 & flag != 0
    }
}

/// The random bytes from which a client computes its proof.
pub type Nonce = [u8; 20];

pub const CACHING_SHA2: &str = "caching_sha2_password";
pub const NATIVE: &str = "mysql_native_password";

/// The server's first packet.
pub fn put_greeting(
    out: &mut Vec<u8>,
    connection_id: u32,
    nonce: &Nonce,
    offered: Capabilities,
    status: u16,
) {
    const PROTOCOL: u8 = 10;
    const UTF8MB4_0900_AI_CI: u8 = 255;
    out.push(PROTOCOL);
    put_terminated(out, VERSION.as_bytes());
    out.put_u32_le(connection_id);
    put_terminated(out, &nonce[..8]);
    out.put_u16_le(offered.0 as u16);
    out.push(UTF8MB4_0900_AI_CI);
    out.put_u16_le(status);
    out.put_u16_le((offered.0 >> 16) as u16);
    out.push(nonce.len() as u8 + 1);
    out.put_bytes(0, 10);
    put_terminated(out, &nonce[8..]);
    put_terminated(out, CACHING_SHA2.as_bytes());
}

/// Asks the client to prove its password again, by another method.
pub fn put_auth_switch(out: &mut Vec<u8>, plugin: &str, nonce: &Nonce) {
    out.push(0xfe);
    put_terminated(out, plugin.as_bytes());
    put_terminated(out, nonce);
}

/// Who a client says it is, in its answer to the greeting or in `COM_CHANGE_USER`.
#[derive(Clone, Debug, Default)]
pub struct Login {
    pub user: Bytes,
    pub proof: Bytes,
    /// Empty if the client names none.
    pub database: Bytes,
    pub collation_id: u16,
    pub plugin: Bytes,
    pub attributes: Attributes,
}

/// What a client answers to the greeting.
#[derive(Debug)]
pub enum Response {
    /// It begins a TLS handshake, and then answers again.
    StartTls,
    Login(Capabilities, Login),
}

impl Response {
    pub fn parse(payload: Bytes) -> Result<Response, Malformed> {
        let mut fields = Reader(payload);
        let asked = Capabilities(fields.u32()?);
        if !asked.has(Capabilities::PROTOCOL_41) {
            return Err(Malformed);
        }
        let _packet_max = fields.u32()?;
        let collation_id = fields.u8()?.into();
        fields.bytes(23)?;
        if fields.is_empty() {
            return if asked.has(Capabilities::SSL) { Ok(Self::StartTls) } else { Err(Malformed) };
        }
        let user = fields.terminated();
        let proof = if asked.has(Capabilities::LENENC_AUTH_DATA) {
            fields.string()?
        } else {
            short_proof(&mut fields, asked)?
        };
        let mut optional = |flag| if asked.has(flag) { fields.terminated() } else { Bytes::new() };
        let database = optional(Capabilities::CONNECT_WITH_DB);
        let plugin = optional(Capabilities::PLUGIN_AUTH);
        let attributes = attributes(fields);
        let login = Login { user, proof, database, collation_id, plugin, attributes };
        Ok(Response::Login(Capabilities(asked.0 & Capabilities::SERVER), login))
    }
}

impl Login {
    /// Reads the arguments of `COM_CHANGE_USER`.
    pub fn of_change_user(mut fields: Reader, agreed: Capabilities) -> Result<Login, Malformed> {
        let user = fields.terminated();
        let proof = short_proof(&mut fields, agreed)?;
        let database = fields.terminated();
        let collation_id = if fields.is_empty() { 0 } else { fields.u16()? };
        let plugin = fields.terminated();
        Ok(Login { user, proof, database, collation_id, plugin, attributes: attributes(fields) })
    }
}

/// Reads the attributes with which a login ends. They are optional, so a failure is no error.
fn attributes(mut fields: Reader) -> Attributes {
    let (mut sent, mut all) = (Reader(fields.string().unwrap_or_default()), Attributes::default());
    while let (Ok(name), Ok(value)) = (sent.string(), sent.string()) {
        all.add(&name, &value);
    }
    all
}

fn short_proof(fields: &mut Reader, agreed: Capabilities) -> Result<Bytes, Malformed> {
    if !agreed.has(Capabilities::SECURE_CONNECTION) {
        return Ok(fields.terminated());
    }
    let length = fields.u8()?;
    fields.bytes(length.into())
}
