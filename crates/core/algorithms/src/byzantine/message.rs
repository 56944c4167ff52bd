//! What generals send to each other, and its encoding.

use super::{ORDERS_MAX, PARTIES_MAX, Party};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

/// The longest value.
pub const VALUE_BYTES_MAX: usize = 256;
/// The longest signature; Ed25519 needs all of it.
pub const SIGNATURE_BYTES_MAX: usize = 64;

/// A value and the way that it took. The path `[0, 2]` means "2 says that 0 said this".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The commander, then every general that relayed the value.
    pub path: Vec<Party>,
    /// The value.
    pub value: Bytes,
    /// In SM(m), one signature for each general of the path. In OM(m), none.
    pub signatures: Vec<Bytes>,
}

/// Everything that one general tells another in one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The round, from 1.
    pub round: u8,
    /// The orders.
    pub orders: Vec<Order>,
}

impl Order {
    pub(super) fn unsigned(path: Vec<Party>, value: Bytes) -> Order {
        Order { path, value, signatures: Vec::new() }
    }

    fn decode(reader: &mut Reader) -> Result<Order, DecodeError> {
        let path = bounded(reader, PARTIES_MAX.into(), "order: the path is too long")?.to_vec();
        let value = bounded(reader, VALUE_BYTES_MAX, "order: the value is too long")?;
        let signed = if reader.bool()? { path.len() } else { 0 };
        let signatures = (0..signed)
            .map(|_| bounded(reader, SIGNATURE_BYTES_MAX, "order: a signature is too long"))
            .collect::<Result<_, _>>()?;
        Ok(Order { path, value, signatures })
    }
}

impl Message {
    /// Appends the message to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.u8(self.round);
        out.varint(self.orders.len() as u64);
        for order in &self.orders {
            out.blob(&order.path);
            out.blob(&order.value);
            out.bool(!order.signatures.is_empty());
            order.signatures.iter().for_each(|signature| out.blob(signature));
        }
    }

    /// The inverse of [`Message::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Message, DecodeError> {
        let round = reader.u8()?;
        let count = reader.varint()?;
        if count > ORDERS_MAX {
            return Err(DecodeError::Invalid("message: too many orders"));
        }
        let orders = (0..count).map(|_| Order::decode(reader)).collect::<Result<_, _>>()?;
        Ok(Message { round, orders })
    }
}

fn bounded(reader: &mut Reader, max: usize, error: &'static str) -> Result<Bytes, DecodeError> {
    let bytes = reader.blob()?;
    if bytes.len() > max { Err(DecodeError::Invalid(error)) } else { Ok(bytes) }
}
