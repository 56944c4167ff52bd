//! Locks with leases and fences.
//!
//! The cluster's locks are reentrant: they count how often an owner has acquired them. A count is
//! unsafe under automatic retries, so here an owner holds a lock once, however often it asks.

use crate::call::Call;
use crate::error::Result;
use crate::limits::{self, required};
use crate::proto::{
    AcquireLockRequest, AcquireLockResponse, DescribeLockRequest, DescribeLockResponse, LockHolder,
    ReleaseLockRequest, ReleaseResponse, RenewLockRequest, RenewResponse,
};
use crate::reply;
use resp_client::{Command, Value};

const LEASE_MS_MAX: i64 = 86_400_000;

pub async fn acquire(call: &Call, request: AcquireLockRequest) -> Result<AcquireLockResponse> {
    let mut command = Command::repeatable(["LOCK.ACQUIRE"])
        .word(required("name", request.name)?)
        .word(required("owner", request.owner)?)
        .word(limits::within("lease_ms", request.lease_ms, 1..=LEASE_MS_MAX)?.to_string())
        .word("WAIT")
        .word(limits::wait_ms(request.wait_ms)?.to_string())
        // Acquisitions with the same id are counted once.
        .word("ID")
        .word("rpc");
    if request.shared {
        command = command.word("SHARED");
    }
    match call.run("", command).await? {
        Value::Null => Ok(AcquireLockResponse::default()),
        grant => {
            let [fence, _expires_at_ms] = reply::tuple(&grant)?;
            Ok(AcquireLockResponse { acquired: true, fence: reply::integer(fence)? })
        }
    }
}

pub async fn renew(call: &Call, request: RenewLockRequest) -> Result<RenewResponse> {
    let mut command = Command::repeatable(["LOCK.RENEW"])
        .word(required("name", request.name)?)
        .word(required("owner", request.owner)?);
    if let lease_ms @ 1.. = limits::within("lease_ms", request.lease_ms, 0..=LEASE_MS_MAX)? {
        command = command.word(lease_ms.to_string());
    }
    Ok(RenewResponse { renewed: call.run("", command).await? != Value::Null })
}

pub async fn release(call: &Call, request: ReleaseLockRequest) -> Result<ReleaseResponse> {
    let command = Command::write(["LOCK.RELEASE"])
        .word(required("name", request.name)?)
        .word(required("owner", request.owner)?)
        .word("ALL");
    let left = call.write("", request.request_id, command).await?;
    Ok(ReleaseResponse { released: left != Value::Null })
}

pub async fn describe(call: &Call, request: DescribeLockRequest) -> Result<DescribeLockResponse> {
    let command = Command::read(["LOCK.SHOW"]).word(required("name", request.name)?);
    let lock = call.run("", command).await?;
    if lock == Value::Null {
        return Ok(DescribeLockResponse::default());
    }
    let list = |name| reply::items(reply::field(&lock, name)?);
    Ok(DescribeLockResponse {
        holders: list("holders")?.iter().map(holder).collect::<Result<_>>()?,
        waiting: list("waiting")?.iter().map(reply::text).collect(),
    })
}

fn holder(holder: &Value) -> Result<LockHolder> {
    let number = |name| reply::integer(reply::field(holder, name)?);
    Ok(LockHolder {
        owner: reply::text(reply::field(holder, "owner")?),
        fence: number("fence")?,
        shared: number("shared")? != 0,
        expires_at_ms: number("until-ms")?,
    })
}
