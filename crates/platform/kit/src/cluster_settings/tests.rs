use super::*;
use crate::settings::{Given, Origin, Protocol, Setting};
use crate::{Service, testing};
use serde_json::json;

const SETTINGS: &[Setting] = &[
    Setting::number("hours", 0, 100, "7")
        .aliases(&[Alias::mysql("seconds").multiplied_by(3_600).zero_is_unlimited()]),
    Setting::choice("metrics", &["open", "login"], "login").scope(Scope::Protective),
    Setting::number("session_s", 1, 1_000, "100").scope(Scope::Protective),
    Setting::list("guests", |_| Ok(()), "ann").scope(Scope::Protective),
    Setting::text("archive", |text| Ok(text.into()), "").scope(Scope::NeverRestored),
    Setting::bytes("cache", 0, 1 << 30, "1 MiB").of_machine(),
];
const SERVICE: Service = Service { name: "shop", settings: SETTINGS, ..Service::EMPTY };

fn node(origin: Origin, hours: u64) -> Settings {
    let given = Given { value: Some(Value::Number(hours)), origin };
    Settings::new([("shop", SETTINGS)], [("shop.hours".into(), given)].into(), false)
        .section("shop")
}

async fn set(context: &Context, name: &str, value: serde_json::Value) {
    let checked = Change::of(context.settings(), name, &value).unwrap();
    change(context, None, &[checked]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_flag_beats_the_stored_value_which_beats_the_file() {
    let cluster = testing::Cluster::new(2);
    let with_file = cluster.context_with(&SERVICE, 1, node(Origin::File, 1));
    let with_flag = cluster.context_with(&SERVICE, 2, node(Origin::Flag, 2));
    let live = with_file.settings().live(|settings| settings.number("hours"));
    set(&with_file, "shop.hours", json!(50)).await;
    refresh(&with_flag).await.unwrap();
    assert_eq!((live.get(), with_flag.settings().number("hours")), (50, 2));
    set(&with_file, "shop.hours", json!(null)).await;
    assert_eq!(live.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_restore_weakens_nothing_and_brings_no_local_value() {
    let original = testing::context(&SERVICE, testing::database());
    set(&original, "shop.metrics", json!("open")).await;
    set(&original, "shop.session_s", json!(10)).await;
    set(&original, "shop.guests", json!(["ann", "bob"])).await;
    set(&original, "shop.archive", json!("s3://archive")).await;
    assert!(original.settings().is("metrics", "open"));
    assert_eq!(original.settings().text("archive"), "s3://archive");

    let restored = testing::settings(&SERVICE);
    restored
        .assume(Stored { restorable: original.settings().stored().restorable, ..<_>::default() });
    assert!(restored.is("metrics", "login"));
    assert_eq!(restored.list("guests"), ["ann"]);
    assert_eq!(restored.number("session_s"), 10, "a stricter value holds");
    assert_eq!(restored.text("archive"), "");
}

#[test]
fn a_refusal_has_the_bounds_or_the_key() {
    let settings = testing::settings(&SERVICE);
    let refusal = |name, value| Change::of(&settings, name, &value).unwrap_err().to_string();
    assert!(refusal("shop.hours", json!(101)).ends_with("101 is not between 0 and 100"));
    assert!(refusal("shop.hours", json!(-1)).ends_with("not a number between 0 and 100"));
    assert!(refusal("shop.cache", json!(1)).starts_with("`shop.cache` belongs to each node"));
    assert!(refusal("shop.hour", json!(1)).ends_with("did you mean `shop.hours`?"));
}

#[test]
fn an_alias_has_its_own_unit() {
    let (entry, alias) = testing::settings(&SERVICE).aliased(Protocol::Mysql, "SECONDS").unwrap();
    let read = |text| Change::of_alias(&entry, alias, Some(text)).map(|it| it.value().cloned());
    assert_eq!(alias.show(entry.value.as_ref().unwrap()), "25200");
    assert_eq!(read("3601").unwrap(), Some(Value::Number(2)));
    assert_eq!(read("0").unwrap(), Some(Value::Number(100)));
    assert!(read("360001").unwrap_err().to_string().ends_with("between 0 and 360000"));
}
