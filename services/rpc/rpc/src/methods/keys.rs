//! Calls on single keys.

use crate::call::Call;
use crate::error::{Result, check};
use crate::proto::{
    DeleteRequest, DeleteResponse, GetRequest, GetResponse, IncrementRequest, IncrementResponse,
    PutRequest, PutResponse,
};
use crate::{limits, reply};
use resp_client::{Command, ErrorCode, Value};

pub async fn get(call: &Call, request: GetRequest) -> Result<GetResponse> {
    let command = Command::read(["UNDERPIN.GET"]).word(request.key.clone());
    let found = call.run(&request.bucket, command).await?;
    Ok(GetResponse { entry: reply::entry(request.key, &found)? })
}

pub async fn put(call: &Call, request: PutRequest) -> Result<PutResponse> {
    let mut command = match request.expected_version {
        None => Command::write(["SET"]).word(request.key),
        Some(version) => Command::write(["UNDERPIN.CAS"])
            .word(request.key)
            .word(limits::natural("expected_version", version)?.to_string())
            .word("SET"),
    };
    limits::value(&request.value)?;
    command = command.word(request.value);
    if let ttl_ms @ 1.. = limits::ttl_ms(request.ttl_ms)? {
        command = command.word("PX").word(ttl_ms.to_string());
    }
    match call.write_unchecked(&request.bucket, request.request_id, command).await? {
        // "CONFLICT the key's version is 17"
        Value::Error(text) if ErrorCode::of(&text) == ErrorCode::Conflict => {
            let version = text.rsplit(' ').next().and_then(|version| version.parse().ok());
            Ok(PutResponse { written: false, version })
        }
        other => Ok(PutResponse { written: true, version: check(other)?.integer() }),
    }
}

pub async fn delete(call: &Call, request: DeleteRequest) -> Result<DeleteResponse> {
    if request.keys.is_empty() {
        return Ok(DeleteResponse::default());
    }
    let command = request.keys.into_iter().fold(Command::write(["DEL"]), Command::word);
    let deleted = call.write(&request.bucket, request.request_id, command).await?;
    Ok(DeleteResponse { deleted: reply::integer(&deleted)? })
}

pub async fn increment(call: &Call, request: IncrementRequest) -> Result<IncrementResponse> {
    let command = Command::write(["INCRBY"]).word(request.key).word(request.delta.to_string());
    let value = call.write(&request.bucket, request.request_id, command).await?;
    Ok(IncrementResponse { value: reply::integer(&value)? })
}
