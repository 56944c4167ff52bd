// Underpin's RPC API for Thrift. The guide is docs/guide/rpc.md.
//
// The server accepts the binary and the compact protocol, framed or buffered, on the same port.
// The field "bucket" holds the name or number of a bucket. If it is empty, the call uses
// database 0. Redis clients see the same keys, locks, channels and functions.
//
// This file is generated from underpin/v1/underpin.proto. To regenerate it, run
// UPDATE=1 cargo test -p underpin-rpc idl

namespace * underpin.thrift

/** The status codes of gRPC. */
enum ErrorCode {
  /** The write may have taken effect. Read the data before you write again. */
  UNKNOWN = 2,
  INVALID_ARGUMENT = 3,
  DEADLINE_EXCEEDED = 4,
  NOT_FOUND = 5,
  ALREADY_EXISTS = 6,
  PERMISSION_DENIED = 7,
  RESOURCE_EXHAUSTED = 8,
  FAILED_PRECONDITION = 9,
  /** A stored function failed. */
  ABORTED = 10,
  INTERNAL = 13,
  /** It is safe to send the same request again, preferably to another node. */
  UNAVAILABLE = 14,
  UNAUTHENTICATED = 16,
}

/** Whether a failed call took effect. */
enum Outcome {
  NOT_DONE = 1,
  UNKNOWN = 2,
  DONE = 3,
}

exception UnderpinError {
  1: ErrorCode code
  2: string message
  3: Outcome outcome
}

struct ConnectionOptions {
  /** The level of reads, such as "session" or "bounded 500". The default is "strong". */
  1: optional string consistency
  /** A result of GetToken, from any node. Reads see at least what that connection had seen. */
  2: optional string token
  /** The deadline of each call. With 0 there is none. */
  3: optional i64 timeout_ms
}
