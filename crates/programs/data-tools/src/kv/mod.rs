//! `underpin kv import` and `export`, and what they share with the other verbs of `underpin kv`.

mod file;
mod transfer;

pub use file::{Format, Pair, key_object};
pub use transfer::{Export, Import, export, import};

use client::{Client, Command, Value};
use cmdline::Done;
use cmdline::connect::Connect;
use kit::cli::report::{Exit, Failed};

/// What all verbs take.
#[derive(Debug, clap::Args)]
pub struct Common {
    /// The bucket, by name or number; 0 to 15 are Redis' databases
    #[arg(long, default_value = "0")]
    bucket: String,
    #[command(flatten)]
    connect: Connect,
}

impl Common {
    /// A client that has the bucket selected.
    pub fn client(&self) -> Result<Client, Failed> {
        self.options().map(Client::new)
    }

    /// The options of such a client.
    pub fn options(&self) -> Result<client::Options, Failed> {
        let made = Some(self.bucket.clone()).filter(|bucket| bucket != "0");
        Ok(client::Options { made, ..self.connect.options(0)? })
    }
}

/// Walks over the keys that match, some at a time, until `each` answers false or there are no more.
/// As with Redis, a key may come twice if the set changes meanwhile; one that stays always comes.
pub fn walk(
    client: &mut Client,
    pattern: &str,
    mut each: impl FnMut(&mut Client, &[Vec<u8>]) -> Result<bool, Failed>,
) -> Done {
    let mut cursor = "0".to_owned();
    loop {
        let words = ["SCAN", &cursor, "MATCH", pattern, "COUNT", "1000"].map(str::to_owned);
        let answer = client.call(&Command::read(words)).map_err(Failed::call)?;
        let (next, keys) = match answer.items() {
            Some([next, Value::Array(keys)]) => (next.text().unwrap_or("0").to_owned(), keys),
            _ => return Err(Failed::new(Exit::Usage, "SCAN was not answered with keys")),
        };
        let keys: Vec<_> = keys.iter().filter_map(Value::bytes).map(<[u8]>::to_vec).collect();
        if !each(client, &keys)? || next == "0" {
            return Ok(());
        }
        cursor = next;
    }
}
