//! Stored functions, which are Redis' functions. A library of them is deployed as one unit.

use crate::call::Call;
use crate::error::{Error, Result, check};
use crate::limits::required;
use crate::proto::{
    CallFunctionRequest, CallFunctionResponse, DeleteLibraryRequest, DeleteLibraryResponse,
    DeployLibraryRequest, DeployLibraryResponse, Library, ListLibrariesRequest,
    ListLibrariesResponse, StoredFunction,
};
use crate::reply;
use resp_client::{Command, ErrorReason, Value};
use tonic::Code;

pub async fn deploy(call: &Call, request: DeployLibraryRequest) -> Result<DeployLibraryResponse> {
    let words = ["FUNCTION", "LOAD"].into_iter().chain(request.replace.then_some("REPLACE"));
    let command = Command::write(words).word(required("source", request.source)?);
    match call.write_unchecked("", request.request_id, command).await? {
        Value::Error(text) if ErrorReason::of(&text) == Some(ErrorReason::AlreadyExists) => {
            Err(Error { code: Code::AlreadyExists, ..Error::from_reply(&text) })
        }
        name => Ok(DeployLibraryResponse { name: reply::text(&check(name)?) }),
    }
}

pub async fn list(call: &Call, request: ListLibrariesRequest) -> Result<ListLibrariesResponse> {
    let words = ["FUNCTION", "LIST"].into_iter().chain(request.with_source.then_some("WITHCODE"));
    let libraries = call.run("", Command::read(words)).await?;
    let libraries = reply::items(&libraries)?.iter().map(library).collect::<Result<_>>()?;
    Ok(ListLibrariesResponse { libraries })
}

pub async fn delete(call: &Call, request: DeleteLibraryRequest) -> Result<DeleteLibraryResponse> {
    let command = Command::write(["FUNCTION", "DELETE"]).word(required("name", request.name)?);
    match call.write_unchecked("", request.request_id, command).await? {
        Value::Error(text) if ErrorReason::of(&text) == Some(ErrorReason::LibraryNotFound) => {
            Ok(DeleteLibraryResponse { deleted: false })
        }
        other => check(other).map(|_| DeleteLibraryResponse { deleted: true }),
    }
}

pub async fn call(call: &Call, request: CallFunctionRequest) -> Result<CallFunctionResponse> {
    let CallFunctionRequest { bucket, name, keys, arguments, read_only, request_id } = request;
    let name = required("name", name)?;
    let command = if read_only { Command::read(["FCALL_RO"]) } else { Command::write(["FCALL"]) };
    let command = command.word(&name).word(keys.len().to_string());
    let command = keys.into_iter().chain(arguments).fold(command, Command::word);
    match call.write_unchecked(&bucket, request_id.filter(|_| !read_only), command).await? {
        Value::Error(text) if ErrorReason::of(&text) == Some(ErrorReason::FunctionNotFound) => {
            let message = format!("no library has a function named {name:.100}; deploy it first");
            Err(Error::not_done(Code::NotFound, message))
        }
        Value::Error(text) if read_only => Err(Error::not_done(Code::Aborted, text)),
        // What the function wrote before it failed remains.
        Value::Error(text) => Err(Error::unknown(Code::Aborted, text)),
        result => Ok(CallFunctionResponse { result: Some(reply::to_proto(&result)) }),
    }
}

fn library(library: &Value) -> Result<Library> {
    let functions = reply::items(reply::field(library, "functions")?)?;
    Ok(Library {
        name: reply::text(reply::field(library, "library_name")?),
        functions: functions.iter().map(function).collect::<Result<_>>()?,
        source: library.get("library_code").map(reply::text).unwrap_or_default(),
    })
}

fn function(function: &Value) -> Result<StoredFunction> {
    let flags = reply::items(reply::field(function, "flags")?)?;
    Ok(StoredFunction {
        name: reply::text(reply::field(function, "name")?),
        description: reply::text(reply::field(function, "description")?),
        read_only: flags.iter().any(|flag| flag.text() == Some("no-writes")),
    })
}
