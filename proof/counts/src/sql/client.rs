//! As much of MySQL's protocol as running a statement needs.

use kit::StreamHandler;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

/// `CLIENT_PROTOCOL_41`, `CLIENT_SECURE_CONNECTION` and `CLIENT_PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x200 | 0x8000 | 0x8_0000;
const COM_QUERY: u8 = 3;
const OK: u8 = 0;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

pub struct Client(DuplexStream);

impl Client {
    pub async fn connect(listener: &StreamHandler) -> Client {
        let (near, far) = tokio::io::duplex(1 << 20);
        tokio::spawn(listener(Box::new(far), kit::testing::connection()));
        let mut client = Client(near);
        client.receive().await;
        let user = b"default\0\0caching_sha2_password\0";
        let login = [&CAPABILITIES.to_le_bytes()[..], &[0, 0, 0, 1, 255], &[0; 23], user].concat();
        client.exchange(1, &login).await;
        client
    }

    pub async fn execute(&mut self, statement: &str) {
        self.exchange(0, &[&[COM_QUERY], statement.as_bytes()].concat()).await;
    }

    async fn exchange(&mut self, sequence: u8, payload: &[u8]) {
        let header = (payload.len() as u32 | u32::from(sequence) << 24).to_le_bytes();
        self.0.write_all(&[&header, payload].concat()).await.expect("the server reads");
        // A result has a mark after its columns, and one after its rows.
        let mut marks = if self.receive().await[0] == OK { 0 } else { 2 };
        while marks > 0 {
            marks -= u8::from(self.receive().await[0] == EOF);
        }
    }

    async fn receive(&mut self) -> Vec<u8> {
        let header = self.0.read_u32_le().await.expect("the server answers");
        let mut payload = vec![0; (header & 0xff_ffff) as usize];
        self.0.read_exact(&mut payload).await.expect("the server sends whole packets");
        assert_ne!(payload[0], ERROR, "{}", String::from_utf8_lossy(&payload));
        payload
    }
}
