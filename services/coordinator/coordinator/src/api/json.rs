//! DTM's requests in JSON, as HTTP and JSON-RPC carry them. `null` means absent, and unknown fields
//! are ignored, because clients send both.

use crate::error::{Error, Result};
use crate::transaction::Protocol;
use crate::transaction::plan::Request;
use crate::transaction::requests::Registration;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The fields of a request's object.
pub struct Fields(Map<String, Value>);

impl Fields {
    /// Parses a request's body.
    pub fn parse(body: &[u8]) -> Result<Fields> {
        Fields::of(serde_json::from_slice(body).map_err(|error| Error::invalid("body", error))?)
    }

    pub fn of(value: Value) -> Result<Fields> {
        match value {
            Value::Object(fields) => Ok(Fields(fields)),
            _ => Err(Error::invalid("body", "expected a JSON object")),
        }
    }

    /// Removes a field and returns its value, or the default.
    pub fn take<T: DeserializeOwned + Default>(&mut self, name: &str) -> Result<T> {
        let Some(value) = self.0.remove(name).filter(|value| !value.is_null()) else {
            return Ok(T::default());
        };
        serde_path_to_error::deserialize(value).map_err(|error| Error::at_path(name, &error))
    }

    /// The body of `prepare`, `submit`, `abort` or `prepareWorkflow`.
    pub fn request(mut self, arrived_by: Protocol) -> Result<Request> {
        let protocol = match self.take::<String>("protocol")?.as_str() {
            "" => arrived_by,
            "http" => Protocol::Http,
            "grpc" => Protocol::Grpc,
            "json-rpc" => Protocol::JsonRpc,
            other => {
                let problem = format!("got {other:?}, expected http, grpc or json-rpc");
                return Err(Error::invalid("protocol", problem));
            }
        };
        let payloads = self.payloads()?;
        Ok(Request {
            gid: self.take("gid")?,
            trans_type: self.take("trans_type")?,
            protocol,
            steps: self.take("steps")?,
            payloads,
            query_prepared: self.take("query_prepared")?,
            custom_data: self.take("custom_data")?,
            wait_result: self.take("wait_result")?,
            concurrent: self.take("concurrent")?,
            timeout_to_fail: self.take("timeout_to_fail")?,
            retry_interval: self.take("retry_interval")?,
            request_timeout: self.take("request_timeout")?,
            retry_limit: self.take("retry_limit")?,
            branch_headers: self.take("branch_headers")?,
            rollback_reason: self.take("rollback_reason")?,
            req_extra: self.take("req_extra")?,
        })
    }

    /// The payloads of the steps. As in DTM, a step that `payloads` leaves out may have `data`.
    fn payloads(&mut self) -> Result<Vec<Bytes>> {
        let mut payloads: Vec<String> = self.take("payloads")?;
        let steps = self.0.get_mut("steps").and_then(Value::as_array_mut).into_iter().flatten();
        for (index, step) in steps.enumerate().skip(payloads.len()) {
            match step.get_mut("data").map(Value::take) {
                Some(Value::String(data)) => payloads.push(data),
                // The check of the steps reports that a payload is missing.
                None | Some(Value::Null) => break,
                Some(_) => {
                    let problem = "expected a string; encode the payload as JSON text";
                    return Err(Error::invalid(&format!("steps[{index}].data"), problem));
                }
            }
        }
        Ok(payloads.into_iter().map(Bytes::from).collect())
    }

    /// The body of `registerBranch`, with its gid.
    pub fn registration(mut self) -> Result<(String, Registration)> {
        let mut rest = BTreeMap::new();
        for name in ["confirm", "cancel", "url", "op", "status"] {
            rest.extend(self.take::<Option<String>>(name)?.map(|value| (name.to_owned(), value)));
        }
        let (mode, id): (String, String) = (self.take("trans_type")?, self.take("branch_id")?);
        let payload = Bytes::from(self.take::<String>("data")?);
        Ok((self.take("gid")?, Registration::parse(&mode, &id, &payload, &rest)?))
    }
}
