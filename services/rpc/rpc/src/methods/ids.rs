//! Unique ids.

use crate::call::Call;
use crate::error::Result;
use crate::proto::{NextIdsRequest, NextIdsResponse};
use crate::{limits, reply};
use resp_client::Command;

pub async fn next(call: &Call, request: NextIdsRequest) -> Result<NextIdsResponse> {
    let namespace = if request.name.is_empty() { "default" } else { &request.name };
    let count = limits::natural("count", request.count.into())?.max(1).to_string();
    let command = Command::repeatable(["ID.NEXT", namespace, "COUNT", &count]);
    let ids = call.run("", command).await?;
    let ids = reply::items(&ids)?.iter().map(reply::integer);
    Ok(NextIdsResponse { ids: ids.collect::<Result<_>>()? })
}
