use super::*;
use crate::{DecodeError, Decoder};
use serde_json::json;

fn record(name: &str, fields: &str) -> Draft {
    let text = format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#);
    Draft { text, ..Draft::default() }
}

async fn id(registry: &Registry, subject: &str, draft: &Draft) -> std::result::Result<u32, Code> {
    registry.register(subject, draft).await.map(|it| it.0.id).map_err(|error| error.code)
}

#[tokio::test]
async fn an_id_keeps_its_meaning_after_a_permanent_delete() {
    let registry = Registry::new(kit::testing::database());
    let (a, b) = (record("A", ""), record("B", ""));
    assert_eq!(id(&registry, "s", &a).await, Ok(1));
    assert_eq!(registry.delete("s", None, true).await.unwrap_err().code, Code::SubjectNotDeleted);
    registry.delete("s", None, false).await.unwrap();
    assert!(registry.stored(1).await.is_ok());
    registry.delete("s", None, true).await.unwrap();
    assert_eq!(registry.stored(1).await.unwrap_err().code, Code::NoSchema);

    registry.set_mode("t", Some(Mode::Import), false).await.unwrap();
    let imported = |id| Draft { id: Some(id), ..b.clone() };
    assert_eq!(id(&registry, "t", &imported(1)).await, Err(Code::NotPermitted));
    assert_eq!(id(&registry, "t", &imported(70)).await, Ok(70));
    assert_eq!(id(&registry, "s", &a).await, Ok(1));
    assert_eq!(id(&registry, "u", &record("C", "")).await, Ok(71));
}

#[tokio::test]
async fn only_transitive_levels_look_at_older_versions() {
    let registry = Registry::new(kit::testing::database());
    id(&registry, "s", &record("A", "")).await.unwrap();
    id(&registry, "s", &record("A", r#"{"name":"n","type":"int","default":0}"#)).await.unwrap();
    let without_default = record("A", r#"{"name":"n","type":"int"}"#);
    let wider = record("A", r#"{"name":"n","type":"long","default":0}"#);
    for (level, accepts) in [
        (Level::None, [true, true]),
        (Level::Backward, [true, true]),
        (Level::BackwardTransitive, [false, true]),
        (Level::Forward, [true, false]),
        (Level::ForwardTransitive, [true, false]),
        (Level::Full, [true, false]),
        (Level::FullTransitive, [false, false]),
    ] {
        registry.set_level("s", Some(level)).await.unwrap();
        for (draft, accepts) in [&without_default, &wider].into_iter().zip(accepts) {
            let problems = registry.check("s", None, draft).await.unwrap();
            assert_eq!(problems.is_empty(), accepts, "{level:?}: {problems:?}");
        }
    }
}

#[tokio::test]
async fn a_version_stays_while_a_schema_refers_to_it() {
    let db = kit::testing::database();
    let registry = Registry::new(db.clone());
    id(&registry, "inner", &record("Inner", r#"{"name":"n","type":"int"}"#)).await.unwrap();
    let mut outer = record("Outer", r#"{"name":"inner","type":"Inner"}"#);
    assert_eq!(id(&registry, "outer", &outer).await, Err(Code::InvalidSchema));
    outer.references =
        vec![Reference { name: "Inner".into(), subject: "inner".into(), version: -1 }];
    assert_eq!(id(&registry, "outer", &outer).await, Ok(2));

    let decoder = Decoder::new(db);
    let decoded = decoder.decode(&[0, 0, 0, 0, 2, 14]).await.unwrap();
    assert_eq!(decoded.json, json!({"inner": {"n": 7}}));
    assert!(decoder.belongs_to(2, "outer").await.unwrap());
    for wrong in [&[0, 0, 0, 0, 2][..], &[0, 0, 0, 0, 9, 14], b"text"] {
        assert!(matches!(decoder.decode(wrong).await, Err(DecodeError::Invalid(_))));
    }

    for permanent in [false, true] {
        assert_eq!(
            registry.delete("inner", None, permanent).await.unwrap_err().code,
            Code::Referenced
        );
        registry.delete("outer", None, permanent).await.unwrap();
        assert_eq!(registry.delete("inner", None, permanent).await, Ok(vec![1]));
    }
}
