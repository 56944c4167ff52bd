//! UNDERPIN.NODE and UNDERPIN.REPLACE: they add, drain and remove nodes, and accept a node's new
//! data directory.

use super::shards::set_replicas;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::reply::format::{Format, Plan};
use api::{Call, channel};
use base::{Bytes, ClusterVersion, Incarnation, NodeId};
use state::meta::{Command, Replicated};
use state::redis::Shape;
use state::redis::args::{is, natural};

/// UNDERPIN.NODE JOIN incarnation address | DRAIN node | UNDRAIN node | REMOVE node | ZONE node name
/// | COPIES n|DEFAULT | RISKS node | FINALIZE
///
/// JOIN answers the new node's number. COPIES sets the cluster's default number of replicas.
/// RISKS lists what stopping the node would cost. FINALIZE ends an upgrade.
pub fn node(args: &[Bytes]) -> Plan {
    let (command, format) = match &args[1..] {
        [word, incarnation, address] if is(word, "join") => {
            let peer_address = std::str::from_utf8(address).map_err(|_| SYNTAX)?.to_owned();
            (Command::Join { incarnation: hexadecimal(incarnation)?, peer_address }, Format::Plain)
        }
        [word, node, zone] if is(word, "zone") => {
            let zone = String::from_utf8_lossy(zone).into_owned();
            (Command::Zone { node: NodeId(natural(node)?), zone }, Format::Done)
        }
        [word] if is(word, "finalize") => {
            (Command::Finalize { level: ClusterVersion::LATEST.level() }, Format::Done)
        }
        [word, count] if is(word, "copies") => return set_replicas(Replicated::Cluster, count),
        [word, node] if is(word, "risks") => {
            let call = channel::Call::RisksOfStopping(NodeId(natural(node)?));
            return Ok((Call::Channel(Box::new(call)), Format::Kv(Shape::Plain)));
        }
        [word, node] => {
            let node = NodeId(natural(node)?);
            let command = match () {
                () if is(word, "drain") => Command::Drain { node, draining: true },
                () if is(word, "undrain") => Command::Drain { node, draining: false },
                () if is(word, "remove") => Command::Remove { node },
                () => return Err(SYNTAX),
            };
            (command, Format::Done)
        }
        _ => return Err(SYNTAX),
    };
    Ok((Call::Members(Box::new(command)), format))
}

/// UNDERPIN.REPLACE node incarnation
pub fn replace(args: &[Bytes]) -> Plan {
    let (node, incarnation) = (NodeId(natural(&args[1])?), hexadecimal(&args[2])?);
    Ok((Call::NodeReplace { node, incarnation }, Format::Done))
}

/// An incarnation, as it is shown everywhere.
fn hexadecimal(text: &Bytes) -> Result<Incarnation, CommandError> {
    let number = std::str::from_utf8(text).ok().and_then(|text| u64::from_str_radix(text, 16).ok());
    let wrong = "ERR an incarnation is a hexadecimal number of up to 16 digits";
    Ok(Incarnation(number.ok_or(wrong)?))
}
