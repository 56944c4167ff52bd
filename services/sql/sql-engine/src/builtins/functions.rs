//! The functions whose results come from the session.

use crate::binlog::gtids;
use crate::session::Session;
use crate::session::locks::USER_LOCK_PREFIX;
use crate::settings::VERSION;
use ring::rand::{SecureRandom, SystemRandom};
use sql_query::store_error;
use sql_store::{Mode, Wait};
use sql_types::{Coercibility, Collation, Context, Error, Result, Type, Value};
use std::time::Duration;

/// A timeout that stands for "forever".
const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// The type of a function's result, if the function is one of these.
pub fn result_type(name: &str, arguments: usize) -> Option<Result<Type>> {
    let text = |length| Type {
        coercibility: Coercibility::System,
        ..Type::varchar(length, Collation::Utf8mb3GeneralCi)
    };
    let (counts, ty) = match name {
        "database" | "schema" => (0..=0, text(64)),
        "version" => (0..=0, text(VERSION.len() as u32).not_null()),
        "user" | "session_user" | "system_user" | "current_user" | "current_role" => {
            (0..=0, text(288))
        }
        "connection_id" => (0..=0, Type::unsigned_bigint().not_null()),
        "last_insert_id" => (0..=1, Type::unsigned_bigint().with_nullable(arguments == 1)),
        "found_rows" | "row_count" => (0..=0, Type::bigint().not_null()),
        "release_all_locks" => (0..=0, Type::unsigned_bigint().not_null()),
        "random_bytes" => (1..=1, Type::varchar(1024, Collation::Binary)),
        "sleep" => (1..=1, Type::bigint().not_null()),
        "wait_for_executed_gtid_set" => (1..=2, Type::bigint()),
        "source_pos_wait" | "master_pos_wait" => (2..=4, Type::bigint()),
        "gtid_subtract" => (2..=2, text(16_383)),
        "gtid_subset" => (2..=2, Type::boolean()),
        "get_lock" => (2..=2, Type::boolean()),
        "release_lock" | "is_free_lock" => (1..=1, Type::boolean()),
        "is_used_lock" => (1..=1, Type::unsigned_bigint()),
        _ => return None,
    };
    let message = || format!("Incorrect parameter count in the call to native function '{name}'");
    Some(if counts.contains(&arguments) { Ok(ty) } else { Err(Error::new(1582, message())) })
}

pub(crate) async fn call(session: &mut Session, name: &str, arguments: &[Value]) -> Result<Value> {
    crate::session::replication::source_link::check_local_lock(session, name).await?;
    let cx = &Context::default();
    Ok(match (name, arguments) {
        ("database" | "schema", _) => session.database.clone().into(),
        ("version", _) => VERSION.into(),
        ("current_role", _) => session.access().current_role().into(),
        ("current_user", [definer]) if definer.to_text(cx) != session.access().account_name() => {
            let definer = definer.to_text(cx);
            session
                .access()
                .of_user(&definer)
                .map_or(format!("{definer}@%"), |it| it.current_user())
                .into()
        }
        ("current_user", _) => session.access().current_user().into(),
        ("user" | "session_user" | "system_user", _) => {
            let login = session.programs.login.as_ref().unwrap_or(session.access());
            format!("{}@{}", login.login_name(), login.host()).into()
        }
        ("connection_id", _) => Value::UInt(session.process().id.into()),
        ("uuid_short", _) => Value::UInt(session.engine().snowflake_id().await?),
        ("found_rows", _) => Value::Int(session.diagnostics.found_rows as i64),
        ("row_count", _) => Value::Int(session.diagnostics.row_count),
        ("last_insert_id", []) => Value::UInt(session.diagnostics.last_insert_id),
        ("last_insert_id", [id]) => {
            session.diagnostics.last_insert_id =
                id.to_i128(cx)?.clamp(i64::MIN.into(), u64::MAX.into()) as u64;
            session.diagnostics.assigned_insert_id = Some(session.diagnostics.last_insert_id);
            if id.is_null() { Value::Null } else { Value::UInt(session.diagnostics.last_insert_id) }
        }
        ("random_bytes", [Value::Null]) => Value::Null,
        ("random_bytes", [length]) => random_bytes(length.to_i64(cx)?)?,
        ("sleep", [seconds]) => {
            let time = duration(seconds).filter(|_| !seconds.is_null());
            session.process().set_state("User sleep");
            tokio::time::sleep(time.ok_or_else(|| Error::wrong_arguments("sleep."))?).await;
            Value::Int(0)
        }
        ("wait_for_executed_gtid_set", [gtids, rest @ ..]) => {
            let timeout = rest.first().and_then(duration).filter(|time| !time.is_zero());
            gtids::wait_for(session, gtids, timeout).await?.into()
        }
        ("source_pos_wait" | "master_pos_wait", [file, offset, rest @ ..]) => {
            let wrong = || Error::wrong_arguments("SOURCE_POS_WAIT.");
            let timeout = rest.first().filter(|it| !it.is_null());
            let timeout = timeout.map(|it| duration(it).ok_or_else(wrong)).transpose()?;
            // There are no named channels.
            if file.is_null() || rest.get(1).is_some_and(|it| it.as_str() != Some("")) {
                return Ok(Value::Null);
            }
            let (file, offset) = (file.to_text(cx), offset.to_i64(cx)?.max(0) as u64);
            let timeout = timeout.filter(|time| !time.is_zero());
            gtids::wait_for_position(session, (file.as_str(), offset), timeout).await?
        }
        ("gtid_subtract" | "gtid_subset", [a, b]) if a.is_null() || b.is_null() => Value::Null,
        ("gtid_subtract", [a, b]) => gtids::subtract(a, b, cx)?.to_string().into(),
        ("gtid_subset", [a, b]) => (gtids::subtract(a, b, cx)? == Default::default()).into(),
        ("get_lock", [name, timeout]) => {
            get_lock(session, lock_name(name)?, duration(timeout).unwrap_or(YEAR)).await?.into()
        }
        ("release_lock", [name]) => release_lock(session, lock_name(name)?).await?.into(),
        ("release_all_locks", _) => session.locks.release_all().await.into(),
        ("is_free_lock", [name]) => holder(session, &lock_name(name)?).await?.is_none().into(),
        ("is_used_lock", [name]) => holder(session, &lock_name(name)?).await?.into(),
        _ => return Err(Error::internal(format!("the session has no function {name}"))),
    })
}

/// Programs make keys and tokens of these, so they come from the operating system.
fn random_bytes(length: i64) -> Result<Value> {
    if !(1..=1024).contains(&length) {
        return Err(Error::new(1690, "length value is out of range in 'random_bytes'"));
    }
    let mut bytes = vec![0; length as usize];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| Error::internal("the operating system gave no random bytes"))?;
    Ok(Value::Binary(bytes.into()))
}

/// `None` for a negative number.
fn duration(seconds: &Value) -> Option<Duration> {
    let seconds = seconds.to_f64(&Context::default()).ok()?;
    Duration::try_from_secs_f64(seconds.min(YEAR.as_secs_f64())).ok()
}

/// The name of a user's lock in the store.
fn lock_name(name: &Value) -> Result<String> {
    let text = name.to_text(&Context::default());
    if !(1..=64).contains(&text.chars().count()) {
        return Err(Error::new(3057, format!("Incorrect user-level lock name '{text}'.")));
    }
    Ok(format!("{USER_LOCK_PREFIX}{}", text.to_lowercase()))
}

async fn holder(session: &Session, name: &str) -> Result<Option<u64>> {
    session.store().name_holder(name.as_bytes()).await.map_err(store_error)
}

async fn get_lock(session: &mut Session, name: String, timeout: Duration) -> Result<bool> {
    session.locks.check().await?;
    if let Some((_, times)) = session.locks.named.get_mut(&name) {
        *times += 1;
        return Ok(true);
    }
    session.process().set_state("User lock");
    let wait = if timeout.is_zero() { Wait::No } else { Wait::For(timeout) };
    match session.store().lock_name(name.as_bytes(), Mode::Exclusive, wait).await {
        Ok(lock) => Ok(session.locks.named.insert(name, (lock, 1)).is_none()),
        Err(sql_store::Error::LockTimeout | sql_store::Error::WouldWait) => Ok(false),
        Err(sql_store::Error::Deadlock) => {
            Err(Error::new(3058, "Deadlock found when trying to get user-level lock"))
        }
        Err(error) => Err(store_error(error)),
    }
}

/// Returns whether this session held the lock, or `None` if nobody did.
async fn release_lock(session: &mut Session, name: String) -> Result<Option<bool>> {
    session.locks.check().await?;
    if let Some((lock, times)) = session.locks.named.remove(&name) {
        match times {
            1 => lock.release().await,
            _ => drop(session.locks.named.insert(name, (lock, times - 1))),
        }
        return Ok(Some(true));
    }
    Ok(holder(session, &name).await?.map(|_| false))
}
