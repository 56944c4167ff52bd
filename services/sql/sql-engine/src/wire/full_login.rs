//! The full authentication of `caching_sha2_password`, for an account that has only MySQL's hash.
//!
//! No proof can be checked against that hash, so the client sends its password: through TLS, or encrypted
//! with a key that the node makes when it first needs one. The password then replaces the hash, and all
//! later logins on all nodes take the fast path.

use super::handshake::Nonce;
use super::packet::Packets;
use bytes::Bytes;
use rsa::PrivateKey;
use rsa::pkcs8::{EncodePublicKey, LineEnding};
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;

/// As MySQL's own.
const KEY_BITS: usize = 2048;
/// A password has at most 256 bytes, and so has what the key encrypts.
const PACKET_MAX: usize = 1 << 10;
const MORE_DATA: u8 = 1;
const SEND_KEY: u8 = 2;
const SEND_PASSWORD: u8 = 4;

static KEY: OnceCell<Option<PrivateKey>> = OnceCell::const_new();

/// Asks the client for its password. Returns `None` if it does not send one.
pub async fn ask_password(packets: &mut Packets, nonce: &Nonce, is_tls: bool) -> Option<Bytes> {
    let mut password = exchange(packets, &[SEND_PASSWORD]).await?.to_vec();
    if !is_tls {
        if password != [SEND_KEY] {
            return None;
        }
        let generate = || PrivateKey::new(&mut getrandom::SysRng, KEY_BITS).ok();
        let key =
            KEY.get_or_init(|| async { spawn_blocking(generate).await.ok()? }).await.as_ref()?;
        let public = key.as_public_key().to_public_key_pem(LineEnding::LF).ok()?;
        let encrypted = exchange(packets, public.as_bytes()).await?;
        let decrypt = move || key.oaep_decrypt::<sha1::Sha1>(&encrypted).ok();
        password = spawn_blocking(decrypt).await.ok()??;
        password.iter_mut().zip(nonce.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    }
    password.strip_suffix(&[0]).map(Bytes::copy_from_slice)
}

async fn exchange(packets: &mut Packets, data: &[u8]) -> Option<Bytes> {
    packets.output.write(|out| out.extend([&[MORE_DATA], data].concat()));
    packets.output.flush().await.ok()?;
    packets.read(PACKET_MAX).await.ok()
}
