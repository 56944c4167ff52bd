//! DNS answers made of the registry: the algorithm of the service chooses who comes first.
//!
//! Names are Consul's, so that what its users configured works: `web.service.underpin`, with a tag
//! `green.web.service.underpin`, for SRV also `_web._tcp.service.underpin`. It is a coarse kind of
//! balancing, since resolvers and programs keep answers for as long as they like; the TTL says how
//! long they should.

mod datagrams;
mod plain;
mod targets;

pub use targets::{Resolved, keep_resolving};

use crate::config;
use crate::net::listen::{About, Serve, Served};
use crate::registry::{Registry, Service};
use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, CNAME, SOA, SRV};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use targets::{Selection, Target};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The largest answer over UDP, which passes everywhere in one piece (DNS flag day 2020).
const UDP_MAX: u16 = 1_232;
/// Without EDNS (RFC 1035).
const UDP_PLAIN: u16 = 512;
const TCP_IDLE: Duration = Duration::from_secs(10);
const TCP_CONNECTIONS: usize = 1_000;

/// Answers questions.
#[derive(Debug)]
pub struct Responder {
    about: config::Dns,
    /// The domains as names.
    domains: Vec<Name>,
    registry: Arc<Registry>,
}

/// What a name under one of our domains means.
#[derive(Debug, PartialEq, Eq)]
enum Asked {
    /// Servers of a service, those with a tag if there is one.
    Service { name: String, tag: Option<String> },
    /// An address that an SRV record pointed to.
    Address(IpAddr),
    /// The domain itself, or a level of it.
    Branch,
    /// Nothing.
    Unknown,
}

impl Responder {
    /// The responder of `about`.
    pub fn new(about: &config::Dns, registry: &Arc<Registry>) -> Result<Responder, String> {
        let domain = |domain: &String| {
            let mut name = Name::from_ascii(domain.trim_end_matches('.'))
                .map_err(|error| format!("\"{domain}\" is not a domain name: {error}"))?;
            name.set_fqdn(true);
            Ok(name.to_lowercase())
        };
        let domains = about.domains.iter().map(domain).collect::<Result<_, String>>()?;
        Ok(Responder { about: about.clone(), domains, registry: Arc::clone(registry) })
    }

    /// The service of a name, whose case does not count in DNS.
    fn service(&self, name: &str) -> Option<Arc<Service>> {
        self.registry.service(&name.to_ascii_lowercase()).or_else(|| {
            self.registry.services().into_iter().find(|it| it.name.eq_ignore_ascii_case(name))
        })
    }

    /// Seconds that an answer may be kept.
    fn ttl(&self) -> u32 {
        u32::try_from(self.about.ttl.0.as_secs()).unwrap_or(u32::MAX)
    }

    /// The answer to a message, if it deserves one.
    fn answer(&self, request: &[u8], over_udp: bool) -> Option<Vec<u8>> {
        let request = match Message::from_vec(request) {
            Ok(request) => request,
            Err(_) => {
                // What can't be read is told so, but never an answer: two servers would go on forever.
                let (id, flags) = (request.get(..2)?, *request.get(2)?);
                let id = u16::from_be_bytes([id[0], id[1]]);
                let is_question = request.len() >= 12 && flags & 0x80 == 0;
                let error = || Message::error_msg(id, OpCode::Query, ResponseCode::FormErr);
                return is_question.then(error)?.to_vec().ok();
            }
        };
        if request.metadata.message_type != MessageType::Query {
            return None;
        }
        let mut answer = Message::response(request.metadata.id, request.metadata.op_code);
        answer.metadata.recursion_desired = request.metadata.recursion_desired;
        answer.add_queries(request.queries.iter().cloned());
        if request.edns.is_some() {
            let mut edns = Edns::new();
            edns.set_max_payload(UDP_MAX);
            answer.set_edns(edns);
        }
        answer.metadata.response_code = self.fill(&request, &mut answer);
        let bytes = answer.to_vec().ok()?;
        let room = request.edns.as_ref().map_or(UDP_PLAIN, Edns::max_payload);
        if over_udp && bytes.len() > usize::from(room.clamp(UDP_PLAIN, UDP_MAX)) {
            return answer.truncate().to_vec().ok();
        }
        Some(bytes)
    }

    /// Puts the records into `answer`, and says how it went.
    fn fill(&self, request: &Message, answer: &mut Message) -> ResponseCode {
        if request.metadata.op_code != OpCode::Query {
            return ResponseCode::NotImp;
        }
        let [query] = &request.queries[..] else { return ResponseCode::FormErr };
        let Some(domain) = self.domains.iter().find(|domain| domain.zone_of(query.name())) else {
            return ResponseCode::Refused;
        };
        if !matches!(query.query_class(), DNSClass::IN | DNSClass::ANY) {
            return ResponseCode::Refused;
        }
        answer.metadata.authoritative = true;
        let ttl = self.ttl();
        let wanted = query.query_type();
        let any = wanted == RecordType::ANY;
        let exists = match asked(query.name(), domain, &self.registry) {
            Asked::Service { name, tag } => {
                let selection = self.selection(domain, tag.as_deref());
                self.service(&name).is_some_and(|service| {
                    self.add_service(answer, query, domain, &service, selection);
                    // To Consul, a service without a healthy instance does not exist.
                    !selection.is_consul
                        || !answer.answers.is_empty()
                        || service.view().iter().any(|view| selection.admits(view))
                })
            }
            Asked::Address(address) => {
                if let Some(data) = record(address, wanted, any) {
                    answer.add_answer(Record::from_rdata(query.name().clone(), ttl, data));
                }
                true
            }
            Asked::Branch => true,
            Asked::Unknown => false,
        };
        if wanted == RecordType::SOA && query.name() == domain {
            answer.add_answer(soa(domain, ttl));
        } else if answer.answers.is_empty() {
            // How long "there is none" may be kept (RFC 2308).
            answer.add_authority(soa(domain, ttl));
        }
        if exists { ResponseCode::NoError } else { ResponseCode::NXDomain }
    }

    fn selection<'a>(&self, domain: &Name, tag: Option<&'a str>) -> Selection<'a> {
        Selection { tag, is_consul: domain.iter().eq([b"consul"]), max: self.about.answers }
    }

    /// Adds the records of a service's servers.
    fn add_service(
        &self,
        answer: &mut Message,
        query: &Query,
        domain: &Name,
        service: &Arc<Service>,
        selection: Selection<'_>,
    ) {
        let (wanted, ttl) = (query.query_type(), self.ttl());
        let any = wanted == RecordType::ANY;
        let of = |data| Record::from_rdata(query.name().clone(), ttl, data);
        if wanted == RecordType::SRV {
            for target in selection.choose(service, |_| true) {
                let Some(host) = host_name(&target, domain) else { continue };
                let weight = u16::try_from(target.weight).unwrap_or(u16::MAX);
                let srv = SRV::new(1, weight, target.server.about.host_and_port().1, host.clone());
                add_once(&mut answer.answers, of(RData::SRV(srv)));
                if let Some(data) = target.address.and_then(|it| record(it, wanted, true)) {
                    add_once(&mut answer.additionals, Record::from_rdata(host, ttl, data));
                }
            }
            return;
        }
        let data = |address: Option<IpAddr>| record(address?, wanted, any);
        for target in selection.choose(service, |address| data(address).is_some()) {
            // Servers on one machine share its address.
            data(target.address).into_iter().for_each(|it| add_once(&mut answer.answers, of(it)));
        }
        // A name that we cannot resolve may still mean something to the client's resolver. A CNAME
        // must stand alone (RFC 1034, 3.6.2).
        if answer.answers.is_empty() && matches!(wanted, RecordType::A | RecordType::AAAA) {
            let unresolved = selection.choose(service, |address| address.is_none());
            let host = unresolved.first().and_then(|target| host_name(target, domain));
            answer.add_answers(host.map(|host| of(RData::CNAME(CNAME(host)))));
        }
    }
}

/// The name that an SRV or CNAME record points to: one for the address, or else the host's own.
fn host_name(target: &Target, domain: &Name) -> Option<Name> {
    let label = match target.address {
        Some(IpAddr::V4(address)) => format!("{:08x}", address.to_bits()),
        Some(IpAddr::V6(address)) => format!("{:032x}", address.to_bits()),
        None => {
            let mut name = Name::from_ascii(target.server.about.host_and_port().0).ok()?;
            name.set_fqdn(true);
            return Some(name);
        }
    };
    Name::from_labels([label.as_bytes(), b"addr"]).ok()?.append_domain(domain).ok()
}

fn add_once(records: &mut Vec<Record>, record: Record) {
    if !records.contains(&record) {
        records.push(record);
    }
}

impl Serve for Responder {
    fn connections_max(&self) -> usize {
        TCP_CONNECTIONS
    }

    fn terms(&self) -> String {
        format!("{:?}", self.about)
    }

    /// Over TCP, each message comes with its length.
    fn serve(self: Arc<Self>, mut stream: TcpStream, about: About) -> Served {
        Box::pin(async move {
            let _open = about.open;
            let exchange = async |stream: &mut TcpStream| {
                let mut request = vec![0; usize::from(stream.read_u16().await?)];
                stream.read_exact(&mut request).await?;
                let Some(answer) = self.answer(&request, false) else {
                    return Err(std::io::ErrorKind::InvalidData.into());
                };
                let length = u16::try_from(answer.len()).map_err(std::io::Error::other)?;
                stream.write_all(&[&length.to_be_bytes()[..], &answer].concat()).await
            };
            // The client left, or sent nothing for too long: both end the connection.
            while !*about.stop.borrow()
                && let Ok(Ok(())) = tokio::time::timeout(TCP_IDLE, exchange(&mut stream)).await
            {
            }
        })
    }
}

/// What `name` asks for within `domain`.
fn asked(name: &Name, domain: &Name, registry: &Registry) -> Asked {
    let below = usize::from(name.num_labels() - domain.num_labels());
    let labels: Vec<String> = name
        .iter()
        .take(below)
        .map(|label| String::from_utf8_lossy(label).to_ascii_lowercase())
        .collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    // A datacenter may stand behind the kind; there is only ours.
    let is_ours = |datacenter| datacenter == registry.datacenter();
    let (labels, kind) = match labels[..] {
        [ref rest @ .., kind @ ("service" | "addr"), last] if is_ours(last) => (rest, kind),
        [ref rest @ .., kind @ ("service" | "addr")] => (rest, kind),
        [last] if is_ours(last) => return Asked::Branch,
        [] => return Asked::Branch,
        _ => return Asked::Unknown,
    };
    let plain = |label: &str| label.strip_prefix('_').unwrap_or(label).to_owned();
    match (kind, labels) {
        (_, []) => Asked::Branch,
        ("addr", [address]) => hexadecimal(address).map_or(Asked::Unknown, Asked::Address),
        ("service", [name]) => Asked::Service { name: plain(name), tag: None },
        // RFC 2782 writes the protocol where Consul has its tag.
        ("service", [name, "_tcp" | "_udp"]) if name.starts_with('_') => {
            Asked::Service { name: plain(name), tag: None }
        }
        ("service", [name, tag]) if name.starts_with('_') => {
            Asked::Service { name: plain(name), tag: Some(plain(tag)) }
        }
        ("service", [tag, name]) => {
            Asked::Service { name: (*name).to_owned(), tag: Some((*tag).to_owned()) }
        }
        _ => Asked::Unknown,
    }
}

fn hexadecimal(address: &str) -> Option<IpAddr> {
    match address.len() {
        8 => Some(Ipv4Addr::from_bits(u32::from_str_radix(address, 16).ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(u128::from_str_radix(address, 16).ok()?).into()),
        _ => None,
    }
}

/// The record of an address, if it is of the wanted type.
fn record(address: IpAddr, wanted: RecordType, any: bool) -> Option<RData> {
    match address {
        IpAddr::V4(address) if any || wanted == RecordType::A => Some(RData::A(A(address))),
        IpAddr::V6(address) if any || wanted == RecordType::AAAA => {
            Some(RData::AAAA(AAAA(address)))
        }
        _ => None,
    }
}

fn soa(domain: &Name, ttl: u32) -> Record {
    let below = |label: &str| domain.prepend_label(label).unwrap_or_else(|_| domain.clone());
    let soa = SOA::new(below("ns"), below("hostmaster"), 1, 3_600, 600, 86_400, ttl);
    Record::from_rdata(domain.clone(), ttl, RData::SOA(soa))
}

#[cfg(test)]
mod tests;
