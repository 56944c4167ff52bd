//! The brokers of the source, for any number of threads.

use super::Secure;
use super::address::Address;
use super::link::Link;
use crate::wire::codec::Field;
use crate::wire::*;
use kit::cli::report::{Exit, Failed};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Mutex, PoisonError};

/// A broker's host and port.
pub type Broker = (String, u16);

pub struct Source<'a> {
    address: Address,
    secure: Secure<'a>,
    idle: Mutex<BTreeMap<Broker, Vec<Link>>>,
    /// The brokers that the last metadata has listed.
    known: Mutex<Vec<Broker>>,
}

impl<'a> Source<'a> {
    pub fn new(address: Address, secure: Secure<'a>) -> Source<'a> {
        Source { address, secure, idle: Mutex::default(), known: Mutex::default() }
    }

    /// Sends a request once. A connection is used again only after a success.
    pub fn call<T: Field>(
        &self,
        broker: &Broker,
        api: Api,
        versions: RangeInclusive<i16>,
        request: impl Field,
    ) -> Result<T, Failed> {
        let idle = || self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let open = idle().get_mut(broker).and_then(Vec::pop);
        let mut link =
            open.map_or_else(|| Link::open(&broker.0, broker.1, &self.address, self.secure), Ok)?;
        let answer =
            link.call(api, versions, request).inspect_err(|_| drop(idle().remove(broker)))?;
        idle().entry(broker.clone()).or_default().push(link);
        Ok(answer)
    }

    /// Sends a request to the first broker that answers.
    pub fn call_any<T: Field>(
        &self,
        api: Api,
        versions: RangeInclusive<i16>,
        request: impl Field + Clone,
    ) -> Result<T, Failed> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut result = Err(Failed::new(Exit::Unavailable, "the source has no broker"));
        for broker in known.iter().chain(&self.address.brokers) {
            if result.as_ref().is_err_and(|failed| failed.exit == Exit::Unavailable) {
                result = self.call(broker, api, versions.clone(), request.clone());
            }
        }
        result
    }

    /// The brokers, and all topics.
    pub fn metadata(&self) -> Result<MetadataResponse, Failed> {
        let request = MetadataRequest { allow_creation: false, ..default() };
        let metadata: MetadataResponse = self.call_any(Api::Metadata, 4..=12, request)?;
        *self.known.lock().unwrap_or_else(PoisonError::into_inner) =
            brokers(&metadata).into_values().collect();
        Ok(metadata)
    }
}

/// The brokers by id.
pub fn brokers(metadata: &MetadataResponse) -> BTreeMap<i32, Broker> {
    metadata.brokers.iter().map(|it| (it.id, (it.host.clone(), it.port as u16))).collect()
}

/// The failure for an error code of the source. All but refusals may pass.
pub fn check(error: Code, what: impl FnOnce() -> String) -> Result<(), Failed> {
    match error {
        Code::NONE => Ok(()),
        Code::TOPIC_AUTHORIZATION_FAILED
        | Code::GROUP_AUTHORIZATION_FAILED
        | Code::CLUSTER_AUTHORIZATION_FAILED => {
            Err(Failed::new(Exit::Denied, format!("the source's user may not read {}", what()))
                .help(
                    "it needs Read and DescribeConfigs on the topics, and Describe on the groups",
                ))
        }
        Code(code) => Err(Failed::new(
            Exit::Unavailable,
            format!("the source answers with error {code} for {}", what()),
        )),
    }
}
