//! Two servers that should hold the same keys: what differs.

use crate::resp::{Conn, Reply};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::Duration;

/// A digest for each key: of its type, its end, and all that is in it, in an order of its own. Many
/// elements are left to [`elements`]: Lua is slow with long strings that hardly differ.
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
  stream = function(key, many)
    local names = {['last-generated-id'] = 1, ['max-deleted-entry-id'] = 1, ['entries-added'] = 1}
    local all = {many or redis.call('XRANGE', key, '-', '+'), facts(redis.call('XINFO', 'STREAM', key), names)}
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
local counts = {list = 'LLEN', set = 'SCARD', hash = 'HLEN', zset = 'ZCARD', stream = 'XLEN'}
local digests = {}
for at, key in ipairs(KEYS) do
  local kind = redis.call('TYPE', key).ok
  local ends = string.format('%.0f', redis.call('PEXPIRETIME', key))
  local many = counts[kind] and redis.call(counts[kind], key) > 1000
  local all = (many and kind ~= 'stream') and {} or read[kind](key, many)
  digests[at] = kind .. ' ' .. ends .. ' ' .. redis.sha1hex(cmsgpack.pack(all)) .. (many and ' and ' or '')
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

fn digests(conn: &mut Conn, script: &str, keys: &[Vec<u8>]) -> io::Result<Vec<String>> {
    let count = keys.len().to_string();
    let head = [b"EVAL".to_vec(), script.into(), count.into()];
    let words: Vec<Vec<u8>> = head.into_iter().chain(keys.iter().cloned()).collect();
    let mut digests: Vec<String> = read(conn, &words)?.iter().map(Reply::text).collect();
    for (key, digest) in keys.iter().zip(&mut digests).filter(|(_, it)| it.ends_with(" and ")) {
        let kind = digest.split(' ').next().unwrap_or_default();
        *digest += &elements(conn, kind, key)?.to_string();
    }
    Ok(digests)
}

/// A digest of all elements of a collection.
fn elements(conn: &mut Conn, kind: &str, key: &[u8]) -> io::Result<u64> {
    let (line, together, ordered) = match kind {
        "list" => ("LRANGE # 0 -1", 1, true),
        "set" => ("SMEMBERS #", 1, false),
        "hash" => ("HGETALL #", 2, false),
        "zset" => ("ZRANGE # 0 -1 WITHSCORES", 2, true),
        _ => ("XRANGE # - +", 1, true),
    };
    let words = line.split(' ').map(|word| if word == "#" { key.to_vec() } else { word.into() });
    let all = read(conn, &words.collect::<Vec<_>>())?;
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let mut each: Vec<u64> =
        all.chunks(together).map(|it| hasher.hash_one(format!("{it:?}"))).collect();
    if !ordered {
        each.sort_unstable();
    }
    Ok(hasher.hash_one(each))
}

fn read(conn: &mut Conn, words: &[Vec<u8>]) -> io::Result<Vec<Reply>> {
    for _ in 0..TRIES {
        match conn.call(words)? {
            Reply::Array(items) => return Ok(items),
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
    compare_by(DIGESTS, one, other, database)
}

/// The same for a Redis and a server that followed its changes. Redis 7.0 does not replicate how
/// many entries a consumer group has read, so its own replicas differ in that too.
pub fn compare_followed(
    one: SocketAddr,
    other: SocketAddr,
    database: u8,
) -> io::Result<(usize, Vec<String>)> {
    compare_by(&DIGESTS.replace(", ['entries-read'] = 1", ""), one, other, database)
}

fn compare_by(
    script: &str,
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
        let pairs =
            digests(&mut one, script, keys)?.into_iter().zip(digests(&mut other, script, keys)?);
        for (key, pair) in keys.iter().zip(pairs) {
            if pair.0 == pair.1 {
                continue;
            }
            // One that ends just now is looked at once more.
            let key = std::slice::from_ref(key);
            let (one, other) = (digests(&mut one, script, key)?, digests(&mut other, script, key)?);
            if one != other {
                different.push(format!("{}: {one:?} {other:?}", key[0].escape_ascii()));
            }
        }
    }
    Ok((all.len(), different))
}
