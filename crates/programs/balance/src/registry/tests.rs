use super::*;
use crate::config::{Config, Span};

/// A registry with the service `web`, as the configuration's text says.
fn registry(web: &str) -> (Registry, Arc<Service>) {
    let registry = Registry::default();
    registry.define(&services(web));
    let service = registry.service("web").expect("just defined");
    (registry, service)
}

fn services(web: &str) -> BTreeMap<String, config::Service> {
    Config::parse(&format!("[service.web]\n{web}")).expect("a configuration").service
}

/// Who gets the next requests, each of which ends at once.
fn picks(service: &Arc<Service>, count: usize) -> Vec<String> {
    let pick = |_| service.pick(Preference::default()).map(|ticket| ticket.server.about.id.clone());
    (0..count).filter_map(pick).collect()
}

#[test]
fn a_drained_server_gets_nothing_new_and_keeps_what_it_has() {
    let (_, web) = registry("servers = [\"a:1\", \"b:1\"]");
    let held = web.pick(Preference::default()).expect("both are there");
    assert_eq!(held.server.about.id, "a:1");
    assert!(web.drain("a:1", true));
    assert_eq!(picks(&web, 3), ["b:1", "b:1", "b:1"]);
    let a = &web.view()[0];
    assert_eq!((a.in_flight, a.open, a.drained), (1, 0, true));
    drop(held);
    assert_eq!(web.view()[0].in_flight, 0);
    assert!(web.drain("a:1", false));
    assert_eq!(picks(&web, 2).len(), 2);
    assert!(!web.drain("c:1", true), "nobody of that name");
}

#[test]
fn a_cookie_leads_to_a_drained_server_but_not_to_an_ill_one() {
    let (_, web) = registry("servers = [\"a:1\", \"b:1\"]\npanic-percent = 0");
    let key = web.view()[0].server.key;
    let pick = || {
        let preference = Preference { server: Some(key), ..Preference::default() };
        web.pick(preference).map(|ticket| ticket.server.about.id.clone())
    };
    web.drain("a:1", true);
    assert_eq!(pick().as_deref(), Some("a:1"));
    web.tell("a:1", false, "on fire");
    assert_eq!(pick().as_deref(), Some("b:1"));
}

#[test]
fn failures_in_a_row_take_a_server_out_but_never_more_than_half() {
    let (_, web) = registry("servers = [\"a:1\", \"b:1\"]\neject = { failures = 2 }");
    for _ in 0..20 {
        web.pick(Preference::default()).expect("somebody is always left").failed();
    }
    let out: Vec<bool> = web.view().iter().map(|view| view.ejected).collect();
    assert_eq!(out.iter().filter(|out| **out).count(), 1, "{out:?}");
}

#[test]
fn a_new_configuration_keeps_servers_that_stay_and_those_that_registered() {
    let (registry, web) = registry("servers = [\"a:1\", \"b:1\"]");
    let held = web.pick(Preference::default()).expect("both are there");
    let server = config::Server::at("c:1");
    let registration = Registration { server, lease: None, ttl: None, instance: None };
    registry.register("web", registration);
    registry.define(&services("servers = [\"b:1\", \"a:1\"]\nalgorithm = \"least-connections\""));
    let ids: Vec<_> = web.view().iter().map(|view| view.server.about.id.clone()).collect();
    assert_eq!(ids, ["b:1", "a:1", "c:1"]);
    assert!(Arc::ptr_eq(&web.view()[1].server, &held.server), "the same server, with its pool");
    assert_eq!(web.view()[1].in_flight, 1, "what it has under way counts for every algorithm");
    registry.define(&services("servers = []"));
    assert_eq!(picks(&web, 2), ["c:1", "c:1"]);
}

#[test]
fn a_lease_that_ran_out_is_the_end_of_its_server() {
    let (registry, web) = registry("servers = [\"a:1\"]");
    let mut version = registry.version();
    let lease = Some(Duration::from_millis(20));
    let server = config::Server::at("c:1");
    registry.register("web", Registration { server, lease, ttl: None, instance: None });
    assert_eq!(web.view().len(), 2);
    assert!(version.has_changed().expect("the registry lives"));
    version.mark_unchanged();
    std::thread::sleep(Duration::from_millis(30));
    registry.tick();
    assert_eq!(web.view().len(), 1);
    assert!(version.has_changed().expect("the registry lives"));
}

#[test]
fn a_server_that_must_call_is_ill_when_it_does_not() {
    let (registry, web) = registry("servers = [\"a:1\"]");
    let ttl = Some(Duration::from_millis(20));
    let server = config::Server::at("c:1");
    registry.register("web", Registration { server, lease: None, ttl, instance: None });
    std::thread::sleep(Duration::from_millis(30));
    registry.tick();
    assert!(!web.view()[1].well);
    web.tell("c:1", true, "here I am");
    registry.tick();
    assert!(web.view()[1].well);
}

#[test]
fn spans_read_what_people_write() {
    assert_eq!(Span::read("250ms"), Some(Span(Duration::from_millis(250))));
    assert_eq!(Span::read("2m"), Some(Span::seconds(120)));
    for text in ["", "5", "s", "-1s", "1 s", "99999999999999999999s"] {
        assert_eq!(Span::read(text), None, "{text}");
    }
}
