//! The commands that work on keys: their names, arities, flags, keys, and functions.
//!
//! One table serves clients (the gateway adds the commands about connections and servers to it),
//! scripts, and COMMAND. [The module](super) says how to add a command.

use super::call::Run;
use super::{
    bits, channel, collection, function, geo, hash, hll, keys, list, lock, plain, script, session,
    set, sort, sorted, stream, strings, users,
};
use crate::keyspace::spec::{
    ADMIN, BLOCKING, DENY_OOM, FAST, Group, LOADING, MOVABLE, NO_MANDATORY_KEYS, NO_SCRIPT, PUBSUB,
    READ, SKIP_MONITOR, STALE, Spec, WRITE,
};
use base::Bytes;

#[allow(clippy::too_many_arguments)]
const fn row(
    group: Group,
    name: &'static str,
    arity: i8,
    flags: u32,
    keys: (i8, i8, i8),
    since: &'static str,
    run: Run,
    summary: &'static str,
) -> Spec<Run> {
    Spec { name, arity, flags, keys, group, since, summary, run }
}

use Group::{
    Bitmaps, Generic, Geo, Hashes, HyperLogLog, Lists, PubSub, Scripting, Server, Sets, SortedSets,
    Streams, Strings, Underpin,
};
use Run::{Data, Plain};

/// One key, in front.
pub const KEY: (i8, i8, i8) = (1, 1, 1);
const NO_KEYS: (i8, i8, i8) = (0, 0, 0);
const TWO_KEYS: (i8, i8, i8) = (1, 2, 1);
const ALL_KEYS: (i8, i8, i8) = (1, -1, 1);
const ALL_BUT_LAST: (i8, i8, i8) = (1, -2, 1);
const PAIRS: (i8, i8, i8) = (1, -1, 2);
const ALL_BUT_FIRST: (i8, i8, i8) = (2, -1, 1);
const SECOND_KEY: (i8, i8, i8) = (2, 2, 1);

/// All commands on keys, by what they belong to.
#[rustfmt::skip] // A table reads as a table.
pub static COMMANDS: &[Spec<Run>] = &[
    // Strings
    row(Strings, "append", 3, WRITE | DENY_OOM | FAST, KEY, "2.0.0", Plain(plain::append), "Appends to a value."),
    row(Strings, "decr", 2, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Plain(plain::decr), "Subtracts one from an integer."),
    row(Strings, "decrby", 3, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Plain(plain::decrby), "Subtracts from an integer."),
    row(Strings, "get", 2, READ | FAST, KEY, "1.0.0", Plain(plain::get), "A key's value."),
    row(Strings, "getdel", 2, WRITE | FAST, KEY, "6.2.0", Plain(plain::getdel), "Returns a key's value and deletes the key."),
    row(Strings, "getex", -2, WRITE | FAST, KEY, "6.2.0", Plain(plain::getex), "Returns a key's value and changes its expiry."),
    row(Strings, "getrange", 4, READ, KEY, "2.4.0", Plain(plain::getrange), "A part of a value."),
    row(Strings, "getset", 3, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Plain(plain::getset), "Stores a value and returns the old one."),
    row(Strings, "incr", 2, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Plain(plain::incr), "Adds one to an integer."),
    row(Strings, "incrby", 3, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Plain(plain::incrby), "Adds to an integer."),
    row(Strings, "incrbyfloat", 3, WRITE | DENY_OOM | FAST, KEY, "2.6.0", Plain(plain::incrbyfloat), "Adds to a decimal number, exactly."),
    row(Strings, "lcs", -3, READ, TWO_KEYS, "7.0.0", Data(plain::lcs_of_strings), "The longest common subsequence of two values."),
    row(Strings, "mget", -2, READ | FAST, ALL_KEYS, "1.0.0", Plain(plain::mget), "Several keys' values."),
    row(Strings, "mset", -3, WRITE | DENY_OOM, PAIRS, "1.0.1", Plain(plain::mset), "Stores several values."),
    row(Strings, "msetnx", -3, WRITE | DENY_OOM, PAIRS, "1.0.1", Plain(plain::mset), "Stores several values if none of the keys exists."),
    row(Strings, "msetex", -4, WRITE | DENY_OOM | MOVABLE, NO_KEYS, "8.4.0", Data(strings::msetex), "Stores several values with one expiry."),
    row(Strings, "psetex", 4, WRITE | DENY_OOM, KEY, "2.6.0", Plain(plain::psetex), "Stores a value with a TTL in milliseconds."),
    row(Strings, "set", -3, WRITE | DENY_OOM, KEY, "1.0.0", Plain(plain::set), "Stores a value."),
    row(Strings, "setex", 4, WRITE | DENY_OOM, KEY, "2.0.0", Plain(plain::setex), "Stores a value with a TTL in seconds."),
    row(Strings, "setnx", 3, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Plain(plain::setnx), "Stores a value if the key does not exist."),
    row(Strings, "setrange", 4, WRITE | DENY_OOM, KEY, "2.2.0", Plain(plain::setrange), "Overwrites a part of a value."),
    row(Strings, "strlen", 2, READ | FAST, KEY, "2.2.0", Plain(plain::strlen), "A value's length."),
    row(Strings, "substr", 4, READ, KEY, "1.0.0", Plain(plain::getrange), "A part of a value; the old name of GETRANGE."),
    // Keys of any type
    row(Generic, "copy", -3, WRITE | DENY_OOM, TWO_KEYS, "6.2.0", Data(keys::copy), "Copies a key."),
    row(Generic, "del", -2, WRITE, ALL_KEYS, "1.0.0", Plain(plain::del), "Deletes keys."),
    row(Generic, "exists", -2, READ | FAST, ALL_KEYS, "1.0.0", Plain(plain::exists), "How many of the keys exist."),
    row(Generic, "expire", -3, WRITE | FAST, KEY, "1.0.0", Plain(plain::expire), "Sets a key's TTL in seconds."),
    row(Generic, "expireat", -3, WRITE | FAST, KEY, "1.2.0", Plain(plain::expireat), "Makes a key expire at a Unix time in seconds."),
    row(Generic, "expiretime", 2, READ | FAST, KEY, "7.0.0", Plain(plain::expiretime), "Returns the Unix time in seconds at which a key expires."),
    row(Generic, "object|encoding", 3, READ, SECOND_KEY, "2.2.3", Plain(plain::object_encoding), "Returns the encoding that Redis would use for the value."),
    row(Generic, "object|freq", 3, READ, SECOND_KEY, "4.0.0", Plain(plain::object_freq), "Answers that frequencies are not counted."),
    row(Generic, "object|idletime", 3, READ, SECOND_KEY, "2.2.3", Plain(plain::object_idletime), "An error if the key exists, since idle times are not tracked."),
    row(Generic, "object|refcount", 3, READ, SECOND_KEY, "2.2.3", Plain(plain::object_refcount), "1 if the key exists."),
    row(Generic, "persist", 2, WRITE | FAST, KEY, "2.2.0", Plain(plain::persist), "Removes a key's TTL."),
    row(Generic, "pexpire", -3, WRITE | FAST, KEY, "2.6.0", Plain(plain::pexpire), "Sets a key's TTL in milliseconds."),
    row(Generic, "pexpireat", -3, WRITE | FAST, KEY, "2.6.0", Plain(plain::pexpireat), "Makes a key expire at a Unix time in milliseconds."),
    row(Generic, "pexpiretime", 2, READ | FAST, KEY, "7.0.0", Plain(plain::pexpiretime), "Returns the Unix time in milliseconds at which a key expires."),
    row(Generic, "pttl", 2, READ | FAST, KEY, "2.6.0", Plain(plain::pttl), "Returns a key's TTL in milliseconds."),
    row(Generic, "rename", 3, WRITE, TWO_KEYS, "1.0.0", Plain(plain::rename), "Renames a key."),
    row(Generic, "renamenx", 3, WRITE | FAST, TWO_KEYS, "1.0.0", Plain(plain::rename), "Renames a key if the new name does not exist."),
    row(Generic, "touch", -2, READ | FAST, ALL_KEYS, "3.2.1", Plain(plain::exists), "How many of the keys exist."),
    row(Generic, "ttl", 2, READ | FAST, KEY, "1.0.0", Plain(plain::ttl), "Returns a key's TTL in seconds."),
    row(Generic, "type", 2, READ | FAST, KEY, "1.0.0", Plain(plain::kind), "Returns the type of a key's value."),
    row(Generic, "unlink", -2, WRITE | FAST, ALL_KEYS, "4.0.0", Plain(plain::del), "Deletes keys."),
    // All keys
    row(Server, "flushall", -1, WRITE, NO_KEYS, "1.0.0", Plain(plain::flush), "Empties all databases."),
    row(Server, "flushdb", -1, WRITE, NO_KEYS, "1.0.0", Plain(plain::flush), "Empties the database."),
    // Users
    row(Server, "acl|deluser", -3, WRITE | ADMIN | NO_SCRIPT | LOADING | STALE, NO_KEYS, "6.0.0", Data(users::delete), "Deletes users."),
    row(Server, "acl|setuser", -3, WRITE | ADMIN | NO_SCRIPT | LOADING | STALE, NO_KEYS, "6.0.0", Data(users::set), "Creates a user or changes its rules."),
    row(Underpin, "underpin.users", -1, READ | ADMIN | NO_SCRIPT, NO_KEYS, "0.2.0", Data(users::all), "Returns all users in their stored form."),
    // What Redis does not have
    row(Underpin, "underpin.cas", -4, WRITE | DENY_OOM | FAST, KEY, "0.1.0", Plain(plain::compare_and_set), "Stores or deletes if the key's version is this one."),
    row(Underpin, "underpin.put", -4, WRITE | DENY_OOM | FAST, KEY, "0.2.0", Data(keys::leaderless), "Replaces the versions that a context covers, in a leaderless bucket."),
    row(Underpin, "underpin.remove", 3, WRITE | FAST, KEY, "0.2.0", Data(keys::leaderless), "Deletes the versions that a context covers, in a leaderless bucket."),
    row(Underpin, "underpin.renew", 3, WRITE | DENY_OOM, KEY, "0.2.0", Data(keys::leaderless), "Restores a key's versions from a backup, in a leaderless bucket."),
    row(Underpin, "underpin.versions", 2, READ | FAST, KEY, "0.2.0", Data(keys::leaderless), "Returns a key's concurrent versions (siblings), in a leaderless bucket."),
    row(Underpin, "underpin.get", 2, READ | FAST, KEY, "0.1.0", Plain(plain::get_versioned), "A key's version and value."),
    row(Underpin, "lock.acquire", -4, WRITE | DENY_OOM | BLOCKING, NO_KEYS, "0.2.0", Data(lock::acquire), "Acquires a lock with a lease and a fence, or queues for it."),
    row(Underpin, "lock.release", -3, WRITE | FAST, NO_KEYS, "0.2.0", Data(lock::release), "Releases a lock."),
    row(Underpin, "lock.renew", -3, WRITE | FAST, NO_KEYS, "0.2.0", Data(lock::renew), "Renews a lock's lease."),
    row(Underpin, "lock.show", 2, READ | FAST, NO_KEYS, "0.2.0", Data(lock::show), "Returns a lock's holders and waiters."),
    // Bits of strings
    row(Bitmaps, "bitcount", -2, READ, KEY, "2.6.0", Data(bits::bitcount), "How many bits are set."),
    row(Bitmaps, "bitfield", -2, WRITE | DENY_OOM, KEY, "3.2.0", Data(bits::bitfield), "Reads and changes integers within a value."),
    row(Bitmaps, "bitfield_ro", -2, READ | FAST, KEY, "6.0.0", Data(bits::bitfield), "Reads integers within a value."),
    row(Bitmaps, "bitop", -4, WRITE | DENY_OOM, ALL_BUT_FIRST, "2.6.0", Data(bits::bitop), "Combines the bits of several values."),
    row(Bitmaps, "bitpos", -3, READ, KEY, "2.8.7", Data(bits::bitpos), "The first bit that is set, or not."),
    row(Bitmaps, "getbit", 3, READ | FAST, KEY, "2.2.0", Data(bits::getbit), "A bit of a value."),
    row(Bitmaps, "setbit", 4, WRITE | DENY_OOM, KEY, "2.2.0", Data(bits::setbit), "Sets a bit."),
    // Estimates of how many there are
    row(HyperLogLog, "pfadd", -2, WRITE | DENY_OOM | FAST, KEY, "2.8.9", Data(hll::pfadd), "Counts elements, about."),
    row(HyperLogLog, "pfcount", -2, READ, ALL_KEYS, "2.8.9", Data(hll::pfcount), "Estimates the number of distinct elements."),
    row(HyperLogLog, "pfmerge", -2, WRITE | DENY_OOM, ALL_KEYS, "2.8.9", Data(hll::pfmerge), "Merges several HyperLogLogs."),
    // Places on Earth
    row(Geo, "geoadd", -5, WRITE | DENY_OOM, KEY, "3.2.0", Data(geo::geoadd), "Adds members with their coordinates."),
    row(Geo, "geodist", -4, READ, KEY, "3.2.0", Data(geo::geodist), "The distance of two members."),
    row(Geo, "geohash", -2, READ, KEY, "3.2.0", Data(geo::geopos), "Returns members' positions as geohashes."),
    row(Geo, "geopos", -2, READ, KEY, "3.2.0", Data(geo::geopos), "Members' longitudes and latitudes."),
    row(Geo, "georadius", -6, WRITE | DENY_OOM | MOVABLE, KEY, "3.2.0", Data(geo::search), "Finds members near a position; the old form of GEOSEARCH."),
    row(Geo, "georadius_ro", -6, READ, KEY, "3.2.10", Data(geo::search), "Finds members near a position."),
    row(Geo, "georadiusbymember", -5, WRITE | DENY_OOM | MOVABLE, KEY, "3.2.0", Data(geo::search), "Members around a member; the old form of GEOSEARCH."),
    row(Geo, "georadiusbymember_ro", -5, READ, KEY, "3.2.10", Data(geo::search), "Members around a member."),
    row(Geo, "geosearch", -7, READ, KEY, "6.2.0", Data(geo::search), "Members in a circle or a box."),
    row(Geo, "geosearchstore", -8, WRITE | DENY_OOM, TWO_KEYS, "6.2.0", Data(geo::search), "Stores the members in a circle or a box."),
    // Scripts and functions
    row(Scripting, "eval", -3, WRITE | DENY_OOM | NO_SCRIPT | MOVABLE | SKIP_MONITOR | NO_MANDATORY_KEYS, NO_KEYS, "2.6.0", Data(script::eval), "Runs a script."),
    row(Scripting, "eval_ro", -3, READ | NO_SCRIPT | MOVABLE | SKIP_MONITOR | NO_MANDATORY_KEYS, NO_KEYS, "7.0.0", Data(script::eval_ro), "Runs a script that writes nothing."),
    row(Scripting, "evalsha", -3, WRITE | DENY_OOM | NO_SCRIPT | MOVABLE | SKIP_MONITOR | NO_MANDATORY_KEYS, NO_KEYS, "2.6.0", Data(script::evalsha), "Runs a script by its SHA1."),
    row(Scripting, "evalsha_ro", -3, READ | NO_SCRIPT | MOVABLE | SKIP_MONITOR | NO_MANDATORY_KEYS, NO_KEYS, "7.0.0", Data(script::evalsha_ro), "Runs a read-only script by its SHA1."),
    row(Scripting, "fcall", -3, WRITE | DENY_OOM | NO_SCRIPT | MOVABLE | SKIP_MONITOR | NO_MANDATORY_KEYS, NO_KEYS, "7.0.0", Data(function::fcall), "Calls a function."),
    row(Scripting, "fcall_ro", -3, READ | NO_SCRIPT | MOVABLE | SKIP_MONITOR | NO_MANDATORY_KEYS, NO_KEYS, "7.0.0", Data(function::fcall_ro), "Calls a function that writes nothing."),
    row(Scripting, "function|delete", 3, WRITE | NO_SCRIPT, NO_KEYS, "7.0.0", Data(function::delete), "Deletes a library of functions."),
    row(Scripting, "function|dump", 2, READ | NO_SCRIPT, NO_KEYS, "7.0.0", Data(function::dump), "Serializes all libraries in Redis' format."),
    row(Scripting, "function|flush", -2, WRITE | NO_SCRIPT, NO_KEYS, "7.0.0", Data(function::flush), "Deletes all libraries."),
    row(Scripting, "function|kill", 2, READ | NO_SCRIPT, NO_KEYS, "7.0.0", Data(script::kill), "Answers that no function runs."),
    row(Scripting, "function|list", -2, READ | NO_SCRIPT, NO_KEYS, "7.0.0", Data(function::list), "The libraries and their functions."),
    row(Scripting, "function|load", -3, WRITE | DENY_OOM | NO_SCRIPT, NO_KEYS, "7.0.0", Data(function::load), "Loads a library of functions."),
    row(Scripting, "function|restore", -3, WRITE | DENY_OOM | NO_SCRIPT, NO_KEYS, "7.0.0", Data(function::restore), "Restores libraries from a dump."),
    row(Scripting, "function|stats", 2, READ | NO_SCRIPT, NO_KEYS, "7.0.0", Data(function::stats), "How many libraries and functions there are."),
    row(Scripting, "script|exists", -3, READ | NO_SCRIPT, NO_KEYS, "2.6.0", Data(script::exists), "Checks which scripts are loaded."),
    row(Scripting, "script|flush", -2, WRITE | NO_SCRIPT, NO_KEYS, "2.6.0", Data(script::flush), "Removes all scripts."),
    row(Scripting, "script|kill", 2, READ | NO_SCRIPT, NO_KEYS, "2.6.0", Data(script::kill), "Answers that no script runs."),
    row(Scripting, "script|load", 3, WRITE | DENY_OOM | NO_SCRIPT, NO_KEYS, "2.6.0", Data(script::load), "Loads a script, to be run by its SHA1."),
    // Keys
    row(Generic, "dump", 2, READ, KEY, "2.6.0", Data(keys::dump), "Serializes a value in Redis' format."),
    row(Server, "memory|usage", -3, READ, SECOND_KEY, "4.0.0", Data(keys::memory_usage), "About how many bytes a key takes."),
    row(Generic, "restore", -4, WRITE | DENY_OOM, KEY, "2.6.0", Data(keys::restore), "Creates a key from the output of DUMP."),
    row(Generic, "move", 3, WRITE | FAST, KEY, "1.0.0", Data(keys::move_key), "Moves a key to another database."),
    row(Generic, "sort", -2, WRITE | DENY_OOM | MOVABLE, KEY, "1.0.0", Data(sort::sort), "Sorts the elements of a collection."),
    row(Generic, "sort_ro", -2, READ | MOVABLE, KEY, "7.0.0", Data(sort::sort), "Sorts the elements of a collection."),
    // Hashes
    row(Hashes, "hdel", -3, WRITE | FAST, KEY, "2.0.0", Data(hash::hdel), "Deletes fields."),
    row(Hashes, "hexists", 3, READ | FAST, KEY, "2.0.0", Data(hash::hexists), "Checks whether a field exists."),
    row(Hashes, "hget", 3, READ | FAST, KEY, "2.0.0", Data(hash::hget), "A field's value."),
    row(Hashes, "hgetall", 2, READ, KEY, "2.0.0", Data(hash::hgetall), "All fields with their values."),
    row(Hashes, "hincrby", 4, WRITE | DENY_OOM | FAST, KEY, "2.0.0", Data(hash::hincrby), "Adds to a field's integer."),
    row(Hashes, "hincrbyfloat", 4, WRITE | DENY_OOM | FAST, KEY, "2.6.0", Data(hash::hincrbyfloat), "Adds to a field's decimal number, exactly."),
    row(Hashes, "hkeys", 2, READ, KEY, "2.0.0", Data(hash::hgetall), "All fields."),
    row(Hashes, "hlen", 2, READ | FAST, KEY, "2.0.0", Data(hash::hlen), "How many fields there are."),
    row(Hashes, "hmget", -3, READ | FAST, KEY, "2.0.0", Data(hash::hmget), "Several fields' values."),
    row(Hashes, "hmset", -4, WRITE | DENY_OOM | FAST, KEY, "2.0.0", Data(hash::hset), "Sets fields; the old form of HSET."),
    row(Hashes, "hrandfield", -2, READ, KEY, "6.2.0", Data(hash::hrandfield), "Returns random fields."),
    row(Hashes, "hscan", -3, READ, KEY, "2.8.0", Data(hash::hscan), "Iterates over the fields."),
    row(Hashes, "hset", -4, WRITE | DENY_OOM | FAST, KEY, "2.0.0", Data(hash::hset), "Sets fields."),
    row(Hashes, "hsetnx", 4, WRITE | DENY_OOM | FAST, KEY, "2.0.0", Data(hash::hsetnx), "Sets a field if it does not exist."),
    row(Hashes, "hstrlen", 3, READ | FAST, KEY, "3.2.0", Data(hash::hstrlen), "The length of a field's value."),
    row(Hashes, "hvals", 2, READ, KEY, "2.0.0", Data(hash::hgetall), "All values."),
    row(Hashes, "hexpire", -6, WRITE | DENY_OOM | FAST, KEY, "7.4.0", Data(hash::hexpire), "Lets fields expire after seconds."),
    row(Hashes, "hexpireat", -6, WRITE | DENY_OOM | FAST, KEY, "7.4.0", Data(hash::hexpire), "Lets fields expire at a Unix time in seconds."),
    row(Hashes, "hexpiretime", -5, READ | FAST, KEY, "7.4.0", Data(hash::httl), "When fields expire, as a Unix time in seconds."),
    row(Hashes, "hgetdel", -5, WRITE | FAST, KEY, "8.0.0", Data(hash::hgetdel), "Returns the values of fields and deletes them."),
    row(Hashes, "hgetex", -5, WRITE | FAST, KEY, "8.0.0", Data(hash::hgetex), "Returns the values of fields and changes their expiry."),
    row(Hashes, "hpersist", -5, WRITE | FAST, KEY, "7.4.0", Data(hash::hpersist), "Removes the expiry of fields."),
    row(Hashes, "hpexpire", -6, WRITE | DENY_OOM | FAST, KEY, "7.4.0", Data(hash::hexpire), "Lets fields expire after milliseconds."),
    row(Hashes, "hpexpireat", -6, WRITE | DENY_OOM | FAST, KEY, "7.4.0", Data(hash::hexpire), "Lets fields expire at a Unix time in milliseconds."),
    row(Hashes, "hpexpiretime", -5, READ | FAST, KEY, "7.4.0", Data(hash::httl), "When fields expire, as a Unix time in milliseconds."),
    row(Hashes, "hpttl", -5, READ | FAST, KEY, "7.4.0", Data(hash::httl), "Milliseconds until fields expire."),
    row(Hashes, "hsetex", -6, WRITE | DENY_OOM | FAST, KEY, "8.0.0", Data(hash::hsetex), "Sets fields and their expiry."),
    row(Hashes, "httl", -5, READ | FAST, KEY, "7.4.0", Data(hash::httl), "Seconds until fields expire."),
    // Lists
    row(Lists, "blmove", 6, WRITE | DENY_OOM | BLOCKING, TWO_KEYS, "6.2.0", Data(list::blmove), "Moves an element between lists, or waits for one."),
    row(Lists, "blmpop", -5, WRITE | BLOCKING | MOVABLE, NO_KEYS, "7.0.0", Data(list::blmpop), "Pops elements from one of several lists, or blocks."),
    row(Lists, "blpop", -3, WRITE | BLOCKING, ALL_BUT_LAST, "2.0.0", Data(list::blpop), "Pops the first element of a list, or blocks."),
    row(Lists, "brpop", -3, WRITE | BLOCKING, ALL_BUT_LAST, "2.0.0", Data(list::brpop), "Pops the last element of a list, or blocks."),
    row(Lists, "brpoplpush", 4, WRITE | DENY_OOM | BLOCKING, TWO_KEYS, "2.2.0", Data(list::brpoplpush), "Moves the last element in front of another list, or waits for one."),
    row(Lists, "lindex", 3, READ, KEY, "1.0.0", Data(list::lindex), "Returns the element at an index."),
    row(Lists, "linsert", 5, WRITE | DENY_OOM, KEY, "2.2.0", Data(list::linsert), "Inserts an element before or after another one."),
    row(Lists, "llen", 2, READ | FAST, KEY, "1.0.0", Data(list::llen), "How many elements there are."),
    row(Lists, "lmove", 5, WRITE | DENY_OOM, TWO_KEYS, "6.2.0", Data(list::lmove), "Moves an element between lists."),
    row(Lists, "lmpop", -4, WRITE | MOVABLE, NO_KEYS, "7.0.0", Data(list::lmpop), "Pops elements from one of several lists."),
    row(Lists, "lpop", -2, WRITE | FAST, KEY, "1.0.0", Data(list::lpop), "Pops the first elements."),
    row(Lists, "lpos", -3, READ, KEY, "6.0.6", Data(list::lpos), "Returns the index of an element."),
    row(Lists, "lpush", -3, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Data(list::lpush), "Prepends elements."),
    row(Lists, "lpushx", -3, WRITE | DENY_OOM | FAST, KEY, "2.2.0", Data(list::lpushx), "Prepends elements if the list exists."),
    row(Lists, "lrange", 4, READ, KEY, "1.0.0", Data(list::lrange), "Returns a range of elements."),
    row(Lists, "lrem", 4, WRITE, KEY, "1.0.0", Data(list::lrem), "Deletes elements that are equal to one."),
    row(Lists, "lset", 4, WRITE | DENY_OOM, KEY, "1.0.0", Data(list::lset), "Replaces the element at an index."),
    row(Lists, "ltrim", 4, WRITE, KEY, "1.0.0", Data(list::ltrim), "Trims a list to a range."),
    row(Lists, "rpop", -2, WRITE | FAST, KEY, "1.0.0", Data(list::rpop), "Pops the last elements."),
    row(Lists, "rpoplpush", 3, WRITE | DENY_OOM, TWO_KEYS, "1.2.0", Data(list::rpoplpush), "Moves the last element in front of another list."),
    row(Lists, "rpush", -3, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Data(list::rpush), "Appends elements."),
    row(Lists, "rpushx", -3, WRITE | DENY_OOM | FAST, KEY, "2.2.0", Data(list::rpushx), "Appends elements if the list exists."),
    // Sets
    row(Sets, "sadd", -3, WRITE | DENY_OOM | FAST, KEY, "1.0.0", Data(set::sadd), "Adds members."),
    row(Sets, "scard", 2, READ | FAST, KEY, "1.0.0", Data(set::scard), "How many members there are."),
    row(Sets, "sdiff", -2, READ, ALL_KEYS, "1.0.0", Data(set::combine), "Returns the difference of sets."),
    row(Sets, "sdiffstore", -3, WRITE | DENY_OOM, ALL_KEYS, "1.0.0", Data(set::combine_store), "Stores the difference of sets."),
    row(Sets, "sinter", -2, READ, ALL_KEYS, "1.0.0", Data(set::combine), "Returns the intersection of sets."),
    row(Sets, "sintercard", -3, READ | MOVABLE, NO_KEYS, "7.0.0", Data(set::sintercard), "Returns the size of the intersection of sets."),
    row(Sets, "sinterstore", -3, WRITE | DENY_OOM, ALL_KEYS, "1.0.0", Data(set::combine_store), "Stores the intersection of sets."),
    row(Sets, "sismember", 3, READ | FAST, KEY, "1.0.0", Data(set::sismember), "Checks whether a member exists."),
    row(Sets, "smembers", 2, READ, KEY, "1.0.0", Data(set::smembers), "All members."),
    row(Sets, "smismember", -3, READ | FAST, KEY, "6.2.0", Data(set::smismember), "Checks whether each of several members exists."),
    row(Sets, "smove", 4, WRITE | FAST, TWO_KEYS, "1.0.0", Data(set::smove), "Moves a member between sets."),
    row(Sets, "spop", -2, WRITE | FAST, KEY, "1.0.0", Data(set::spop), "Pops random members."),
    row(Sets, "srandmember", -2, READ, KEY, "1.0.0", Data(set::srandmember), "Returns random members."),
    row(Sets, "srem", -3, WRITE | FAST, KEY, "1.0.0", Data(set::srem), "Deletes members."),
    row(Sets, "sscan", -3, READ, KEY, "2.8.0", Data(set::sscan), "Iterates over the members."),
    row(Sets, "sunion", -2, READ, ALL_KEYS, "1.0.0", Data(set::combine), "Returns the union of sets."),
    row(Sets, "sunionstore", -3, WRITE | DENY_OOM, ALL_KEYS, "1.0.0", Data(set::combine_store), "Stores the union of sets."),
    // Sorted sets
    row(SortedSets, "bzmpop", -5, WRITE | BLOCKING | MOVABLE, NO_KEYS, "7.0.0", Data(sorted::bzmpop), "Pops members from one of several sorted sets, or blocks."),
    row(SortedSets, "bzpopmax", -3, WRITE | BLOCKING | FAST, ALL_BUT_LAST, "5.0.0", Data(sorted::bzpop), "Pops the member with the highest score, or blocks."),
    row(SortedSets, "bzpopmin", -3, WRITE | BLOCKING | FAST, ALL_BUT_LAST, "5.0.0", Data(sorted::bzpop), "Pops the member with the lowest score, or blocks."),
    row(SortedSets, "zadd", -4, WRITE | DENY_OOM | FAST, KEY, "1.2.0", Data(sorted::zadd), "Adds members, or changes their scores."),
    row(SortedSets, "zcard", 2, READ | FAST, KEY, "1.2.0", Data(sorted::zcard), "How many members there are."),
    row(SortedSets, "zcount", 4, READ | FAST, KEY, "2.0.0", Data(sorted::zcount), "How many members have a score in a range."),
    row(SortedSets, "zdiff", -3, READ | MOVABLE, NO_KEYS, "6.2.0", Data(sorted::combine), "Returns the difference of sorted sets."),
    row(SortedSets, "zdiffstore", -4, WRITE | DENY_OOM | MOVABLE, KEY, "6.2.0", Data(sorted::combine_store), "Stores the difference of sorted sets."),
    row(SortedSets, "zincrby", 4, WRITE | DENY_OOM | FAST, KEY, "1.2.0", Data(sorted::zadd), "Adds to a member's score."),
    row(SortedSets, "zinter", -3, READ | MOVABLE, NO_KEYS, "6.2.0", Data(sorted::combine), "Returns the intersection of sorted sets."),
    row(SortedSets, "zintercard", -3, READ | MOVABLE, NO_KEYS, "7.0.0", Data(sorted::zintercard), "Returns the size of the intersection of sorted sets."),
    row(SortedSets, "zinterstore", -4, WRITE | DENY_OOM | MOVABLE, KEY, "2.0.0", Data(sorted::combine_store), "Stores the intersection of sorted sets."),
    row(SortedSets, "zlexcount", 4, READ | FAST, KEY, "2.8.9", Data(sorted::zcount), "Counts the members in a lexicographic range."),
    row(SortedSets, "zmpop", -4, WRITE | MOVABLE, NO_KEYS, "7.0.0", Data(sorted::zmpop), "Pops members from one of several sorted sets."),
    row(SortedSets, "zmscore", -3, READ | FAST, KEY, "6.2.0", Data(sorted::zmscore), "Several members' scores."),
    row(SortedSets, "zpopmax", -2, WRITE | FAST, KEY, "5.0.0", Data(sorted::zpop), "Pops the members with the highest scores."),
    row(SortedSets, "zpopmin", -2, WRITE | FAST, KEY, "5.0.0", Data(sorted::zpop), "Pops the members with the lowest scores."),
    row(SortedSets, "zrandmember", -2, READ, KEY, "6.2.0", Data(sorted::zrandmember), "Returns random members."),
    row(SortedSets, "zrange", -4, READ, KEY, "1.2.0", Data(sorted::zrange), "Members in a range of ranks, scores or names."),
    row(SortedSets, "zrangebylex", -4, READ, KEY, "2.8.9", Data(sorted::zrange), "Returns the members in a lexicographic range."),
    row(SortedSets, "zrangebyscore", -4, READ, KEY, "1.0.5", Data(sorted::zrange), "Members in a range of scores."),
    row(SortedSets, "zrangestore", -5, WRITE | DENY_OOM, TWO_KEYS, "6.2.0", Data(sorted::zrangestore), "Stores the members in a range."),
    row(SortedSets, "zrank", -3, READ | FAST, KEY, "2.0.0", Data(sorted::zrank), "Returns a member's rank."),
    row(SortedSets, "zrem", -3, WRITE | FAST, KEY, "1.2.0", Data(sorted::zrem), "Deletes members."),
    row(SortedSets, "zremrangebylex", 4, WRITE, KEY, "2.8.9", Data(sorted::zremrange), "Deletes the members in a lexicographic range."),
    row(SortedSets, "zremrangebyrank", 4, WRITE, KEY, "2.0.0", Data(sorted::zremrange), "Deletes the members in a range of ranks."),
    row(SortedSets, "zremrangebyscore", 4, WRITE, KEY, "1.2.0", Data(sorted::zremrange), "Deletes the members in a range of scores."),
    row(SortedSets, "zrevrange", -4, READ, KEY, "1.2.0", Data(sorted::zrange), "Members in a range of ranks, from the end."),
    row(SortedSets, "zrevrangebylex", -4, READ, KEY, "2.8.9", Data(sorted::zrange), "Returns the members in a lexicographic range, in reverse."),
    row(SortedSets, "zrevrangebyscore", -4, READ, KEY, "2.2.0", Data(sorted::zrange), "Members in a range of scores, from the end."),
    row(SortedSets, "zrevrank", -3, READ | FAST, KEY, "2.0.0", Data(sorted::zrank), "Returns a member's rank from the end."),
    row(SortedSets, "zscan", -3, READ, KEY, "2.8.0", Data(sorted::zscan), "Iterates over the members."),
    row(SortedSets, "zscore", 3, READ | FAST, KEY, "1.2.0", Data(sorted::zscore), "A member's score."),
    row(SortedSets, "zunion", -3, READ | MOVABLE, NO_KEYS, "6.2.0", Data(sorted::combine), "Returns the union of sorted sets."),
    row(SortedSets, "zunionstore", -4, WRITE | DENY_OOM | MOVABLE, KEY, "2.0.0", Data(sorted::combine_store), "Stores the union of sorted sets."),
    // Streams
    row(Streams, "xack", -4, WRITE | FAST, KEY, "5.0.0", Data(stream::xack), "Acknowledges entries for a consumer group."),
    row(Streams, "xadd", -5, WRITE | DENY_OOM | FAST, KEY, "5.0.0", Data(stream::xadd), "Adds an entry."),
    row(Streams, "xautoclaim", -6, WRITE | FAST, KEY, "6.2.0", Data(stream::xautoclaim), "Claims entries that have been pending for too long."),
    row(Streams, "xclaim", -6, WRITE | FAST, KEY, "5.0.0", Data(stream::xclaim), "Claims pending entries for a consumer."),
    row(Streams, "xdel", -3, WRITE | FAST, KEY, "5.0.0", Data(stream::xdel), "Deletes entries."),
    row(Streams, "xackdel", -6, WRITE | FAST, KEY, "8.2.0", Data(stream::xdelex), "Acknowledges entries and deletes them."),
    row(Streams, "xdelex", -5, WRITE | FAST, KEY, "8.2.0", Data(stream::xdelex), "Deletes entries, with regard to the groups that refer to them."),
    row(Streams, "xgroup|create", -5, WRITE | DENY_OOM, SECOND_KEY, "5.0.0", Data(stream::xgroup_create), "Creates a consumer group."),
    row(Streams, "xgroup|createconsumer", 5, WRITE | DENY_OOM, SECOND_KEY, "6.2.0", Data(stream::xgroup_consumer), "Makes a consumer."),
    row(Streams, "xgroup|delconsumer", 5, WRITE, SECOND_KEY, "5.0.0", Data(stream::xgroup_consumer), "Deletes a consumer and its pending entries."),
    row(Streams, "xgroup|destroy", 4, WRITE, SECOND_KEY, "5.0.0", Data(stream::xgroup_destroy), "Deletes a group."),
    row(Streams, "xgroup|setid", -5, WRITE, SECOND_KEY, "5.0.0", Data(stream::xgroup_setid), "Sets a group's last delivered id."),
    row(Streams, "xinfo|consumers", 4, READ, SECOND_KEY, "5.0.0", Data(stream::xinfo_consumers), "A group's consumers."),
    row(Streams, "xinfo|groups", 3, READ, SECOND_KEY, "5.0.0", Data(stream::xinfo_groups), "A stream's groups."),
    row(Streams, "xinfo|stream", -3, READ, SECOND_KEY, "5.0.0", Data(stream::xinfo_stream), "Describes a stream."),
    row(Streams, "xlen", 2, READ | FAST, KEY, "5.0.0", Data(stream::xlen), "How many entries there are."),
    row(Streams, "xpending", -3, READ, KEY, "5.0.0", Data(stream::xpending), "Lists a group's pending entries."),
    row(Streams, "xrange", -4, READ, KEY, "5.0.0", Data(stream::xrange), "Entries from one id to another."),
    row(Streams, "xread", -4, READ | BLOCKING | MOVABLE, NO_KEYS, "5.0.0", Data(stream::xread), "Reads entries after an id from streams, or blocks."),
    row(Streams, "xreadgroup", -7, WRITE | BLOCKING | MOVABLE, NO_KEYS, "5.0.0", Data(stream::xreadgroup), "Reads entries for a consumer of a group, or blocks."),
    row(Streams, "xrevrange", -4, READ, KEY, "5.0.0", Data(stream::xrange), "Entries from one id to another, the last first."),
    row(Streams, "xsetid", -3, WRITE | DENY_OOM | FAST, KEY, "5.0.0", Data(stream::xsetid), "Sets a stream's last id."),
    row(Streams, "xtrim", -4, WRITE, KEY, "5.0.0", Data(stream::xtrim), "Deletes the oldest entries."),
    // Publish and subscribe: within a transaction or a script; a client's own goes another way.
    row(PubSub, "publish", 3, PUBSUB | LOADING | STALE | FAST, NO_KEYS, "2.0.0", Data(channel::publish), "Publishes a message on a channel."),
    row(PubSub, "spublish", 3, PUBSUB | LOADING | STALE | FAST, KEY, "7.0.0", Data(channel::publish), "Publishes a message on a sharded channel."),
];

/// Commands that gateways and leaders send. They are not among [`COMMANDS`], so clients cannot.
#[rustfmt::skip]
static INTERNAL: [Spec<Run>; 5] = [
    row(Underpin, session::OPEN, 3, WRITE | DENY_OOM | NO_SCRIPT, NO_KEYS, "", Data(session::open), ""),
    row(Hashes, hash::PURGE, 4, WRITE | NO_SCRIPT, KEY, "", Data(hash::purge), ""),
    row(Generic, collection::FOLD, 2, WRITE | NO_SCRIPT, NO_KEYS, "", Data(collection::fold), ""),
    row(Generic, super::PRUNE, -2, WRITE | NO_SCRIPT, NO_KEYS, "", Data(super::prune::prune), ""),
    row(Generic, super::evict::EVICT, 3, WRITE | NO_SCRIPT, KEY, "", Data(super::evict::evict), ""),
];

/// The command of that name, in letters of any case.
pub fn command(name: &[u8]) -> Option<&'static Spec<Run>> {
    let (word, mut at) = (word(name), place(name));
    while let Some(number) = PLACES[at].checked_sub(1) {
        let (spec, short) = (&COMMANDS[number as usize], SHORT_NAMES[number as usize]);
        let is_it = match short {
            Some(short) => short == word && name.len() == spec.name.len(),
            None => name.eq_ignore_ascii_case(spec.name.as_bytes()),
        };
        if is_it {
            return Some(spec);
        }
        at = (at + 1) % PLACES.len();
    }
    None
}

/// The command or subcommand that a request asks for.
pub fn find(args: &[Bytes]) -> Option<&'static Spec<Run>> {
    let name = args.first()?;
    match command(name) {
        Some(spec) => Some(spec),
        None if name.starts_with(b"\0") => INTERNAL.iter().find(|spec| name == spec.name),
        None => command(&[&name[..], b"|", args.get(1)?].concat()),
    }
}

/// The commands by the hashes of their names: each one's number and one, at its [`place`] or the next
/// free one.
static PLACES: [u16; 1024] = {
    let mut places = [0; 1024];
    let mut number = 0;
    while number < COMMANDS.len() {
        let mut at = place(COMMANDS[number].name.as_bytes());
        while places[at] != 0 {
            at = (at + 1) % places.len();
        }
        number += 1;
        places[at] = number as u16;
    }
    places
};

/// The [`word`] of each command whose name has at most eight bytes, all of them letters. A request is
/// looked up a dozen times on its way, and most then take one comparison.
static SHORT_NAMES: [Option<u64>; COMMANDS.len()] = {
    let (mut words, mut number) = ([None; _], 0);
    while number < COMMANDS.len() {
        let (name, mut letters) = (COMMANDS[number].name.as_bytes(), 0);
        while letters < name.len() && name[letters].is_ascii_lowercase() {
            letters += 1;
        }
        if letters == name.len() && letters <= 8 {
            words[number] = Some(word(name));
        }
        number += 1;
    }
    words
};

/// The last eight bytes of a name, with its letters in lower case.
const fn word(mut name: &[u8]) -> u64 {
    // A name of four to eight bytes is read with two loads, which may overlap.
    if let (Some(first), Some(last), 4..=8) = (name.first_chunk(), name.last_chunk(), name.len()) {
        const LOWER: u32 = 0x2020_2020;
        let (first, last) = (u32::from_be_bytes(*first) | LOWER, u32::from_be_bytes(*last) | LOWER);
        return (first as u64) << (8 * (name.len() - 4)) | last as u64;
    }
    let mut word = 0;
    while let [byte, rest @ ..] = name {
        (word, name) = (word << 8 | (*byte | 0x20) as u64, rest);
    }
    word
}

/// Where a name stands in a table of 1024, in letters of any case.
pub const fn place(name: &[u8]) -> usize {
    (word(name).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 54) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_found_by_its_name_in_any_case() {
        for spec in COMMANDS {
            let found = command(spec.name.to_ascii_uppercase().as_bytes());
            assert_eq!(found.map(|found| found.name), Some(spec.name));
        }
        assert!(command(b"\0get").is_none() && command(b"xsmembers").is_none());
        assert!(command(b"").is_none() && command(&[b'x'; 1000]).is_none());
    }
}
