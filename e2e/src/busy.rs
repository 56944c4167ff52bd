//! A Redis with keys of every type, and somebody who goes on writing to it.

use crate::resp::Conn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Makes the keys from ARGV[1] to ARGV[2].
const FILL: &str = "
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local key, kind = 'k:' .. n, n % 8
  if kind == 0 then redis.call('SET', key, 'value ' .. n)
  elseif kind == 1 then redis.call('SET', key, n, 'PX', 600000 + n)
  elseif kind == 2 then redis.call('HSET', key, 'name', 'user ' .. n, 'visits', n, 'x', string.rep('x', n % 100))
  elseif kind == 3 then redis.call('RPUSH', key, n, 'b', string.rep('c', n % 100))
  elseif kind == 4 then redis.call('SADD', key, n, n + 1, n + 70000)
  elseif kind == 5 then redis.call('SADD', key, 'a' .. n, 'b')
  elseif kind == 6 then redis.call('ZADD', key, n / 7, 'a', n, 'b', -1, string.rep('m', n % 100))
  else
    redis.call('XADD', key, n .. '-1', 'field', n)
    redis.call('XGROUP', 'CREATE', key, 'readers', 0)
    redis.call('XREADGROUP', 'GROUP', 'readers', 'ann', 'COUNT', 1, 'STREAMS', key, '>')
  end
  if n % 50 == 2 then redis.call('PEXPIRE', key, 900000 + n) end
end";

/// Makes collections that are too large for one log entry or one node of a list.
const LARGE: &str = "
for n = 1, tonumber(ARGV[1]) do
  local long = string.rep('v', 200) .. n
  redis.call('HSET', 'large:hash', n, long)
  redis.call('RPUSH', 'large:list', long)
  redis.call('SADD', 'large:set', long)
  redis.call('ZADD', 'large:sorted', n / 3, long)
  redis.call('XADD', 'large:stream', n .. '-0', 'f', long)
end
redis.call('XGROUP', 'CREATE', 'large:stream', 'g', 5)
redis.call('PEXPIRE', 'large:hash', 5000000)";

/// Fills database 0 and a little of database 3.
pub fn fill(redis: SocketAddr, keys: u64, large: u64) -> io::Result<()> {
    let mut conn = Conn::open(redis, Duration::from_secs(60))?;
    let mut run = |script: &str, args: &[String]| {
        let words = ["EVAL", script, "0"].into_iter().chain(args.iter().map(String::as_str));
        let words: Vec<&str> = words.collect();
        match conn.call(&words)? {
            crate::resp::Reply::Error(text) => Err(io::Error::other(text)),
            _ => Ok(()),
        }
    };
    for first in (1..=keys).step_by(10_000) {
        run(FILL, &[first.to_string(), (first + 9_999).min(keys).to_string()])?;
    }
    run(LARGE, &[large.to_string()])?;
    conn.call(&[
        "FUNCTION",
        "LOAD",
        "#!lua name=mine\nredis.register_function('one', function() return 1 end)",
    ])?;
    conn.call(&["SELECT", "3"])?;
    conn.call(&["SET", "elsewhere", "3"])?;
    Ok(())
}

/// Commands of all kinds; `#` is a key, `$` a number.
const COMMANDS: &[&str] = &[
    "SET # $",
    "SET # $ PX 60000",
    "SET # $ KEEPTTL",
    "SETEX # 100 $",
    "APPEND # $",
    "INCR #",
    "INCRBYFLOAT # 0.1",
    "SETRANGE # 5 $",
    "SETBIT # 77 1",
    "GETEX # PX 90000",
    "GETDEL #",
    "DEL #",
    "PEXPIRE # 70000",
    "PEXPIRE # 300",
    "PERSIST #",
    "RENAME # #",
    "COPY # # REPLACE",
    "HSET # name $ $ x",
    "HINCRBY # visits 1",
    "HDEL # name",
    "RPUSH # $ a b",
    "LPUSH # $",
    "LPOP #",
    "LMOVE # # LEFT RIGHT",
    "LTRIM # 0 5",
    "SADD # $ a b",
    "SPOP #",
    "SREM # b",
    "SMOVE # # b",
    "SUNIONSTORE # # #",
    "ZADD # $ $ 1 a",
    "ZINCRBY # 0.1 a",
    "ZPOPMIN #",
    "ZRANGESTORE # # 0 1",
    "XADD # * f $",
    "XADD # MAXLEN ~ 2 * f $",
    "XTRIM # MAXLEN 1",
    "XREADGROUP GROUP readers bob COUNT 2 STREAMS # >",
    "XAUTOCLAIM # readers carl 0 0",
    "XACK # readers $-1",
    "PFADD # $",
    "BITFIELD # INCRBY u8 0 1",
    "HSET large:hash $ new",
    "LPOP large:list",
    "ZADD large:sorted 1 $",
    "XDEL large:stream $-0",
];

/// Somebody who writes until told to stop.
pub struct Writer {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<u64>,
}

/// Sessions that end 700 ms after their last use, and are always used before that.
const SESSIONS: u64 = 50;

impl Writer {
    /// Begins to write to some of the `keys`.
    pub fn start(redis: SocketAddr, keys: u64) -> Writer {
        let stop = Arc::new(AtomicBool::new(false));
        let told = stop.clone();
        let thread = thread::spawn(move || {
            let mut conn = Conn::open(redis, Duration::from_secs(60)).expect("a connection");
            let (mut commands, mut random) = (0, 7_u64);
            while !told.load(Ordering::Relaxed) {
                let mut next = |most: u64| {
                    random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    (random >> 33) % most
                };
                let mut lines = vec!["MULTI".to_owned()];
                for _ in 0..20 {
                    let command = COMMANDS[next(COMMANDS.len() as u64) as usize];
                    let word = |word: &str| match word {
                        "#" => format!("k:{}", 1 + next(keys)),
                        _ => word.replace('$', &next(1_000).to_string()),
                    };
                    lines.push(command.split(' ').map(word).collect::<Vec<_>>().join(" "));
                }
                lines.push("EXEC".to_owned());
                for session in 0..SESSIONS {
                    lines.push(format!("HINCRBY session:{session} uses 1"));
                    lines.push(format!("PEXPIRE session:{session} 700"));
                }
                commands += lines.len() as u64;
                conn.send_raw((lines.join("\r\n") + "\r\n").as_bytes()).expect("it takes them");
                lines.iter().for_each(|_| drop(conn.receive().expect("an answer to each")));
                thread::sleep(Duration::from_millis(20));
            }
            // The sessions stay, so that each can be compared.
            for session in 0..SESSIONS {
                let name = format!("session:{session}");
                conn.call(&["PEXPIRE", &name, "500000"]).expect("an answer");
            }
            commands
        });
        Writer { stop, thread }
    }

    /// Stops; how many commands it sent.
    pub fn stop(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("it wrote without a failure")
    }
}
