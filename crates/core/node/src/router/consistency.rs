//! Reads that need not see everything, and which node may answer them.
//!
//! A shard's log is one order of all writes, and a replica has applied a prefix of it up to some *stamp*.
//! So what a connection has seen is one stamp, and any replica that has applied as much may answer it
//! without going back in time:
//!
//! ```text
//! n1, the leader   ... 71 72 73 74      the client wrote 73 through n3
//! n3               ... 71 72            so for now its reads go to the leader,
//! n3               ... 71 72 73         and from here on n3 answers them itself
//! ```
//!
//! Nobody waits for a replica that is behind: the leader is asked instead, which costs a trip and no more.
//! What the leader answered to a request that went there at some moment shows, by its own stamp, all that
//! was acknowledged before that moment. So one request to the leader in a while is enough to know how old
//! the copy here is at most.
//!
//! A *token* is such a stamp for others to take: whoever is given it sees what its giver had seen.
//!
//! Stamps are those of the sixteen databases' shard. In a bucket with shards of its own only eventual reads are
//! answered by a copy: the leaders have all that any token stands for, however shards are split. What is seen
//! there may follow from any write to the databases, so the connection's next read of these goes to their leader
//! too, and so does that of whoever is given its token.

use super::{Clients, Context};
use crate::core::shard_ids::KV;
use crate::core::{Core, Origin};
use crate::replica::Replica;
use api::{Call, Consistency, Reply, Request};
use base::{Bytes, ClusterId, ConnId, Failure, Mono, Refusal, ShardId, Stamp};
use state::keyspace::sharded::is_sharded;

/// What a connection has seen of the keys: by its reads, and by its writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Seen {
    pub read: Stamp,
    pub wrote: Stamp,
}

/// How fresh the copy here is: with everything up to a stamp it has all that was acknowledged before then.
#[derive(Clone, Copy, Debug, Default)]
struct Fresh {
    asked: Mono,
    at: Stamp,
}

/// What a node keeps for reads that need not be strong.
#[derive(Debug, Default)]
pub(crate) struct Levels {
    fresh: Fresh,
    /// Who waits for a token, and what they bring.
    trades: Vec<(ConnId, u64, Option<Bytes>)>,
}

/// Whether a request sees keys of which no stamp tells.
pub(crate) fn is_beyond_stamps(call: &Call) -> bool {
    match call {
        Call::Kv(batch) => batch.ops.iter().any(|(bucket, _)| is_sharded(*bucket)),
        Call::Walk(walk) => is_sharded(walk.bucket),
        Call::Watch(watch) => is_sharded(watch.bucket),
        _ => false,
    }
}

/// Whether a weak level promises that a connection sees everything that it has read before.
fn is_monotonic(level: Consistency) -> bool {
    matches!(level, Consistency::Monotonic | Consistency::Session)
}

impl Levels {
    /// The leader of the keys answered a request that went there then.
    pub fn heard_from_leader(&mut self, asked: Mono, at: Stamp) {
        if asked > self.fresh.asked && at > Stamp(0) {
            self.fresh = Fresh { asked, at };
        }
    }

    /// Whether a read may be answered from the copy here.
    pub fn is_readable_here(
        &self,
        cx: &Context,
        clients: &mut Clients,
        id: ShardId,
        request: &Request,
    ) -> bool {
        if request.consistency == Consistency::Strong {
            return false;
        }
        // A node that has served without a replica must not show an empty one while it gets it.
        let is_empty = |replica: &Replica| {
            id == KV
                && replica.data.descriptor.applied.stamp == Stamp(0)
                && replica.member.leader.is_some()
        };
        let is_stuck = |it: &Replica| it.member.leader.is_some() && it.member.is_stuck();
        let is_usable = |replica: &&Replica| !is_empty(replica) && !is_stuck(replica);
        let Some(shard) = cx.store.replicas.get(&id).filter(is_usable) else {
            if id == KV {
                clients.read_without_replica(request.conn);
            }
            return false;
        };
        let applied = shard.data.descriptor.applied.stamp;
        if id == KV && !clients.has_replica_caught_up(request, applied) {
            return false;
        }
        let needed = match request.consistency {
            Consistency::Strong => return false,
            Consistency::Eventual => return true,
            // One log has writes in their order, several do not.
            Consistency::Ordered => return id == KV && !clients.is_blind(request.conn),
            Consistency::Monotonic => clients.seen(request.conn).read,
            Consistency::Session => {
                let Seen { read, wrote } = clients.seen(request.conn);
                read.max(wrote)
            }
            Consistency::Within { ms } => {
                let oldest = cx.core.now.mono.0.saturating_sub(ms.saturating_mul(1_000_000));
                let Fresh { asked, at } = self.fresh;
                if asked.0 < oldest.max(1) {
                    return false;
                }
                at
            }
        };
        // What it asked for before, it is to see, although nobody has told it yet that it is done.
        id == KV
            && applied >= needed
            && !clients.writes_before(request.conn, request.seq)
            && !(is_monotonic(request.consistency) && clients.has_forwarded(request.conn))
    }

    /// Those who want a token and had to wait for earlier answers.
    pub fn trade_tokens(&mut self, core: &mut Core, clients: &mut Clients) {
        for (conn, seq, token) in std::mem::take(&mut self.trades) {
            if clients.wants(conn, seq) {
                self.exchange_token(core, clients, (conn, seq), token.as_ref());
            }
        }
    }

    /// Takes a token, if there is one, and gives the connection's own.
    pub fn exchange_token(
        &mut self,
        core: &mut Core,
        clients: &mut Clients,
        (conn, seq): (ConnId, u64),
        token: Option<&Bytes>,
    ) {
        if clients.waits_before(conn, seq) {
            // What it is about to see is to be in it.
            return self.trades.push((conn, seq, token.cloned()));
        }
        let origin = Origin::Client(conn, seq);
        if let Some(token) = token {
            match read_token(token, core.identity.cluster) {
                Ok(stamp) => clients.has_seen(conn, stamp),
                Err(why) => {
                    return core.reply(origin, Err(Failure::Refused(Refusal::Invalid(why))));
                }
            }
        }
        let Seen { read, wrote } = clients.seen(conn);
        let token = write_token(read.max(wrote), core.identity.cluster);
        core.reply(origin, Ok(Reply::Token(token)));
    }
}

/// `u`, the stamp, and a sum by which a token of another cluster is known, or one that lost a letter.
fn write_token(stamp: Stamp, cluster: ClusterId) -> Bytes {
    Bytes::from(format!("u{:x}-{:06x}", stamp.0, sum(stamp, cluster)))
}

fn read_token(token: &[u8], cluster: ClusterId) -> Result<Stamp, &'static str> {
    let text = std::str::from_utf8(token).ok().and_then(|text| text.trim().strip_prefix('u'));
    let parts = text.and_then(|text| text.split_once('-'));
    let number = |text: &str| u64::from_str_radix(text, 16).ok();
    let Some((stamp, told)) = parts.and_then(|(at, sum)| Some((number(at)?, number(sum)?))) else {
        return Err("token: pass a token from UNDERPIN.TOKEN unchanged");
    };
    match told == sum(Stamp(stamp), cluster) {
        true => Ok(Stamp(stamp)),
        false => Err("token: it is damaged, or of another cluster"),
    }
}

fn sum(stamp: Stamp, cluster: ClusterId) -> u64 {
    let words =
        [stamp.0.to_be_bytes(), ((cluster.0 >> 64) as u64 ^ cluster.0 as u64).to_be_bytes()];
    u64::from(base::checksum::crc32c(&words.concat())) & 0xff_ffff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_back_and_no_other_text_passes_for_one() {
        let cluster = ClusterId(7 << 90 | 5);
        let stamp = Stamp(1_798_000_000_123_456_789);
        let token = write_token(stamp, cluster);
        assert_eq!(read_token(&token, cluster), Ok(stamp));
        assert!(read_token(&token, ClusterId(8)).unwrap_err().contains("another cluster"));
        let mut damaged = token.to_vec();
        damaged[3] ^= 1;
        assert!(read_token(&damaged, cluster).is_err());
        for text in ["", "u", "17", "u1", "u-", "uzz-1"] {
            assert!(
                read_token(text.as_bytes(), cluster).unwrap_err().contains("UNDERPIN.TOKEN"),
                "{text}"
            );
        }
    }
}
