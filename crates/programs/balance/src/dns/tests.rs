use super::*;
use crate::config::Config;

fn responder(services: &str) -> Responder {
    let text = format!("[dns]\nlisten = \"127.0.0.1:8600\"\n{services}");
    let config = Config::parse(&text).expect("a configuration");
    let registry = Arc::new(Registry::default());
    registry.define(&config.service);
    Responder::new(config.dns.as_ref().expect("just written"), &registry).expect("good domains")
}

const WEB: &str = "[service.web]\nservers = [{ address = \"192.0.2.1:80\", weight = 2, tags = [\"green\"] }, \
                   \"192.0.2.2:81\", \"[2001:db8::1]:82\", \"a.example:80\"]";

fn ask(responder: &Responder, name: &str, kind: RecordType) -> Message {
    let mut request = Message::query();
    request.add_query(Query::query(Name::from_ascii(name).expect("a name"), kind));
    let bytes = request.to_vec().expect("a message");
    let answer = responder.answer(&bytes, true).expect("an answer");
    let answer = Message::from_vec(&answer).expect("a message");
    assert_eq!(answer.metadata.id, request.metadata.id);
    answer
}

/// What records say, without names and times.
fn data(records: &[Record]) -> Vec<String> {
    records.iter().map(|record| record.data.to_string()).collect()
}

#[test]
fn addresses_come_by_type_and_the_first_by_weight() {
    let responder = responder(WEB);
    let mut first = Vec::new();
    for _ in 0..9 {
        let answer = ask(&responder, "web.service.underpin.", RecordType::A);
        assert_eq!(answer.answers.len(), 2);
        first.push(data(&answer.answers)[0].clone());
    }
    let count = |address| first.iter().filter(|first| *first == address).count();
    assert_eq!((count("192.0.2.1"), count("192.0.2.2")), (6, 3));
    let six = ask(&responder, "WEB.service.dc1.consul.", RecordType::AAAA);
    assert_eq!(data(&six.answers), ["2001:db8::1"]);
}

#[test]
fn a_tag_narrows_the_answer() {
    let responder = responder(WEB);
    for name in ["green.web.service.underpin.", "_web._green.service.underpin."] {
        assert_eq!(data(&ask(&responder, name, RecordType::A).answers), ["192.0.2.1"], "{name}");
    }
}

#[test]
fn srv_records_have_ports_and_weights_and_their_targets_resolve() {
    let responder = responder(WEB);
    let answer = ask(&responder, "_web._tcp.service.underpin.", RecordType::SRV);
    let mut records = data(&answer.answers);
    records.sort();
    assert_eq!(records[..2], ["1 1 80 a.example.", "1 1 81 c0000202.addr.underpin."]);
    assert_eq!(records[2], "1 1 82 20010db8000000000000000000000001.addr.underpin.");
    assert_eq!(records[3], "1 2 80 c0000201.addr.underpin.");
    assert_eq!(answer.additionals.len(), 3);
    let target = ask(&responder, "c0000201.addr.underpin.", RecordType::A);
    assert_eq!(data(&target.answers), ["192.0.2.1"]);
}

#[test]
fn what_is_not_there_is_told_apart() {
    let responder = responder(WEB);
    for (name, kind, code, authorities) in [
        ("nobody.service.underpin.", RecordType::A, ResponseCode::NXDomain, 1),
        ("web.service.dc2.consul.", RecordType::A, ResponseCode::NXDomain, 1),
        ("web.service.underpin.", RecordType::TXT, ResponseCode::NoError, 1),
        ("service.underpin.", RecordType::A, ResponseCode::NoError, 1),
        ("underpin.", RecordType::SOA, ResponseCode::NoError, 0),
        ("example.", RecordType::A, ResponseCode::Refused, 0),
    ] {
        let answer = ask(&responder, name, kind);
        assert_eq!(answer.metadata.response_code, code, "{name}");
        assert_eq!(answer.authorities.len(), authorities, "{name}");
    }
}

#[test]
fn drained_servers_are_not_told() {
    let responder = responder(WEB);
    let web = responder.registry.service("web").expect("configured");
    web.drain("192.0.2.1:80", true);
    let answer = ask(&responder, "web.service.underpin.", RecordType::A);
    assert_eq!(data(&answer.answers), ["192.0.2.2"]);
}

#[test]
fn consuls_domain_has_no_panic_mode() {
    let responder = responder("[service.web]\nservers = [\"192.0.2.1:80\"]");
    responder.registry.service("web").expect("configured").tell("192.0.2.1:80", false, "down");
    let answer = ask(&responder, "web.service.consul.", RecordType::A);
    assert_eq!((answer.metadata.response_code, answer.answers.len()), (ResponseCode::NXDomain, 0));
    assert_eq!(ask(&responder, "web.service.underpin.", RecordType::A).answers.len(), 1);
}

#[test]
fn a_host_name_that_is_not_resolved_is_a_cname() {
    let responder = responder("[service.web]\nservers = [\"a.example:80\"]");
    let answer = ask(&responder, "web.service.consul.", RecordType::A);
    assert_eq!(answer.answers[0].record_type(), RecordType::CNAME);
    assert_eq!(data(&answer.answers), ["a.example."]);
}

#[test]
fn an_answer_that_is_too_long_for_udp_says_so() {
    let servers: Vec<String> = (1..=60).map(|n| format!("\"192.0.2.{n}:80\"")).collect();
    let text = format!("answers = 60\n[service.web]\nservers = [{}]", servers.join(", "));
    let responder = responder(&text);
    let answer = ask(&responder, "web.service.underpin.", RecordType::A);
    assert!(answer.metadata.truncation && answer.answers.is_empty());
}

#[test]
fn malformed_messages_get_an_error_or_nothing() {
    let responder = responder(WEB);
    let answer = |bytes: &[u8]| responder.answer(bytes, true);
    assert_eq!(answer(b""), None);
    assert_eq!(answer(&[0; 5]), None);
    // A name that points to itself.
    let looped = [1, 2, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0xc0, 12, 0, 1, 0, 1];
    let told = Message::from_vec(&answer(&looped).expect("an error")).expect("a message");
    assert_eq!((told.metadata.id, told.metadata.response_code), (0x102, ResponseCode::FormErr));
    // An answer is never answered.
    let mut response = looped;
    response[2] = 0x80;
    assert_eq!(answer(&response), None);
    let no_question = [1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let told = Message::from_vec(&answer(&no_question).expect("an error")).expect("a message");
    assert_eq!(told.metadata.response_code, ResponseCode::FormErr);
}

#[test]
fn the_usual_question_is_answered_as_hickory_would_whatever_byte_is_changed() {
    let services = WEB.replace("a.example", "192.0.2.2");
    let (ours, theirs) = (responder(&services), responder(&services));
    let bare = b"ab\x01\0\0\x01\0\0\0\0\0\0\x03wEb\x07service\x06consul\0\0\x01\0\x01".to_vec();
    let mut with_edns = [&bare[..], b"\0\0\x29\x10\0\0\0\0\0\0\0"].concat();
    with_edns[11] = 1;
    let mut plain = 0;
    for question in [bare, with_edns] {
        for at in 0..question.len() {
            assert_eq!(ours.answer_plain(&question[..at]), None, "cut at {at}");
            for byte in 0..=u8::MAX {
                let mut changed = question.clone();
                changed[at] = byte;
                let Some(answer) = ours.answer_plain(&changed) else { continue };
                assert_eq!(Some(answer), theirs.answer(&changed, true), "{changed:?}");
                plain += 1;
            }
        }
    }
    assert!(plain > 2_000, "only {plain} questions were usual ones");
}
