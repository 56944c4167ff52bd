//! The requests, as redis-benchmark's own list has them, with a stream and a script.

use super::CONNECTIONS;
use crate::machine;
use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use underpin_e2e::resp::{Conn, Reply};

/// A kind of request.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// Its name on the page.
    pub name: &'static str,
    /// Its words, parted by blanks. `VALUE` and `SCRIPT` stand for those constants, and `#` for a
    /// random number.
    pub words: &'static str,
    /// How many different numbers there are.
    pub range: usize,
    /// What must be there before.
    pub needs: Needs,
}

/// The data that a case reads or removes. The words are a command and what it takes for each element.
#[derive(Clone, Copy, Debug)]
pub enum Needs {
    Nothing,
    /// So many elements.
    Fixed(&'static str, &'static str, usize),
    /// An element for each request.
    Each(&'static str, &'static str),
}

/// For how long a case is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    AtLeast(Duration),
    /// So many requests, and four times as many in pipelines.
    Requests(usize),
}

/// What redis-benchmark has measured.
#[derive(Clone, Copy, Debug)]
pub struct Measured {
    /// Requests a second.
    pub rate: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
}

const VALUE_BYTES: usize = 100;
const KEYS: usize = 100_000;
/// Requests of the first attempt, from whose rate the length of the real one is estimated.
const TRIAL_REQUESTS: usize = 20_000;

/// Counts what somebody does, and starts over after a while.
const SCRIPT: &str = "local count = redis.call('INCR', KEYS[1])
if count == 1 then
  redis.call('PEXPIRE', KEYS[1], ARGV[1])
end
return count";

const fn case(name: &'static str, words: &'static str, needs: Needs) -> Case {
    Case { name, words, range: KEYS, needs }
}

const FILLED: Needs = Needs::Fixed("RPUSH filled", "VALUE", 600);

/// The names of the cases that run unless others are named.
pub const USUAL: &str = "SET,GET,INCR,LPUSH,LPOP,SADD,HSET,ZADD,XADD,EVAL";

/// All cases.
pub const CASES: [Case; 18] = [
    case("PING", "PING", Needs::Nothing),
    case("SET", "SET key:# VALUE", Needs::Nothing),
    case("GET", "GET key:#", Needs::Fixed("MSET", "key:# VALUE", KEYS)),
    case("INCR", "INCR counter:#", Needs::Nothing),
    case("LPUSH", "LPUSH mylist VALUE", Needs::Nothing),
    case("RPUSH", "RPUSH mylist VALUE", Needs::Nothing),
    case("LPOP", "LPOP mylist", Needs::Each("RPUSH mylist", "VALUE")),
    case("RPOP", "RPOP mylist", Needs::Each("RPUSH mylist", "VALUE")),
    case("SADD", "SADD myset element:#", Needs::Nothing),
    case("HSET", "HSET myhash element:# VALUE", Needs::Nothing),
    case("SPOP", "SPOP myset", Needs::Each("SADD myset", "element:#")),
    case("ZADD", "ZADD myzset # element:#", Needs::Nothing),
    case("ZPOPMIN", "ZPOPMIN myzset", Needs::Each("ZADD myzset", "# element:#")),
    case("XADD", "XADD mystream * field VALUE", Needs::Nothing),
    case("LRANGE_100", "LRANGE filled 0 99", FILLED),
    case("LRANGE_600", "LRANGE filled 0 599", FILLED),
    case(
        "MSET",
        "MSET key:# VALUE key:# VALUE key:# VALUE key:# VALUE key:# VALUE key:# VALUE key:# VALUE \
         key:# VALUE key:# VALUE key:# VALUE",
        Needs::Nothing,
    ),
    case("EVAL", "EVAL SCRIPT 1 limit:# 60000", Needs::Nothing),
];

/// The cases with these names, which are parted by commas.
pub fn named(names: &str) -> Result<Vec<Case>, String> {
    let find = |name: &str| {
        let found = CASES.into_iter().find(|case| case.name.eq_ignore_ascii_case(name));
        found.ok_or_else(|| format!("{name}: the cases are {}", CASES.map(|it| it.name).join(", ")))
    };
    names.split(',').map(find).collect()
}

fn expand(words: &str, number: &str) -> Vec<String> {
    let word = |word: &str| match word {
        "VALUE" => "x".repeat(VALUE_BYTES),
        "SCRIPT" => SCRIPT.to_owned(),
        word => word.replace('#', number),
    };
    words.split(' ').map(word).collect()
}

impl Case {
    /// Stores what so many requests need.
    pub fn fill(&self, at: SocketAddr, requests: usize) -> io::Result<()> {
        let (command, element, count) = match self.needs {
            Needs::Nothing => return Ok(()),
            Needs::Fixed(command, element, count) => (command, element, count),
            Needs::Each(command, element) => (command, element, requests),
        };
        let mut conn = Conn::open(at, Duration::from_secs(60))?;
        for first in (0..count).step_by(1_000) {
            let numbers = first..count.min(first + 1_000);
            let elements = numbers.flat_map(|number| expand(element, &format!("{number:012}")));
            let words: Vec<String> = expand(command, "").into_iter().chain(elements).collect();
            if let Reply::Error(error) = conn.call(&words)? {
                return Err(io::Error::other(format!("filling for {}: {error}", self.name)));
            }
        }
        Ok(())
    }

    /// Sends requests for that long. Also returns the microseconds of processor time that
    /// `servers` used for each.
    pub fn run_for(
        &self,
        length: Length,
        at: SocketAddr,
        pipeline: usize,
        servers: &[u32],
    ) -> io::Result<(Measured, f64)> {
        self.repeat_for(length, at, pipeline, |count| {
            let before = machine::cpu_seconds(servers);
            let measured = self.run_in(at, 0, [CONNECTIONS, pipeline, count])?;
            let cpu_us = (machine::cpu_seconds(servers) - before) * 1e6 / count as f64;
            Ok((measured.rate, (measured, cpu_us)))
        })
    }

    /// Calls `run` with more and more requests until one run is long enough, and returns its result.
    /// `run` also returns its rate.
    pub fn repeat_for<T>(
        &self,
        length: Length,
        at: SocketAddr,
        pipeline: usize,
        run: impl Fn(usize) -> io::Result<(f64, T)>,
    ) -> io::Result<T> {
        let (requests, time) = match length {
            Length::AtLeast(time) => (TRIAL_REQUESTS, time),
            Length::Requests(requests) => (requests.max(CONNECTIONS), Duration::ZERO),
        };
        let mut count = requests * pipeline.isqrt();
        loop {
            if matches!(self.needs, Needs::Each(..)) {
                self.fill(at, count)?;
            }
            let (rate, result) = run(count)?;
            let enough = rate * time.as_secs_f64();
            if count as f64 >= enough {
                return Ok(result);
            }
            count = (enough * 1.25) as usize;
        }
    }

    /// Sends requests to a database: by so many connections, with so many in flight on each, and so
    /// many in all.
    pub fn run_in(
        &self,
        at: SocketAddr,
        database: u32,
        numbers: [usize; 3],
    ) -> io::Result<Measured> {
        let [connections, pipeline, count] = numbers;
        let mut command = Command::new("redis-benchmark");
        command.args(["-h", &at.ip().to_string(), "-p", &at.port().to_string(), "--csv", "-e"]);
        command.args(["--dbnum", &database.to_string()]);
        for (flag, number) in
            [("-c", connections), ("-P", pipeline), ("-n", count), ("-r", self.range)]
        {
            command.args([flag, &number.to_string()]);
        }
        let output = command.args(expand(self.words, "__rand_int__")).output()?;
        let [said, wrong] =
            [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        match (rate(&said), field(&said, 3), field(&said, 1)) {
            (Some(rate), Some(p50_ms), Some(p99_ms))
                if output.status.success() && !wrong.contains("Error") =>
            {
                Ok(Measured { rate, p50_ms, p99_ms })
            }
            _ => Err(io::Error::other(format!("redis-benchmark, {}: {said}{wrong}", self.name))),
        }
    }
}

/// From `"the words","52631.58","0.613",…`, with six latencies behind the rate; words may have quotes and more
/// than a line.
pub fn rate(said: &str) -> Option<f64> {
    field(said, 6)
}

fn field(said: &str, from_end: usize) -> Option<f64> {
    let mut fields = said.trim_end().trim_end_matches('"').rsplit("\",\"");
    fields.nth(from_end)?.parse().ok()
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
