//! Encodes a page of a snapshot, for UNDERPIN.MOMENT and UNDERPIN.COPY.

use state::kv::scan::WalkReply;
use wire::resp::Out;

/// The kind of a key whose value is a string and stands as it is, and of one that DUMP has.
const STRING: i64 = 0;
const DUMP: i64 = 1;

pub fn write(reply: WalkReply, out: &mut Out) {
    let found = match reply {
        WalkReply::Copy { view, shard, next, found } => {
            out.array(4);
            for number in [view, shard.0, next.number()] {
                out.bulk(number.to_string().as_bytes());
            }
            found
        }
        WalkReply::Part { next, found } => {
            out.array(2);
            match next {
                Some(next) => out.bulk(&next),
                None => out.null(),
            }
            found
        }
        WalkReply::Count(count) => return out.integer(count as i64),
        _ => return out.null(),
    };
    out.array(4 * found.len());
    for found in found {
        out.bulk(&found.key);
        out.integer(if found.dumped { DUMP } else { STRING });
        match found.expires_at_ms {
            Some(end) => out.integer(end as i64),
            None => out.null(),
        }
        match &found.value {
            Some(value) => out.bulk(value),
            None => out.null(),
        }
    }
}
