//! The requests, as redis-benchmark's own list has them, and a script.

use super::CONNECTIONS;
use std::io;
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::resp;

/// What redis-benchmark puts a random number in the place of.
const RANDOM: &str = "__rand_int__";

/// A kind of request.
pub struct Case {
    /// Its name on the page.
    pub name: &'static str,
    /// Its words, parted by blanks; the script's place is `SCRIPT`.
    words: &'static str,
    /// How many different numbers there are in them.
    range: u64,
    /// Those that answer much, or write ten keys, are sent so many times less often.
    share: usize,
}

/// As long as redis-benchmark's.
const VALUE: &str = "xxx";
const KEYS: u64 = 10_000;
/// So many that most come once: what is added is there to be taken.
const MEMBERS: u64 = 1_000_000_000;

/// Counts what somebody does, and begins anew after a while.
const SCRIPT: &str = "local count = redis.call('INCR', KEYS[1])
if count == 1 then
  redis.call('PEXPIRE', KEYS[1], ARGV[1])
end
return count";

const fn case(name: &'static str, words: &'static str, range: u64, share: usize) -> Case {
    Case { name, words, range, share }
}

/// In this order: what is popped was pushed before.
pub const CASES: [Case; 19] = [
    case("PING", "PING", KEYS, 1),
    case("SET", "SET key:__rand_int__ xxx", KEYS, 1),
    case("GET", "GET key:__rand_int__", KEYS, 1),
    case("INCR", "INCR counter:__rand_int__", KEYS, 1),
    case("LPUSH", "LPUSH mylist xxx", KEYS, 1),
    case("RPUSH", "RPUSH mylist xxx", KEYS, 1),
    case("LPOP", "LPOP mylist", KEYS, 1),
    case("RPOP", "RPOP mylist", KEYS, 1),
    case("SADD", "SADD myset element:__rand_int__", MEMBERS, 1),
    case("HSET", "HSET myhash element:__rand_int__ xxx", KEYS, 1),
    case("SPOP", "SPOP myset", KEYS, 1),
    case("ZADD", "ZADD myzset __rand_int__ element:__rand_int__", MEMBERS, 1),
    case("ZPOPMIN", "ZPOPMIN myzset", KEYS, 1),
    case("LRANGE, 100 elements", "LRANGE filled 0 99", KEYS, 5),
    case("LRANGE, 300 elements", "LRANGE filled 0 299", KEYS, 10),
    case("LRANGE, 500 elements", "LRANGE filled 0 499", KEYS, 10),
    case("LRANGE, 600 elements", "LRANGE filled 0 599", KEYS, 10),
    case(
        "MSET, 10 keys",
        "MSET key:__rand_int__ xxx key:__rand_int__ xxx key:__rand_int__ xxx key:__rand_int__ xxx \
         key:__rand_int__ xxx key:__rand_int__ xxx key:__rand_int__ xxx key:__rand_int__ xxx \
         key:__rand_int__ xxx key:__rand_int__ xxx",
        KEYS,
        5,
    ),
    case("EVAL, 5 lines", "EVAL SCRIPT 1 limit:__rand_int__ 60000", KEYS, 1),
];

/// The list that is read: it is there before.
pub fn fill(at: SocketAddr) -> io::Result<()> {
    let words = ["RPUSH", "filled"].into_iter().chain([VALUE; 600]);
    resp::ask(at, &words.collect::<Vec<_>>()).map(drop)
}

impl Case {
    /// Its part of so many requests.
    pub fn share(&self, requests: usize) -> usize {
        (requests / self.share).max(CONNECTIONS)
    }

    /// Sends so many requests; how many were answered a second.
    pub fn run(&self, at: SocketAddr, pipeline: usize, count: usize) -> io::Result<f64> {
        self.run_in(at, 0, [CONNECTIONS, pipeline, count])
    }

    /// The same in a database, by so many connections, with so many in flight on each, and so many in all.
    pub fn run_in(&self, at: SocketAddr, database: u32, numbers: [usize; 3]) -> io::Result<f64> {
        let [connections, pipeline, count] = numbers;
        let words = self.words.split(' ').map(|word| if word == "SCRIPT" { SCRIPT } else { word });
        let mut command = Command::new("redis-benchmark");
        command.args(["-h", &at.ip().to_string(), "-p", &at.port().to_string(), "--csv", "-e"]);
        command.args(["--dbnum", &database.to_string()]);
        for (flag, number) in [("-c", connections), ("-P", pipeline), ("-n", count)] {
            command.args([flag, &number.to_string()]);
        }
        if self.words.contains(RANDOM) {
            command.args(["-r", &self.range.to_string()]);
        }
        let output = command.args(words).output()?;
        let [said, wrong] =
            [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        match rate(&said) {
            Some(rate) if output.status.success() && !wrong.contains("Error") => Ok(rate),
            _ => Err(io::Error::other(format!("redis-benchmark, {}: {said}{wrong}", self.name))),
        }
    }
}

/// From `"the words","52631.58","0.613",…`, with six latencies behind the rate; words may have quotes and more
/// than a line.
pub fn rate(said: &str) -> Option<f64> {
    let mut fields = said.trim_end().trim_end_matches('"').rsplit("\",\"");
    fields.nth(6)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_read() {
        let head = "\"test\",\"rps\",\"avg_latency_ms\",\"min_latency_ms\",\"p50_latency_ms\",\
                    \"p95_latency_ms\",\"p99_latency_ms\",\"max_latency_ms\"\n";
        let line = "\"EVAL a\n\"b\",\"c\" 1\",\"52631.58\",\"0.6\",\"0.1\",\"0.6\",\"1.2\",\"2.0\",\"3.1\"\n";
        assert_eq!(rate(&format!("{head}{line}")), Some(52_631.58));
        assert_eq!(rate(head), None);
        assert_eq!(rate(""), None);
    }
}
