//! The usual question, A or AAAA of `NAME.service.DOMAIN`, answered without making a message of it: the
//! answer is the question's own bytes with records behind them (RFC 1035, 4.1). Anything else is
//! hickory's, and a test holds the two against each other.

use super::{Responder, UDP_MAX, UDP_PLAIN};
use hickory_proto::rr::Name;
use std::net::IpAddr;

const HEADER_BYTES: usize = 12;
/// Bytes of a name, and of one of its labels.
const NAME_MAX: usize = 255;
const LABEL_MAX: usize = 63;
/// Bytes of an AAAA record, and of our OPT record.
const RECORD_MAX: usize = 28;
const OPT_BYTES: usize = 11;
const TYPE_A: u8 = 1;
const TYPE_AAAA: u8 = 28;
const TYPE_OPT: u8 = 41;

struct Question<'a> {
    domain: &'a Name,
    service: &'a str,
    kind: u8,
    /// The message up to the question's end.
    bytes: &'a [u8],
    has_edns: bool,
}

impl Responder {
    /// The answer, if this is the usual question and there are servers to tell.
    pub(super) fn answer_plain(&self, request: &[u8]) -> Option<Vec<u8>> {
        let Question { domain, service, kind, bytes, has_edns } = self.question(request)?;
        let room = usize::from(UDP_PLAIN);
        if self.about.answers > (room - bytes.len() - OPT_BYTES) / RECORD_MAX {
            return None;
        }
        let fits =
            |address: Option<IpAddr>| address.is_some_and(|it| it.is_ipv4() == (kind == TYPE_A));
        let found = self.selection(domain, None).choose(&self.service(service)?, fits);
        let mut answer = Vec::with_capacity(room);
        answer.extend_from_slice(bytes);
        let mut count = 0;
        for (at, target) in found.iter().enumerate() {
            if found[..at].iter().any(|told| told.address == target.address) {
                continue;
            }
            // The name is a pointer to the question's.
            answer.extend_from_slice(&[0xc0, HEADER_BYTES as u8, 0, kind, 0, 1]);
            answer.extend_from_slice(&self.ttl().to_be_bytes());
            let octets: &[u8] = match target.address? {
                IpAddr::V4(address) => &address.octets(),
                IpAddr::V6(address) => &address.octets(),
            };
            answer.extend_from_slice(&[0, octets.len() as u8]);
            answer.extend_from_slice(octets);
            count += 1;
        }
        if has_edns {
            let [high, low] = UDP_MAX.to_be_bytes();
            answer.extend_from_slice(&[0, 0, TYPE_OPT, high, low, 0, 0, 0, 0, 0, 0]);
        }
        // An authoritative answer without an error, to one question.
        answer[2..8].copy_from_slice(&[request[2] | 0x84, 0, 0, 1, 0, count]);
        (count > 0).then_some(answer)
    }

    fn question<'a>(&'a self, request: &'a [u8]) -> Option<Question<'a>> {
        // A query, with or without the request for recursion, of one question.
        let [_, _, 0 | 1, _, 0, 1, 0, 0, 0, 0, 0, additionals, name @ ..] = request else {
            return None;
        };
        let (service, rest) = label(name)?;
        let rest = behind(rest, b"service")?;
        let mut domains = self.domains.iter();
        let (domain, rest) =
            domains.find_map(|domain| Some((domain, domain.iter().try_fold(rest, behind)?)))?;
        let [0, 0, kind @ (TYPE_A | TYPE_AAAA), 0, 1, more @ ..] = rest else { return None };
        let has_edns = match (additionals, more) {
            (0, []) => false,
            (1, [0, 0, TYPE_OPT, _, _, 0, 0, _, _, 0, 0]) => true,
            _ => return None,
        };
        let is_usual = service.first()?.is_ascii_alphanumeric()
            && !service.eq_ignore_ascii_case(b"service")
            && !service.eq_ignore_ascii_case(b"addr")
            && name.len() - rest.len() < NAME_MAX;
        let service = std::str::from_utf8(service).ok().filter(|_| is_usual)?;
        Some(Question {
            domain,
            service,
            kind: *kind,
            bytes: &request[..request.len() - more.len()],
            has_edns,
        })
    }
}

/// The first label of a name, and the rest.
fn label(name: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = name.split_first()?;
    rest.split_at_checked(usize::from(*length)).filter(|(label, _)| label.len() <= LABEL_MAX)
}

/// The rest of a name that begins with the label `wanted`.
fn behind<'a>(name: &'a [u8], wanted: &[u8]) -> Option<&'a [u8]> {
    label(name).and_then(|(label, rest)| label.eq_ignore_ascii_case(wanted).then_some(rest))
}
