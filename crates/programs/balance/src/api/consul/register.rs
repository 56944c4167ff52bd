//! Reads the body of `PUT /v1/agent/service/register`.

use super::fields::Fields;
use crate::config::{self, Check};
use crate::registry::{CheckSpec, CheckState, HttpRequest, Instance, Probe, Question, View};
use crate::registry::{Redirects, Registration, Schedule, Status, is_same_host};
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Method, Uri};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// Checks of one instance.
const CHECKS_MAX: usize = 16;
/// Consul's default time for a probe.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Consul raises a shorter `DeregisterCriticalServiceAfter` to this.
const DEREGISTER_MIN: Duration = Duration::from_secs(60);

/// The name of the service, and its instance.
pub fn parse(body: &[u8]) -> Result<(String, Registration), String> {
    let mut fields = Fields::parse(body)?;
    let name: String = fields.take("Name")?.ok_or("the service has no Name")?;
    let host = fields.take("Address")?.unwrap_or_else(|| "127.0.0.1".to_owned());
    let (host, port) = (host.trim_matches(['[', ']']), fields.take::<u16>("Port")?.unwrap_or(0));
    let address = match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    };
    let mut server = config::Server {
        id: fields.take("ID")?.unwrap_or_else(|| name.clone()),
        tags: fields.take("Tags")?.unwrap_or_default(),
        ..config::Server::at(&address)
    };
    let mut instance = Instance {
        meta: fields.take("Meta")?.unwrap_or_default(),
        tagged_addresses: tagged_addresses(&mut fields)?,
        enable_tag_override: fields.take("EnableTagOverride")?.unwrap_or(false),
        ..Instance::default()
    };
    if let Some(mut weights) = fields.object("Weights")? {
        server.weight = weights.take("Passing")?.unwrap_or(1);
        instance.warning_weight = Some(weights.take("Warning")?.unwrap_or(0));
        weights.finish("Weights")?;
    }
    server.check()?;
    let ttl;
    (instance.checks, ttl) = checks(&mut fields, &name, &server)?;
    for (key, default) in [("Kind", "typical"), ("Namespace", "default"), ("Partition", "default")]
    {
        if let Some(value) = fields.take::<String>(key)?.filter(|value| value != default) {
            return Err(format!("{key} \"{value}\" is not supported; leave it out"));
        }
    }
    if let Some(connect) = fields.object("Connect")? {
        connect.finish("Connect")?;
    }
    fields.finish("a service")?;
    Ok((name, Registration { server, lease: None, ttl, instance: Some(instance) }))
}

/// Adds the checks of the instance's earlier registration that the new one does not replace.
pub fn inherit_checks(new: &mut Registration, earlier: &View) -> Result<(), String> {
    let Some(Instance { checks, .. }) = &mut new.instance else { return Ok(()) };
    let refusal = |id: &str, why: &str| {
        format!(
            "the earlier check \"{id}\" cannot stay, because {why}; add ?replace-existing-checks"
        )
    };
    let (old_host, old_port) = earlier.server.about.host_and_port();
    let (host, port) = new.server.host_and_port();
    for CheckState { spec, .. } in earlier.checks.iter() {
        if checks.iter().any(|check| check.id == spec.id) {
            continue;
        }
        let mut check = CheckSpec { is_inherited: true, ..spec.clone() };
        match &mut check.schedule {
            _ if checks.len() == CHECKS_MAX => return Err(refusal(&spec.id, "there are too many")),
            None if new.ttl.is_some() => return Err(refusal(&spec.id, "both have a TTL")),
            None => new.ttl = earlier.lease,
            Some(_) if !is_same_host(host, old_host) => {
                return Err(refusal(&spec.id, "it is on another host"));
            }
            Some(Schedule { probe, .. }) => {
                probe.port = Some(probe.port.unwrap_or(old_port)).filter(|own| *own != port);
            }
        }
        checks.push(check);
    }
    Ok(())
}

fn tagged_addresses(fields: &mut Fields) -> Result<BTreeMap<String, (String, u16)>, String> {
    let all: BTreeMap<String, Value> = fields.take("TaggedAddresses")?.unwrap_or_default();
    let read = all.into_iter().map(|(tag, value)| {
        let mut fields = Fields::of(value)?;
        let host = fields.take("Address")?.unwrap_or_default();
        let port = fields.take("Port")?.unwrap_or(0);
        fields.finish("a tagged address").map(|()| (tag, (host, port)))
    });
    read.collect()
}

/// The checks of an instance, and the time of its TTL check if it has one.
fn checks(
    fields: &mut Fields,
    service: &str,
    server: &config::Server,
) -> Result<(Vec<CheckSpec>, Option<Duration>), String> {
    let listed: Vec<Value> = fields.take("Checks")?.unwrap_or_default();
    let all = fields.take::<Value>("Check")?.into_iter().chain(listed).filter(|it| !it.is_null());
    let mut all = all.map(Fields::of).collect::<Result<Vec<_>, _>>()?;
    all.retain(|check| !check.is_empty());
    if all.len() > CHECKS_MAX {
        return Err(format!("the service has {} checks; the limit is {CHECKS_MAX}", all.len()));
    }
    let (is_only, mut checks, mut ttl) = (all.len() == 1, Vec::<CheckSpec>::new(), None);
    for (index, mut fields) in all.into_iter().enumerate() {
        let suffix = if is_only { String::new() } else { format!(":{}", index + 1) };
        let id = fields.take("CheckID")?.or(fields.take("ID")?);
        let id: String = id.unwrap_or_else(|| format!("service:{}{suffix}", server.id));
        if checks.iter().any(|known| known.id == id) {
            return Err(format!("two checks have the CheckID \"{id}\"; give each its own"));
        }
        let schedule = match fields.duration("TTL")? {
            None => Some(schedule(&mut fields, server)?),
            Some(_) if ttl.is_some() => {
                return Err("only one TTL check for each service is supported".to_owned());
            }
            time => {
                ttl = time;
                // Consul accepts a timeout here, where nothing can time out.
                fields.duration("Timeout")?;
                None
            }
        };
        checks.push(CheckSpec {
            id,
            name: fields.take("Name")?.unwrap_or_else(|| format!("Service '{service}' check")),
            notes: fields.take("Notes")?.unwrap_or_default(),
            initial: fields.status()?.unwrap_or(Status::Critical),
            deregister_after: fields
                .duration("DeregisterCriticalServiceAfter")?
                .map(|time| time.max(DEREGISTER_MIN)),
            is_inherited: false,
            schedule,
        });
        fields.finish("this check")?;
    }
    Ok((checks, ttl))
}

fn schedule(fields: &mut Fields, server: &config::Server) -> Result<Schedule, String> {
    let (target, question, tls) = if let Some(url) = fields.take::<String>("HTTP")? {
        let wrong = || format!("HTTP is \"{url}\"; write a URL such as http://host:port/path");
        let uri: Uri = url.parse().map_err(|_| wrong())?;
        let (tls, default_port) = match uri.scheme_str() {
            Some("http") => (false, 80),
            Some("https") => (true, 443),
            _ => return Err(wrong()),
        };
        let authority =
            uri.authority().filter(|it| !it.as_str().contains('@')).ok_or_else(wrong)?;
        let target = format!("{}:{}", authority.host(), uri.port_u16().unwrap_or(default_port));
        let path = uri.query().map_or(uri.path().to_owned(), |it| format!("{}?{it}", uri.path()));
        (target, Question::Http(http_request(fields, &path)?), tls)
    } else if let Some(target) = fields.take("TCP")? {
        (target, Question::Tcp, fields.take("TCPUseTLS")?.unwrap_or(false))
    } else if let Some(text) = fields.take::<String>("GRPC")? {
        let (target, service) = text.split_once('/').unwrap_or((&text, ""));
        let tls = fields.take("GRPCUseTLS")?.unwrap_or(false);
        (target.to_owned(), Question::Grpc(service.to_owned()), tls)
    } else {
        return Err("a check needs HTTP, TCP, GRPC or TTL; no other kind is supported".to_owned());
    };
    if !tls {
        // Without TLS there is nothing to verify.
        fields.take::<bool>("TLSSkipVerify")?;
    }
    Ok(Schedule {
        probe: Probe { question, port: other_port(&target, server)?, tls },
        every: fields.duration("Interval")?.unwrap_or(Check::default().every.0),
        timeout: fields.duration("Timeout")?.unwrap_or(TIMEOUT),
        rise: fields.take("SuccessBeforePassing")?.unwrap_or(1),
        fall: fields.take("FailuresBeforeCritical")?.unwrap_or(1),
    })
}

fn http_request(fields: &mut Fields, path: &str) -> Result<HttpRequest, String> {
    let mut request = HttpRequest::get(path);
    if let Some(method) = fields.take::<String>("Method")? {
        method.parse::<Method>().map_err(|_| format!("{method:?} is not an HTTP method"))?;
        request.method = method;
    }
    let is_disabled = fields.take("DisableRedirects")?.unwrap_or(false);
    request.redirects = if is_disabled { Redirects::Fail } else { Redirects::Follow };
    request.body = fields.take("Body")?.unwrap_or_default();
    let headers: BTreeMap<String, Vec<String>> = fields.take("Header")?.unwrap_or_default();
    for (name, values) in headers {
        let frames = |name: HeaderName| name == "content-length" || name == "transfer-encoding";
        let is_valid = |value: &String| HeaderValue::from_bytes(value.as_bytes()).is_ok();
        if name.parse().map_or(true, frames) || !values.iter().all(is_valid) {
            return Err(format!("a check cannot send the header {name:?} as it is written"));
        }
        request.headers.extend(values.into_iter().map(|value| (name.clone(), value)));
    }
    Ok(request)
}

/// The port of a check's `target`, unless it is the server's own. The host must be the server's:
/// a registration must not make the balancer send requests to a third machine.
fn other_port(target: &str, server: &config::Server) -> Result<Option<u16>, String> {
    let checked = config::Server::at(target);
    checked.check()?;
    let ((host, port), (own_host, own_port)) = (checked.host_and_port(), server.host_and_port());
    if is_same_host(host, own_host) {
        return Ok((port != own_port).then_some(port));
    }
    Err(format!(
        "the check at {target} is not on the service's own host; checks run on the balancer, so \
         write {own_host} in the check"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_nulls_and_durations_are_read_as_consul_reads_them() {
        let body = br#"{"name": "web", "iD": "w1", "Tags": null, "port": 9001, "Meta": {"A_b": ""},
            "Check": null, "Connect": {}, "Namespace": "", "enable_tag_override": true, "Checks": [
            {"http": "http://localhost:9002/up?x=1", "interval": "1m0s", "TLSSkipVerify": false},
            {"ttl": 5000000000, "deregister_critical_service_after": "1h30m"}]}"#;
        let (name, Registration { server, ttl, instance, .. }) = parse(body).expect("valid");
        assert_eq!((&*name, &*server.id, &*server.address), ("web", "w1", "127.0.0.1:9001"));
        let Instance { meta, checks, enable_tag_override, .. } = instance.expect("Consul's");
        assert!(meta.contains_key("A_b") && enable_tag_override);
        let Schedule { probe, every, .. } = checks[0].schedule.clone().expect("a probe");
        let request = HttpRequest { redirects: Redirects::Follow, ..HttpRequest::get("/up?x=1") };
        let question = Question::Http(request);
        assert_eq!(
            (probe, every.as_secs()),
            (Probe { question, port: Some(9002), tls: false }, 60)
        );
        assert_eq!((&*checks[1].id, ttl), ("service:w1:2", Some(Duration::from_secs(5))));
        assert_eq!(checks[1].deregister_after, Some(Duration::from_secs(5_400)));
    }

    #[test]
    fn an_instance_is_deregistered_after_a_minute_at_the_earliest() {
        let body =
            br#"{"Name": "web", "Check": {"TTL": "1s", "DeregisterCriticalServiceAfter": "5s"}}"#;
        let instance = parse(body).expect("valid").1.instance.expect("Consul's");
        assert_eq!(instance.checks[0].deregister_after, Some(Duration::from_secs(60)));
    }

    #[test]
    fn a_field_that_is_not_served_is_refused() {
        for (fields, expected) in [
            (r#""Kind": "connect-proxy""#, "Kind"),
            (r#""Connect": {"SidecarService": {"Port": 1}}"#, "SidecarService"),
            (r#""Prot": 1"#, "Prot"),
            (r#""Check": {"Args": ["true"], "Interval": "1s"}"#, "no other kind"),
            (r#""Check": {"HTTP": "http://b:1/"}"#, "not on the service's own host"),
            (r#""Check": {"HTTP": "http://a:1@b/"}"#, "write a URL"),
            (r#""Check": {"TCP": "b:1"}"#, "not on the service's own host"),
            (r#""Check": {"HTTP": "https://a:1/", "TLSSkipVerify": true}"#, "TLSSkipVerify"),
            (r#""Check": {"HTTP": "http://a:1/", "Header": {"X": ["a\r\nb"]}}"#, "cannot send"),
            (r#""Check": {"TTL": "soon"}"#, "write a duration"),
            (r#""Checks": [{"TTL": "1s"}, {"TTL": "2s"}]"#, "only one TTL check"),
        ] {
            let body = format!(r#"{{"Name": "web", "Address": "a", "Port": 1, {fields}}}"#);
            let problem = parse(body.as_bytes()).expect_err(fields);
            assert!(problem.contains(expected), "{fields}: {problem}");
        }
    }
}
