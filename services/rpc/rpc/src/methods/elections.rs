//! Leader election. The leader is the owner of the exclusive lock with the election's name.

use super::locks;
use crate::call::Call;
use crate::error::Result;
use crate::limits::required;
use crate::proto::{
    AcquireLockRequest, CampaignRequest, CampaignResponse, DescribeLockRequest, Leader,
    LeaderRequest, LeaderResponse, ReleaseLockRequest, ReleaseResponse, RenewLeadershipRequest,
    RenewLockRequest, RenewResponse, ResignRequest,
};
use futures_util::{Stream, stream};
use std::time::Duration;

/// How often an observer looks at the lock. The end of a lease is not an event that a watch sees.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(200);

pub async fn campaign(call: &Call, request: CampaignRequest) -> Result<CampaignResponse> {
    let acquire = AcquireLockRequest {
        name: required("election", request.election)?,
        owner: required("candidate", request.candidate)?,
        lease_ms: request.lease_ms,
        wait_ms: request.wait_ms,
        shared: false,
    };
    let grant = locks::acquire(call, acquire).await?;
    Ok(CampaignResponse { elected: grant.acquired, term: grant.fence })
}

pub async fn renew(call: &Call, request: RenewLeadershipRequest) -> Result<RenewResponse> {
    let name = required("election", request.election)?;
    let owner = required("candidate", request.candidate)?;
    locks::renew(call, RenewLockRequest { name, owner, lease_ms: 0 }).await
}

pub async fn resign(call: &Call, request: ResignRequest) -> Result<ReleaseResponse> {
    let name = required("election", request.election)?;
    let owner = required("candidate", request.candidate)?;
    locks::release(call, ReleaseLockRequest { name, owner, request_id: request.request_id }).await
}

pub async fn leader(call: &Call, request: LeaderRequest) -> Result<LeaderResponse> {
    let name = required("election", request.election)?;
    let lock = locks::describe(call, DescribeLockRequest { name }).await?;
    let holder = lock.holders.into_iter().find(|holder| !holder.shared);
    let leader = holder.map(|holder| Leader { candidate: holder.owner, term: holder.fence });
    Ok(LeaderResponse { leader })
}

pub fn observe(call: Call, request: LeaderRequest) -> impl Stream<Item = Result<LeaderResponse>> {
    stream::try_unfold((call, request, None), |(call, request, reported)| async move {
        loop {
            let current = leader(&call, request.clone()).await?;
            if reported.as_ref() != Some(&current) {
                return Ok(Some((current.clone(), (call, request, Some(current)))));
            }
            tokio::time::sleep(OBSERVE_INTERVAL).await;
        }
    })
}
