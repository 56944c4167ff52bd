//! The ACL categories (`@read`, `@admin` and so on) of every command.
//!
//! Categories decide who may run a command, so they are declared here and never derived from the
//! flags of the command table, which say how a command is executed. `ACL SETUSER` writes a row, for
//! example, but `+@write` must not allow it.
//!
//! Redis' commands have the categories that Redis 7.4 gives them (Redis 8 for those that are
//! newer); `e2e/users/categories.py` compares them with a real server. A command that is not listed
//! counts as administrative, so forgetting one grants nothing to applications.

use Category::*;

/// A set of commands that a rule can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // They mean what Redis' categories of the same names mean.
pub enum Category {
    Keyspace,
    Read,
    Write,
    Set,
    SortedSet,
    List,
    Hash,
    String,
    Bitmap,
    HyperLogLog,
    Geo,
    Stream,
    PubSub,
    Admin,
    Fast,
    Slow,
    Blocking,
    Dangerous,
    Connection,
    Transaction,
    Scripting,
}

impl Category {
    /// All categories, in the order in which Redis lists them.
    #[rustfmt::skip]
    pub const ALL: [Category; 21] = [
        Keyspace, Read, Write, Set, SortedSet, List, Hash, String, Bitmap, HyperLogLog, Geo, Stream,
        PubSub, Admin, Fast, Slow, Blocking, Dangerous, Connection, Transaction, Scripting,
    ];

    /// The category of this name, which is given without `@` and in any case.
    pub fn named(name: &[u8]) -> Option<Category> {
        Category::ALL.into_iter().find(|it| name.eq_ignore_ascii_case(it.name().as_bytes()))
    }

    /// The categories of a command, given by its name in the command table.
    pub fn of(command: &str) -> &'static [Category] {
        Category::declared_for(command).unwrap_or(ADMINISTRATIVE)
    }

    /// The categories that are listed for a command, if it is listed.
    pub fn declared_for(command: &str) -> Option<&'static [Category]> {
        of_redis_command(command).or_else(|| of_own_command(command))
    }

    /// The name without `@`.
    pub fn name(self) -> &'static str {
        match self {
            Keyspace => "keyspace",
            Read => "read",
            Write => "write",
            Set => "set",
            SortedSet => "sortedset",
            List => "list",
            Hash => "hash",
            String => "string",
            Bitmap => "bitmap",
            HyperLogLog => "hyperloglog",
            Geo => "geo",
            Stream => "stream",
            PubSub => "pubsub",
            Admin => "admin",
            Fast => "fast",
            Slow => "slow",
            Blocking => "blocking",
            Dangerous => "dangerous",
            Connection => "connection",
            Transaction => "transaction",
            Scripting => "scripting",
        }
    }
}

/// As in Redis, `-@admin`, `-@dangerous` and `-@slow` each take an administrative command away.
const ADMINISTRATIVE: &[Category] = &[Admin, Slow, Dangerous];

#[rustfmt::skip] // A table reads as a table.
fn of_own_command(name: &str) -> Option<&'static [Category]> {
    Some(match name {
        "id.epoch" | "id.skip" | "underpin.bucket" | "underpin.moment" | "underpin.node"
        | "underpin.recover" | "underpin.replace" | "underpin.shard" | "underpin.status"
        | "underpin.transfer" | "underpin.users" => ADMINISTRATIVE,
        "id.explain" | "id.info" | "id.names" | "lock.show" | "underpin.get" | "underpin.token"
        | "underpin.tree" | "underpin.versions" => &[Read, Fast],
        "lock.scan" | "underpin.trace|get" | "underpin.watch" => &[Read, Slow],
        "underpin.copy" | "underpin.range" => &[Keyspace, Read, Slow],
        "id.create" | "id.next" | "id.range" | "id.supply" | "lock.release" | "lock.renew"
        | "underpin.cas" | "underpin.put" | "underpin.remove" => &[Write, Fast],
        "lock.fenced" | "underpin.once" | "underpin.renew" => &[Write, Slow],
        "lock.acquire" => &[Write, Slow, Blocking],
        "underpin.session" => &[Write, Slow, Connection],
        "underpin.consistency" | "underpin.quorum" => &[Fast, Connection],
        "underpin.trace|next" | "underpin.trace|off" | "underpin.trace|on" => &[Slow, Connection],
        "underpin.guard" => &[Fast],
        "underpin.trace" | "underpin.trace|help" => &[Slow],
        _ => return None,
    })
}

#[rustfmt::skip] // A table reads as a table.
fn of_redis_command(name: &str) -> Option<&'static [Category]> {
    Some(match name {
        "dbsize" | "exists" | "expiretime" | "pexpiretime" | "pttl" | "touch" | "ttl" | "type"
        => &[Keyspace, Read, Fast],
        "dump" | "object|encoding" | "object|freq" | "object|idletime" | "object|refcount"
        | "randomkey" | "scan" => &[Keyspace, Read, Slow],
        "keys" => &[Keyspace, Read, Slow, Dangerous],
        "expire" | "expireat" | "move" | "persist" | "pexpire" | "pexpireat" | "renamenx" | "unlink"
        => &[Keyspace, Write, Fast],
        "swapdb" => &[Keyspace, Write, Fast, Dangerous],
        "copy" | "del" | "rename" => &[Keyspace, Write, Slow],
        "flushall" | "flushdb" | "restore" => &[Keyspace, Write, Slow, Dangerous],
        "object|help" => &[Keyspace, Slow],
        "sort_ro" => &[Read, Set, SortedSet, List, Slow, Dangerous],
        "scard" | "sismember" | "smismember" => &[Read, Set, Fast],
        "sdiff" | "sinter" | "sintercard" | "smembers" | "srandmember" | "sscan" | "sunion"
        => &[Read, Set, Slow],
        "zcard" | "zcount" | "zlexcount" | "zmscore" | "zrank" | "zrevrank" | "zscore"
        => &[Read, SortedSet, Fast],
        "zdiff" | "zinter" | "zintercard" | "zrandmember" | "zrange" | "zrangebylex"
        | "zrangebyscore" | "zrevrange" | "zrevrangebylex" | "zrevrangebyscore" | "zscan" | "zunion"
        => &[Read, SortedSet, Slow],
        "llen" => &[Read, List, Fast],
        "lindex" | "lpos" | "lrange" => &[Read, List, Slow],
        "hexists" | "hexpiretime" | "hget" | "hlen" | "hmget" | "hpexpiretime" | "hpttl" | "hstrlen"
        | "httl" => &[Read, Hash, Fast],
        "hgetall" | "hkeys" | "hrandfield" | "hscan" | "hvals" => &[Read, Hash, Slow],
        "get" | "mget" | "strlen" => &[Read, String, Fast],
        "getrange" | "lcs" | "substr" => &[Read, String, Slow],
        "bitfield_ro" | "getbit" => &[Read, Bitmap, Fast],
        "bitcount" | "bitpos" => &[Read, Bitmap, Slow],
        "pfcount" => &[Read, HyperLogLog, Slow],
        "geodist" | "geohash" | "geopos" | "georadius_ro" | "georadiusbymember_ro" | "geosearch"
        => &[Read, Geo, Slow],
        "xlen" => &[Read, Stream, Fast],
        "xinfo|consumers" | "xinfo|groups" | "xinfo|stream" | "xpending" | "xrange" | "xrevrange"
        => &[Read, Stream, Slow],
        "xread" => &[Read, Stream, Slow, Blocking],
        "lolwut" => &[Read, Fast],
        "memory|usage" => &[Read, Slow],
        "sort" => &[Write, Set, SortedSet, List, Slow, Dangerous],
        "sadd" | "smove" | "spop" | "srem" => &[Write, Set, Fast],
        "sdiffstore" | "sinterstore" | "sunionstore" => &[Write, Set, Slow],
        "zadd" | "zincrby" | "zpopmax" | "zpopmin" | "zrem" => &[Write, SortedSet, Fast],
        "bzpopmax" | "bzpopmin" => &[Write, SortedSet, Fast, Blocking],
        "zdiffstore" | "zinterstore" | "zmpop" | "zrangestore" | "zremrangebylex"
        | "zremrangebyrank" | "zremrangebyscore" | "zunionstore" => &[Write, SortedSet, Slow],
        "bzmpop" => &[Write, SortedSet, Slow, Blocking],
        "lpop" | "lpush" | "lpushx" | "rpop" | "rpush" | "rpushx" => &[Write, List, Fast],
        "linsert" | "lmove" | "lmpop" | "lrem" | "lset" | "ltrim" | "rpoplpush"
        => &[Write, List, Slow],
        "blmove" | "blmpop" | "blpop" | "brpop" | "brpoplpush" => &[Write, List, Slow, Blocking],
        "hdel" | "hexpire" | "hexpireat" | "hgetdel" | "hgetex" | "hincrby" | "hincrbyfloat"
        | "hmset" | "hpersist" | "hpexpire" | "hpexpireat" | "hset" | "hsetex" | "hsetnx"
        => &[Write, Hash, Fast],
        "append" | "decr" | "decrby" | "delex" | "getdel" | "getex" | "getset" | "incr" | "incrby"
        | "incrbyfloat" | "setnx" => &[Write, String, Fast],
        "mset" | "msetex" | "msetnx" | "psetex" | "set" | "setex" | "setrange"
        => &[Write, String, Slow],
        "bitfield" | "bitop" | "setbit" => &[Write, Bitmap, Slow],
        "pfadd" => &[Write, HyperLogLog, Fast],
        "pfmerge" => &[Write, HyperLogLog, Slow],
        "geoadd" | "georadius" | "georadiusbymember" | "geosearchstore" => &[Write, Geo, Slow],
        "xack" | "xackdel" | "xadd" | "xautoclaim" | "xclaim" | "xdel" | "xdelex" | "xsetid"
        => &[Write, Stream, Fast],
        "xgroup|create" | "xgroup|createconsumer" | "xgroup|delconsumer" | "xgroup|destroy"
        | "xgroup|setid" | "xtrim" => &[Write, Stream, Slow],
        "xreadgroup" => &[Write, Stream, Slow, Blocking],
        "function|delete" | "function|flush" | "function|load" | "function|restore"
        => &[Write, Slow, Scripting],
        "xgroup|help" | "xinfo|help" => &[Stream, Slow],
        "publish" | "spublish" => &[PubSub, Fast],
        "psubscribe" | "pubsub|channels" | "pubsub|numpat" | "pubsub|numsub"
        | "pubsub|shardchannels" | "pubsub|shardnumsub" | "punsubscribe" | "ssubscribe"
        | "subscribe" | "sunsubscribe" | "unsubscribe" => &[PubSub, Slow],
        "lastsave" | "role" => &[Admin, Fast, Dangerous],
        "acl|deluser" | "acl|dryrun" | "acl|getuser" | "acl|list" | "acl|log" | "acl|setuser"
        | "acl|users" | "bgrewriteaof" | "bgsave" | "config|get" | "config|resetstat"
        | "config|rewrite" | "config|set" | "debug" | "debug|error" | "debug|help" | "debug|jmap"
        | "debug|quicklist-packed-threshold" | "debug|reload" | "debug|set-active-expire"
        | "debug|sleep" | "failover" | "latency|doctor" | "latency|graph" | "latency|histogram"
        | "latency|history" | "latency|latest" | "latency|reset" | "module|list" | "module|load"
        | "monitor" | "replicaof" | "save" | "shutdown" | "slaveof" | "slowlog|get" | "slowlog|len"
        | "slowlog|reset" | "sentinel" => &[Admin, Slow, Dangerous],
        "client|kill" | "client|list" | "client|no-evict" | "client|pause" | "client|unblock"
        | "client|unpause" => &[Admin, Slow, Dangerous, Connection],
        "time" => &[Fast],
        "asking" | "auth" | "echo" | "hello" | "ping" | "quit" | "readonly" | "readwrite" | "reset"
        | "select" => &[Fast, Connection],
        "discard" | "multi" | "unwatch" | "watch" => &[Fast, Transaction],
        "acl" | "acl|cat" | "acl|genpass" | "acl|help" | "acl|whoami" | "client" | "cluster"
        | "config" | "config|help" | "function" | "latency" | "latency|help" | "memory"
        | "memory|doctor" | "memory|help" | "memory|malloc-stats" | "memory|purge" | "memory|stats"
        | "module" | "module|help" | "object" | "pubsub" | "pubsub|help" | "script" | "slowlog"
        | "slowlog|help" | "xgroup" | "xinfo" => &[Slow],
        "wait" | "waitaof" => &[Slow, Blocking, Connection],
        "info" => &[Slow, Dangerous],
        "client|caching" | "client|getname" | "client|getredir" | "client|help" | "client|id"
        | "client|info" | "client|no-touch" | "client|reply" | "client|setinfo" | "client|setname"
        | "client|tracking" | "client|trackinginfo" | "command" | "command|count" | "command|docs"
        | "command|getkeys" | "command|getkeysandflags" | "command|help" | "command|info"
        | "command|list" => &[Slow, Connection],
        "exec" => &[Slow, Transaction],
        "eval" | "eval_ro" | "evalsha" | "evalsha_ro" | "fcall" | "fcall_ro" | "function|dump"
        | "function|help" | "function|kill" | "function|list" | "function|stats" | "script|exists"
        | "script|flush" | "script|help" | "script|kill" | "script|load" => &[Slow, Scripting],
        _ => return None,
    })
}
