//! Two servers that should hold the same keys: what differs.

use crate::resp::{Conn, Reply};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::Duration;

/// A digest for each key: of its type, its end, and all that is in it, in an order of its own.
const DIGESTS: &str = "
local function sorted(all, step)
  local items = {}
  for at = 1, #all, step do
    local item = all[at]
    if step == 2 then item = item .. '=' .. all[at + 1] end
    items[#items + 1] = item
  end
  table.sort(items)
  return items
end
local function facts(all, names)
  local found = {}
  for at = 1, #all, 2 do
    if names[all[at]] then found[#found + 1] = all[at] .. '=' .. tostring(all[at + 1]) end
  end
  return found
end
local read = {
  string = function(key) return {redis.call('GET', key)} end,
  list = function(key) return redis.call('LRANGE', key, 0, -1) end,
  set = function(key) return sorted(redis.call('SMEMBERS', key), 1) end,
  hash = function(key) return sorted(redis.call('HGETALL', key), 2) end,
  zset = function(key) return redis.call('ZRANGE', key, 0, -1, 'WITHSCORES') end,
  stream = function(key)
    local names = {['last-generated-id'] = 1, ['max-deleted-entry-id'] = 1, ['entries-added'] = 1}
    local all = {redis.call('XRANGE', key, '-', '+'), facts(redis.call('XINFO', 'STREAM', key), names)}
    names = {name = 1, consumers = 1, pending = 1, ['last-delivered-id'] = 1, ['entries-read'] = 1}
    for _, group in ipairs(redis.call('XINFO', 'GROUPS', key)) do
      all[#all + 1] = facts(group, names)
      for _, it in ipairs(redis.call('XPENDING', key, group[2], '-', '+', 1000000)) do
        all[#all + 1] = {it[1], it[2], it[4]}
      end
    end
    return all
  end,
  none = function() return {} end,
}
local digests = {}
for at, key in ipairs(KEYS) do
  local kind = redis.call('TYPE', key).ok
  local ends = string.format('%.0f', redis.call('PEXPIRETIME', key))
  digests[at] = kind .. ' ' .. ends .. ' ' .. redis.sha1hex(cmsgpack.pack(read[kind](key)))
end
return digests";

/// Keys that are compared at once.
const KEYS: usize = 500;

/// How often they are asked for.
const TRIES: u32 = 50;

/// What is answered while a leader is elected.
const AGAIN: [&str; 3] = ["UNKNOWN", "TRYAGAIN", "CLUSTERDOWN"];

fn keys(conn: &mut Conn) -> io::Result<BTreeSet<Vec<u8>>> {
    let (mut found, mut cursor) = (BTreeSet::new(), "0".to_owned());
    loop {
        let page = conn.call(&["SCAN", &cursor, "COUNT", "5000"])?;
        let [next, names] = page.items() else { return Err(io::Error::other(page.text())) };
        found.extend(names.items().iter().filter_map(|name| match name {
            Reply::Bulk(name) => Some(name.clone()),
            _ => None,
        }));
        cursor = next.text();
        if cursor == "0" {
            return Ok(found);
        }
    }
}

fn digests(conn: &mut Conn, keys: &[Vec<u8>]) -> io::Result<Vec<String>> {
    let count = keys.len().to_string();
    let head = [b"EVAL".to_vec(), DIGESTS.into(), count.into()];
    let words: Vec<Vec<u8>> = head.into_iter().chain(keys.iter().cloned()).collect();
    for _ in 0..TRIES {
        match conn.call(&words)? {
            Reply::Array(digests) => return Ok(digests.iter().map(Reply::text).collect()),
            // The leader changed. It only reads, so it may be asked again.
            Reply::Error(text) if AGAIN.iter().any(|word| text.starts_with(word)) => {
                sleep(Duration::from_millis(100));
            }
            other => return Err(io::Error::other(other.text())),
        }
    }
    Err(io::Error::other("no answer after many tries"))
}

/// How many keys a database has on either side, and what differs.
pub fn compare(
    one: SocketAddr,
    other: SocketAddr,
    database: u8,
) -> io::Result<(usize, Vec<String>)> {
    let open = |address| {
        let mut conn = Conn::open(address, Duration::from_secs(60))?;
        conn.call(&["SELECT", &database.to_string()])?;
        io::Result::Ok(conn)
    };
    let (mut one, mut other) = (open(one)?, open(other)?);
    let mut all = keys(&mut one)?;
    all.append(&mut keys(&mut other)?);
    let (all, mut different) = (Vec::from_iter(all), Vec::new());
    for keys in all.chunks(KEYS) {
        let pairs = digests(&mut one, keys)?.into_iter().zip(digests(&mut other, keys)?);
        for (key, pair) in keys.iter().zip(pairs) {
            if pair.0 == pair.1 {
                continue;
            }
            // One that ends just now is looked at once more.
            let key = std::slice::from_ref(key);
            let (one, other) = (digests(&mut one, key)?, digests(&mut other, key)?);
            if one != other {
                different.push(format!("{}: {one:?} {other:?}", key[0].escape_ascii()));
            }
        }
    }
    Ok((all.len(), different))
}
