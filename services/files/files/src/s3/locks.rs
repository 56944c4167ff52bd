//! The operations and headers of Object Lock. [`lock`](crate::namespace::lock) has its rules.

use super::access::{BYPASS, LOCK, Permission, READ, who};
use super::buckets::{inspect, manage};
use super::unset::missing;
use super::visit::Visit;
use super::{Answer, Api, answer, header, reads, time};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::events::Creation;
use crate::namespace::lock::{BucketLock, Bypass, Lock, Mode, Period, Retention, hold_name};
use crate::namespace::objects::Amendment;
use crate::namespace::rows::Attributes;
use crate::namespace::{Bucket, Object};
use crate::rules::facts::Details;
use axum::http::{HeaderMap, StatusCode};
use s3s::S3Request;
use s3s::dto::*;

pub const MODE: &str = "x-amz-object-lock-mode";
pub const RETAIN_UNTIL: &str = "x-amz-object-lock-retain-until-date";
pub const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
pub const PUT_RETENTION: Permission = (LOCK, "s3:PutObjectRetention");
pub const PUT_LEGAL_HOLD: Permission = (LOCK, "s3:PutObjectLegalHold");
const GET_RETENTION: Permission = (READ, "s3:GetObjectRetention");
const GET_LEGAL_HOLD: Permission = (READ, "s3:GetObjectLegalHold");
/// The first instant that S3's dates cannot express.
const YEAR_10000_MS: u64 = 253_402_300_800_000;

pub async fn get_object_lock_configuration(
    api: &Api,
    request: S3Request<GetObjectLockConfigurationInput>,
) -> Answer<GetObjectLockConfigurationOutput> {
    let bucket = inspect(api, &who(&request), "s3:GetBucketObjectLockConfiguration").await?;
    let lock =
        bucket.options.lock.ok_or_else(|| missing("ObjectLockConfigurationNotFoundError"))?;
    let rule = lock.default.map(|(mode, period)| {
        let (days, years) = match period {
            Period::Days(days) => (Some(days.into()), None),
            Period::Years(years) => (None, Some(years.into())),
        };
        let mode = Some(mode.name().to_owned().into());
        ObjectLockRule { default_retention: Some(DefaultRetention { days, mode, years }) }
    });
    let object_lock_enabled = Some(ObjectLockEnabled::from_static(ObjectLockEnabled::ENABLED));
    let object_lock_configuration = Some(ObjectLockConfiguration { object_lock_enabled, rule });
    answer(GetObjectLockConfigurationOutput { object_lock_configuration })
}

pub async fn put_object_lock_configuration(
    api: &Api,
    request: S3Request<PutObjectLockConfigurationInput>,
) -> Answer<PutObjectLockConfigurationOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketObjectLockConfiguration").await?;
    let given = request.input.object_lock_configuration.unwrap_or_default();
    let is_enabled = given.object_lock_enabled.is_some_and(|it| it.as_str() == "Enabled");
    let why = "ObjectLockEnabled must be Enabled. Object Lock cannot be disabled.";
    ensure(is_enabled, Code::MalformedXML, why)?;
    let lock = Some(BucketLock { default: given.rule.map(default_retention).transpose()? });
    api.namespace.change_bucket(&bucket.name, &|it| it.options.lock = lock).await?;
    answer(Default::default())
}

pub async fn get_object_retention(
    api: &Api,
    request: S3Request<GetObjectRetentionInput>,
) -> Answer<GetObjectRetentionOutput> {
    let GetObjectRetentionInput { bucket, key, version_id, .. } = &request.input;
    let visit = api.visit(&who(&request), bucket).await?;
    let lock = find(&visit, GET_RETENTION, key, version_id.as_deref(), None).await?;
    let Retention { mode, until_ms } = lock.retention.ok_or_else(not_set)?;
    let (mode, until) = (mode.name().to_owned().into(), time::exact_timestamp(until_ms));
    let retention = ObjectLockRetention { mode: Some(mode), retain_until_date: Some(until) };
    answer(GetObjectRetentionOutput { retention: Some(retention) })
}

pub async fn put_object_retention(
    api: &Api,
    request: S3Request<PutObjectRetentionInput>,
) -> Answer<PutObjectRetentionOutput> {
    let PutObjectRetentionInput { bucket, key, version_id, retention, .. } = &request.input;
    let (visit, version) = (api.visit(&who(&request), bucket).await?, version_id.as_deref());
    let empty = || Error::new(Code::MalformedXML, "The request needs a Retention.");
    let given = retention.as_ref().ok_or_else(empty)?;
    let mode = given.mode.as_ref().map(|mode| mode.as_str());
    let until_ms = given.retain_until_date.as_ref().map(time::exact_unix_ms);
    let retention = parse_retention(api, mode, until_ms, Code::MalformedXML).await?;
    find(&visit, PUT_RETENTION, key, version, Some(Lock { retention, legal_hold: None })).await?;
    let change = &|attributes: &mut Attributes| attributes.lock.retention = retention;
    amend(&visit, key, version, &Amendment { change, event: None, bypass: bypass(&visit, key) })
        .await?;
    answer(Default::default())
}

pub async fn get_object_legal_hold(
    api: &Api,
    request: S3Request<GetObjectLegalHoldInput>,
) -> Answer<GetObjectLegalHoldOutput> {
    let GetObjectLegalHoldInput { bucket, key, version_id, .. } = &request.input;
    let visit = api.visit(&who(&request), bucket).await?;
    let lock = find(&visit, GET_LEGAL_HOLD, key, version_id.as_deref(), None).await?;
    let status = Some(hold_name(lock.legal_hold.ok_or_else(not_set)?).to_owned().into());
    answer(GetObjectLegalHoldOutput { legal_hold: Some(ObjectLockLegalHold { status }) })
}

pub async fn put_object_legal_hold(
    api: &Api,
    request: S3Request<PutObjectLegalHoldInput>,
) -> Answer<PutObjectLegalHoldOutput> {
    let PutObjectLegalHoldInput { bucket, key, version_id, legal_hold, .. } = &request.input;
    let (visit, version) = (api.visit(&who(&request), bucket).await?, version_id.as_deref());
    let status = legal_hold.as_ref().and_then(|it| it.status.as_ref()).map_or("", |it| it.as_str());
    let legal_hold = Some(parse_hold(status, Code::MalformedXML)?);
    find(&visit, PUT_LEGAL_HOLD, key, version, Some(Lock { retention: None, legal_hold })).await?;
    let change = &|attributes: &mut Attributes| attributes.lock.legal_hold = legal_hold;
    amend(&visit, key, version, &Amendment { change, event: None, bypass: Bypass::Nothing })
        .await?;
    answer(Default::default())
}

/// The lock that an upload asks for.
pub async fn of_headers(api: &Api, headers: &HeaderMap) -> Result<Lock> {
    let why = "x-amz-object-lock-retain-until-date must be a time such as 2030-01-31T00:00:00Z.";
    let invalid = || Error::new(Code::InvalidArgument, why);
    let until =
        header(headers, RETAIN_UNTIL).map(|it| time::parse_iso_date(it).ok_or_else(invalid));
    let (mode, until_ms) = (header(headers, MODE), until.transpose()?);
    let hold = header(headers, LEGAL_HOLD).map(|it| parse_hold(it, Code::InvalidArgument));
    let legal_hold = hold.transpose()?;
    Ok(Lock {
        retention: parse_retention(api, mode, until_ms, Code::InvalidArgument).await?,
        legal_hold,
    })
}

/// Adds a version's lock to the answer to a read, as far as the client may know it.
pub fn describe(visit: &Visit, key: &str, object: &Object, headers: &mut HeaderMap) {
    let details = Details { existing: Some(object), ..Details::default() };
    let (lock, may) = (object.attributes.lock, |permission| visit.allows(permission, key, details));
    if let Some(Retention { mode, until_ms }) = lock.retention.filter(|_| may(GET_RETENTION)) {
        reads::set(headers, MODE, mode.name());
        reads::set(headers, RETAIN_UNTIL, time::iso_date(until_ms));
    }
    if let Some(is_on) = lock.legal_hold.filter(|_| may(GET_LEGAL_HOLD)) {
        reads::set(headers, LEGAL_HOLD, hold_name(is_on));
    }
}

/// What the request overrides, if it asks for that and the client may.
pub fn bypass(visit: &Visit, key: &str) -> Bypass {
    let asked = header(&visit.sent.headers, "x-amz-bypass-governance-retention");
    let bypasses = asked.is_some_and(|asked| asked.eq_ignore_ascii_case("true"))
        && visit.check((BYPASS, "s3:BypassGovernanceRetention"), key).is_ok();
    if bypasses { Bypass::Governance } else { Bypass::Nothing }
}

pub fn check_enabled(bucket: &Bucket) -> Result<()> {
    let why = "The bucket does not have Object Lock. Enable it with PutObjectLockConfiguration.";
    ensure(bucket.options.lock.is_some(), Code::InvalidRequest, why)
}

/// Checks a permission on a version, and returns its lock.
async fn find(
    visit: &Visit<'_>,
    permission: Permission,
    key: &str,
    version: Option<&str>,
    requested: Option<Lock>,
) -> Result<Lock> {
    let requested = requested.map(|lock| Attributes { lock, ..Attributes::default() });
    let details = Details { version, requested: requested.as_ref(), ..Details::default() };
    let object = visit.find((permission, None), key, details).await?;
    check_enabled(visit.bucket()?).map(|()| object.attributes.lock)
}

async fn amend(
    visit: &Visit<'_>,
    key: &str,
    version: Option<&str>,
    how: &Amendment<'_>,
) -> Result<()> {
    let target = visit.source(key, version)?;
    reads::existing(visit.namespace(Creation::Put).amend(target, how).await?, target).map(drop)
}

async fn parse_retention(
    api: &Api,
    mode: Option<&str>,
    until_ms: Option<u64>,
    code: Code,
) -> Result<Option<Retention>> {
    let (mode, until_ms) = match (mode.filter(|mode| !mode.is_empty()), until_ms) {
        (None, None) => return Ok(None),
        (Some(mode), Some(until_ms)) => (parse_mode(mode, code)?, until_ms),
        _ => return Err(Error::new(code, "A retention needs both a mode and a date.")),
    };
    let is_ahead = (api.namespace.now_ms().await? + 1..YEAR_10000_MS).contains(&until_ms);
    let why = "A retention must end in the future, and before the year 10000.";
    ensure(is_ahead, Code::InvalidArgument, why).map(|()| Some(Retention { mode, until_ms }))
}

fn default_retention(rule: ObjectLockRule) -> Result<(Mode, Period)> {
    let DefaultRetention { days, mode, years } = rule.default_retention.unwrap_or_default();
    let mode = parse_mode(mode.as_ref().map_or("", |mode| mode.as_str()), Code::MalformedXML)?;
    match (days, years) {
        (Some(days @ 1..=36_500), None) => Ok((mode, Period::Days(days as u16))),
        (None, Some(years @ 1..=100)) => Ok((mode, Period::Years(years as u16))),
        (Some(_), None) | (None, Some(_)) => {
            let why = "A default retention lasts 1 to 36,500 days, or 1 to 100 years.";
            Err(Error::custom(StatusCode::BAD_REQUEST, "InvalidRetentionPeriod", why))
        }
        _ => Err(Error::new(Code::MalformedXML, "A default retention needs either Days or Years.")),
    }
}

fn parse_mode(name: &str, code: Code) -> Result<Mode> {
    Mode::parse(name).ok_or_else(|| Error::new(code, "The mode must be GOVERNANCE or COMPLIANCE."))
}

fn parse_hold(status: &str, code: Code) -> Result<bool> {
    let found = [true, false].into_iter().find(|is_on| hold_name(*is_on) == status);
    found.ok_or_else(|| Error::new(code, "A legal hold must be ON or OFF."))
}

fn not_set() -> Error {
    Error::new(Code::NoSuchObjectLockConfiguration, "The version does not have this kind of lock.")
}
