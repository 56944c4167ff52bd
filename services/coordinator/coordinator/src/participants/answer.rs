//! Reads a participant's answer as one of DTM's results.

use crate::transaction::progress::Outcome;
use http::{HeaderMap, StatusCode};
use serde_json::Value;

/// JSON-RPC's error code for FAILURE.
pub const JSON_RPC_FAILURE: i64 = -32901;
/// JSON-RPC's error code for ONGOING.
pub const JSON_RPC_ONGOING: i64 = -32902;

/// The outcome of an HTTP call.
pub fn http(status: StatusCode, body: &[u8]) -> Outcome {
    let text = String::from_utf8_lossy(body);
    // DTM looks for the two words anywhere in the body, and old participants rely on that. It
    // misfires on an echoed payload, so a `dtm_result` field takes precedence here.
    let json: Option<Value> = serde_json::from_slice(body).ok();
    let field = |name| json.as_ref().and_then(|json| json.get(name)?.as_str());
    let words = field("dtm_result").unwrap_or(&text);
    let message =
        || format!("HTTP {}: {}", status.as_u16(), field("message").unwrap_or(text.trim()));
    if status == StatusCode::TOO_EARLY || words.contains("ONGOING") {
        Outcome::Ongoing
    } else if status == StatusCode::CONFLICT || words.contains("FAILURE") {
        Outcome::Failure(message())
    } else if status == StatusCode::OK {
        Outcome::Success
    } else if status.is_redirection() {
        Outcome::Error(format!("HTTP {}: redirects are not followed", status.as_u16()))
    } else {
        Outcome::Error(message())
    }
}

/// The outcome of a JSON-RPC call.
pub fn json_rpc(status: StatusCode, body: &[u8]) -> Outcome {
    let reply: Value = serde_json::from_slice(body).unwrap_or_default();
    let error = &reply["error"];
    match error["code"].as_i64() {
        Some(JSON_RPC_FAILURE) => Outcome::Failure(error.to_string()),
        Some(JSON_RPC_ONGOING) => Outcome::Ongoing,
        _ if !error.is_null() => Outcome::Error(error.to_string()),
        _ => match http(status, body) {
            Outcome::Success if !reply.is_object() => {
                Outcome::Error("the answer is not a JSON-RPC reply".into())
            }
            outcome => outcome,
        },
    }
}

/// The outcome of a gRPC call, from its trailers.
pub fn grpc(status: StatusCode, trailers: &HeaderMap) -> Outcome {
    let field = |name| trailers.get(name).and_then(|value| value.to_str().ok());
    let message = percent_encoding::percent_decode_str(field("grpc-message").unwrap_or_default());
    let message = message.decode_utf8_lossy();
    match field("grpc-status") {
        Some("0") => Outcome::Success,
        // FAILED_PRECONDITION, or ABORTED as DTM's older clients send it.
        Some("9") => Outcome::Ongoing,
        Some("10") if message == "ONGOING" => Outcome::Ongoing,
        Some("10") => Outcome::Failure(format!("gRPC ABORTED: {message}")),
        Some(code) => Outcome::Error(format!("gRPC status {code}: {message}")),
        None => Outcome::Error(format!("HTTP {} without a gRPC status", status.as_u16())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn word(outcome: Outcome) -> &'static str {
        match outcome {
            Outcome::Success => "success",
            Outcome::Failure(_) => "failure",
            Outcome::Ongoing => "ongoing",
            Outcome::Error(_) => "error",
        }
    }

    #[test]
    fn http_answers_follow_dtm_but_an_echoed_word_does_not_count() {
        for (status, body, expected) in [
            (200, "", "success"),
            (409, "", "failure"),
            (425, "", "ongoing"),
            (200, r#"{"result": "FAILURE"}"#, "failure"),
            (500, "ONGOING", "ongoing"),
            (200, r#"{"dtm_result": "SUCCESS", "note": "FAILURE"}"#, "success"),
            (500, r#"{"dtm_result": "SUCCESS"}"#, "error"),
            (204, "", "error"),
            (307, "", "error"),
        ] {
            let outcome = http(StatusCode::from_u16(status).unwrap(), body.as_bytes());
            assert_eq!(word(outcome), expected, "{status} {body}");
        }
    }

    #[test]
    fn json_rpc_answers_are_read_by_their_code() {
        for (body, expected) in [
            (r#"{"result": null, "error": null}"#, "success"),
            (r#"{"error": {"code": -32901}}"#, "failure"),
            (r#"{"error": {"code": -32902}}"#, "ongoing"),
            (r#"{"error": {"code": -32603}}"#, "error"),
            ("<html>", "error"),
        ] {
            assert_eq!(word(json_rpc(StatusCode::OK, body.as_bytes())), expected, "{body}");
        }
    }
}
