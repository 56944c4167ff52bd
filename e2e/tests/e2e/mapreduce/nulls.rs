//! Records whose key or value is null, as the input of a job.

use super::Site;
use underpin_e2e::http;

#[test]
fn null_and_empty_records_are_never_confused_silently() {
    let site = Site::start(1);
    site.run("underpin topic create events --partitions 1");
    let records = r#"{"records": [{"key": null, "value": "a\\N"}, {"key": "k", "value": null},
        {"key": "", "value": "b"}, {"key": "k", "value": ""}]}"#;
    let answer =
        http::send(site.nodes.servers.http(0), "POST", "/v1/topics/events/records", records);
    assert!(answer.as_ref().unwrap().starts_with("HTTP/1.1 20"), "{answer:?}");
    site.run(
        r#"
        run() { underpin job run grep '' --output s3://data/$1 --input "topic://events?$2"; }
        run nulls 'keys&to=2' 2> said
        parts s3://data/nulls | cmp - <(printf '%s\t%s\n' '' 'a\N' k '')
        grep 'job.null_fields is 2' said
        fails 1 run out 'keys&to=3'; grep 'both null and empty keys' error
        run values 'to=3'
        fails 1 run out ''; grep 'both null and empty values' error
        run marked 'keys&nulls=mark'
        parts s3://data/marked | cmp - <(printf '%s\t%s\n' '\N' 'a\\N' k '\N' '' b k '')
        run accepted 'nulls=empty'
        parts s3://data/accepted | cmp - <(printf '%s\n' 'a\N' '' b '')
        "#,
    );
}
