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

/**
 * Makes a write idempotent. If the same user sends the same request with the same id again, to
 * any node, the write is not repeated and the first result is returned. The cluster remembers an
 * id for at least 10 minutes after its last use.
 */
struct RequestId {
  /** A unique string of 1 to 256 bytes, such as a UUID. */
  1: optional string id
  /**
   * Optional. The first use of an id costs two more writes, so a busy client should keep one id
   * and count its requests here. The latest 256 numbers are remembered.
   */
  2: optional i64 sequence
}

/** A key with its value. */
struct Entry {
  1: optional binary key
  2: optional binary value
  /** Changes with each write of the key. It is 0 if the key does not exist. */
  3: optional i64 version
}

struct GetRequest {
  1: optional string bucket
  2: optional binary key
}

struct GetResponse {
  /** Not set if the key does not exist. */
  1: optional Entry entry
}

struct PutRequest {
  1: optional string bucket
  /** At most 16 KiB. */
  2: optional binary key
  /** At most 4 MiB. */
  3: optional binary value
  /** The key expires after this time. With 0 it never expires. */
  4: optional i64 ttl_ms
  /** If set, the key is written only if it has this version. With 0 it must not exist. */
  5: optional i64 expected_version
  6: optional RequestId request_id
}

struct PutResponse {
  /** False if the key did not have the expected version. */
  1: optional bool written
  /** The key's version after the call. Set only if the request had an expected version. */
  2: optional i64 version
}

struct DeleteRequest {
  1: optional string bucket
  2: optional list<binary> keys
  3: optional RequestId request_id
}

struct DeleteResponse {
  /** How many of the keys or fields existed. */
  1: optional i64 deleted
}

struct IncrementRequest {
  1: optional string bucket
  2: optional binary key
  3: optional i64 delta
  4: optional RequestId request_id
}

struct IncrementResponse {
  /** The new value. */
  1: optional i64 value
}

/**
 * Selects the keys that satisfy all of prefix, start_key and end_key. In an ordered bucket a page
 * costs as much as it returns. In any other bucket each page scans all keys.
 */
struct RangeRequest {
  1: optional string bucket
  2: optional binary prefix
  /** Inclusive. */
  3: optional binary start_key
  /** Exclusive. If it is empty, the range has no upper bound. */
  4: optional binary end_key
  /** The most entries in the page, up to 10,000. With 0 it is 1,000. A page also ends at 3 MiB. */
  5: optional i32 limit
}

struct RangeResponse {
  /** Each key is read on its own. To read several keys at one point in time, use Transact. */
  1: optional list<Entry> entries
  /** If set, the range may have more keys: send this as start_key to get the next page. */
  2: optional binary next_key
}

struct Condition {
  /** The name of a key or, for a fence, of a lock or an election. */
  1: optional binary key
  /**
   * Exactly one of these must be set.
   * The key has this version. With 0 it does not exist.
   */
  2: optional i64 version
  /** The key has this value. */
  3: optional binary value
  /** The lock is held with this fence, or the election has this term. */
  4: optional i64 fence
}

struct Write {
  1: optional binary key
  /** If it is not set, the key is deleted. */
  2: optional binary value
  /** The key expires after this time. With 0 it never expires. */
  3: optional i64 ttl_ms
}

/** A transaction has at most 10,000 conditions, reads and writes in total. */
struct TransactRequest {
  1: optional string bucket
  2: optional list<Condition> conditions
  /** These keys are read before the writes, whether or not the conditions hold. */
  3: optional list<binary> reads
  /** Applied in order. */
  4: optional list<Write> writes
  5: optional RequestId request_id
}

struct TransactResponse {
  /** True if all conditions held and the writes were applied. */
  1: optional bool committed
  /** The position, from 0, of the first condition that did not hold. */
  2: optional i32 failed_condition
  /** One entry for each of the reads. */
  3: optional list<Entry> entries
}

struct WatchRequest {
  1: optional string bucket
  2: optional binary key
  /** Watch all keys that start with the key. */
  3: optional bool prefix
  /** The cursor of an earlier response, from any node. If it is empty, the watch starts now. */
  4: optional string cursor
}

struct Event {
  1: optional binary key
  /** Not set if the key was deleted or does not hold a plain value. */
  2: optional binary value
  /** The key was deleted or has expired. */
  3: optional bool deleted
}

struct WatchResponse {
  /** Oldest first. */
  1: optional list<Event> events
  /** Resume from here to get each later change exactly once. */
  2: optional string cursor
  /** Earlier changes are no longer known. Read the keys again; the watch continues. */
  3: optional bool missed
}

struct MapField {
  1: optional binary name
  2: optional binary value
}

struct MapGetRequest {
  1: optional string bucket
  2: optional binary key
  3: optional binary name
}

struct MapGetResponse {
  /** Not set if the field does not exist. */
  1: optional binary value
}

struct MapPutRequest {
  1: optional string bucket
  2: optional binary key
  3: optional list<MapField> fields
  4: optional RequestId request_id
}

struct MapPutResponse {
  /** How many of the fields are new. */
  1: optional i64 added
}

struct MapDeleteRequest {
  1: optional string bucket
  2: optional binary key
  3: optional list<binary> names
  4: optional RequestId request_id
}

struct MapScanRequest {
  1: optional string bucket
  2: optional binary key
  /** Empty for the first page. */
  3: optional string cursor
}

struct MapScanResponse {
  1: optional list<MapField> fields
  /** Empty after the last page. */
  2: optional string cursor
}

struct SizeRequest {
  1: optional string bucket
  2: optional binary key
}

struct SizeResponse {
  1: optional i64 size
}

struct QueuePushRequest {
  1: optional string bucket
  2: optional binary key
  3: optional list<binary> items
  4: optional RequestId request_id
}

struct QueuePopRequest {
  1: optional string bucket
  2: optional binary key
  /**
   * How long to wait for an item, up to an hour. A call with a request id waits at most five
   * seconds, and returns without an item if another consumer takes the item first.
   */
  3: optional i64 wait_ms
  4: optional RequestId request_id
}

struct QueuePopResponse {
  /** Not set if the queue was empty. */
  1: optional binary item
}

struct AcquireLockRequest {
  1: optional string name
  /** Identifies the caller. Callers that must exclude each other need different owners. */
  2: optional string owner
  /** The lock is lost if it is not renewed for this long: from 1 ms to a day. */
  3: optional i64 lease_ms
  /** How long to wait for the lock, up to an hour. */
  4: optional i64 wait_ms
  /** Hold the lock together with other owners that share it. */
  5: optional bool shared
}

struct AcquireLockResponse {
  1: optional bool acquired
  /** Each grant of a lock has a larger fence than all earlier ones. Put it in a Condition. */
  2: optional i64 fence
}

struct RenewLockRequest {
  1: optional string name
  2: optional string owner
  /** With 0 the lease keeps its length. */
  3: optional i64 lease_ms
}

struct RenewResponse {
  /** False if the lease had already ended. */
  1: optional bool renewed
}

struct ReleaseLockRequest {
  1: optional string name
  2: optional string owner
  3: optional RequestId request_id
}

struct ReleaseResponse {
  /** False if the lease had already ended. */
  1: optional bool released
}

struct DescribeLockRequest {
  1: optional string name
}

struct LockHolder {
  1: optional string owner
  2: optional i64 fence
  3: optional bool shared
  /** The end of the lease, in milliseconds since the Unix epoch by the cluster's clock. */
  4: optional i64 expires_at_ms
}

struct DescribeLockResponse {
  1: optional list<LockHolder> holders
  /** The waiting owners, first in line first. */
  2: optional list<string> waiting
}

struct CampaignRequest {
  1: optional string election
  /** Identifies the caller to observers, for example by its address. It must be unique. */
  2: optional string candidate
  /** Leadership is lost if it is not renewed for this long: from 1 ms to a day. */
  3: optional i64 lease_ms
  /** How long to wait to become the leader, up to an hour. */
  4: optional i64 wait_ms
}

struct CampaignResponse {
  1: optional bool elected
  /** Each leader has a larger term than all earlier ones. Put it in a Condition as the fence. */
  2: optional i64 term
}

struct RenewLeadershipRequest {
  1: optional string election
  2: optional string candidate
}

struct ResignRequest {
  1: optional string election
  2: optional string candidate
  3: optional RequestId request_id
}

struct LeaderRequest {
  1: optional string election
}

struct Leader {
  1: optional string candidate
  2: optional i64 term
}

struct LeaderResponse {
  /** Not set while there is no leader. */
  1: optional Leader leader
}

struct NextIdsRequest {
  /** The namespace of the ids. If it is empty, the call uses "default", which has Snowflake ids. */
  1: optional string name
  /** With 0 the call returns one id. */
  2: optional i32 count
}

struct NextIdsResponse {
  1: optional list<i64> ids
}

struct PublishRequest {
  1: optional string channel
  2: optional binary payload
  3: optional RequestId request_id
}

struct PublishResponse {
  /** How many subscribers the message was sent to. Not set if the request had a request id. */
  1: optional i64 receivers
}

struct SubscribeRequest {
  1: optional list<string> channels
  /** Glob patterns, such as "orders.*". */
  2: optional list<string> patterns
}

struct Message {
  1: optional string channel
  2: optional binary payload
  /** The pattern that matched. Empty if the channel was subscribed by name. */
  3: optional string pattern
}

struct SubscribeResponse {
  1: optional list<Message> messages
}

struct DeployLibraryRequest {
  /** Lua source as for Redis' FUNCTION LOAD. Its first line is "#!lua name=NAME". */
  1: optional string source
  /** Replace a library of the same name. Otherwise the call fails if there is one. */
  2: optional bool replace
  3: optional RequestId request_id
}

struct DeployLibraryResponse {
  1: optional string name
}

struct ListLibrariesRequest {
  1: optional bool with_source
}

struct StoredFunction {
  1: optional string name
  2: optional string description
  /** The function has the flag "no-writes". */
  3: optional bool read_only
}

struct Library {
  1: optional string name
  2: optional list<StoredFunction> functions
  /** Empty unless the request asked for it. */
  3: optional string source
}

struct ListLibrariesResponse {
  1: optional list<Library> libraries
}

struct DeleteLibraryRequest {
  1: optional string name
  2: optional RequestId request_id
}

struct DeleteLibraryResponse {
  /** False if there was no such library. */
  1: optional bool deleted
}

struct CallFunctionRequest {
  1: optional string bucket
  2: optional string name
  3: optional list<binary> keys
  4: optional list<binary> arguments
  /** Run the function as a read. It must have the flag "no-writes". */
  5: optional bool read_only
  6: optional RequestId request_id
}

struct ValueList {
  1: optional list<Value> values
}

/** What a function returned. For nil and false, no field is set. */
struct Value {
  1: optional binary data
  2: optional i64 integer
  3: optional ValueList array
  /** An error inside an array. */
  4: optional string error
}

struct CallFunctionResponse {
  1: optional Value result
}

service Underpin {
  /** Logs this connection in as a user of the cluster, and closes its streams. */
  void Login(1: string user, 2: string password) throws (1: UnderpinError error)

  /** Sets the options of this connection's later calls. */
  void Configure(1: ConnectionOptions options) throws (1: UnderpinError error)

  /** Returns what this connection has seen since Configure named a level. */
  string GetToken() throws (1: UnderpinError error)

  /** Reads one key. */
  GetResponse Get(1: GetRequest request)
      throws (1: UnderpinError error)

  /** Writes one key, optionally only if it has a given version. */
  PutResponse Put(1: PutRequest request)
      throws (1: UnderpinError error)

  /** Deletes keys of any type atomically. */
  DeleteResponse Delete(1: DeleteRequest request)
      throws (1: UnderpinError error)

  /** Adds to the decimal integer in a key. A missing key counts as 0. */
  IncrementResponse Increment(1: IncrementRequest request)
      throws (1: UnderpinError error)

  /** Reads one page of keys in the order of their bytes. Maps and queues are left out. */
  RangeResponse Range(1: RangeRequest request)
      throws (1: UnderpinError error)

  /** Reads keys, checks conditions and, if all of them hold, writes keys, in one atomic step. */
  TransactResponse Transact(1: TransactRequest request)
      throws (1: UnderpinError error)

  /**
   * Streams the changes of a key or a prefix. The first response confirms the watch.
   * This call returns the first response, and WatchNext the others.
   * It replaces an earlier Watch on this connection.
   */
  WatchResponse Watch(1: WatchRequest request)
      throws (1: UnderpinError error)

  /** Returns a list with the next response of Watch, or an empty one after wait_ms. */
  list<WatchResponse> WatchNext(1: i64 wait_ms)
      throws (1: UnderpinError error)

  /** Reads a field of a map (a Redis hash). */
  MapGetResponse MapGet(1: MapGetRequest request)
      throws (1: UnderpinError error)

  /** Writes fields of a map atomically. */
  MapPutResponse MapPut(1: MapPutRequest request)
      throws (1: UnderpinError error)

  /** Deletes fields of a map atomically. */
  DeleteResponse MapDelete(1: MapDeleteRequest request)
      throws (1: UnderpinError error)

  /** Reads one page of a map's fields, in no particular order. */
  MapScanResponse MapScan(1: MapScanRequest request)
      throws (1: UnderpinError error)

  /** Counts the fields of a map. */
  SizeResponse MapSize(1: SizeRequest request)
      throws (1: UnderpinError error)

  /** Appends items to a queue (a Redis list) and returns its new size. */
  SizeResponse QueuePush(1: QueuePushRequest request)
      throws (1: UnderpinError error)

  /** Removes the oldest item of a queue. */
  QueuePopResponse QueuePop(1: QueuePopRequest request)
      throws (1: UnderpinError error)

  /** Counts the items of a queue. */
  SizeResponse QueueSize(1: SizeRequest request)
      throws (1: UnderpinError error)

  /**
   * Acquires a lock. Waiting owners are served in order of arrival. An owner that already holds
   * the lock gets the same fence again, so the call can be repeated.
   */
  AcquireLockResponse AcquireLock(1: AcquireLockRequest request)
      throws (1: UnderpinError error)

  /** Restarts the lease of a lock. */
  RenewResponse RenewLock(1: RenewLockRequest request)
      throws (1: UnderpinError error)

  /** Releases a lock. */
  ReleaseResponse ReleaseLock(1: ReleaseLockRequest request)
      throws (1: UnderpinError error)

  /** Lists the owners that hold a lock or wait for it. */
  DescribeLockResponse DescribeLock(1: DescribeLockRequest request)
      throws (1: UnderpinError error)

  /**
   * Runs for leader. An election is the exclusive lock of the same name, and a term is its fence.
   */
  CampaignResponse Campaign(1: CampaignRequest request)
      throws (1: UnderpinError error)

  /** Restarts the leader's lease. */
  RenewResponse RenewLeadership(1: RenewLeadershipRequest request)
      throws (1: UnderpinError error)

  /** Gives up leadership. The candidate that has waited longest becomes the leader. */
  ReleaseResponse Resign(1: ResignRequest request)
      throws (1: UnderpinError error)

  /** Returns the current leader. */
  LeaderResponse GetLeader(1: LeaderRequest request)
      throws (1: UnderpinError error)

  /**
   * Streams the current leader, and then each new one. A very short term may be skipped.
   * This call returns the first response, and ObserveLeaderNext the others.
   * It replaces an earlier ObserveLeader on this connection.
   */
  LeaderResponse ObserveLeader(1: LeaderRequest request)
      throws (1: UnderpinError error)

  /** Returns a list with the next response of ObserveLeader, or an empty one after wait_ms. */
  list<LeaderResponse> ObserveLeaderNext(1: i64 wait_ms)
      throws (1: UnderpinError error)

  /** Generates unique ids. The call can be repeated: the ids of a lost response are never used. */
  NextIdsResponse NextIds(1: NextIdsRequest request)
      throws (1: UnderpinError error)

  /** Sends a message to the current subscribers of a channel, on all nodes. */
  PublishResponse Publish(1: PublishRequest request)
      throws (1: UnderpinError error)

  /**
   * Streams messages. The first response has no messages and confirms the subscription.
   * This call returns the first response, and SubscribeNext the others.
   * It replaces an earlier Subscribe on this connection.
   */
  SubscribeResponse Subscribe(1: SubscribeRequest request)
      throws (1: UnderpinError error)

  /** Returns a list with the next response of Subscribe, or an empty one after wait_ms. */
  list<SubscribeResponse> SubscribeNext(1: i64 wait_ms)
      throws (1: UnderpinError error)

  /** Deploys a library of stored functions to the cluster, or replaces it atomically. */
  DeployLibraryResponse DeployLibrary(1: DeployLibraryRequest request)
      throws (1: UnderpinError error)

  /** Lists the deployed libraries and their functions. */
  ListLibrariesResponse ListLibraries(1: ListLibrariesRequest request)
      throws (1: UnderpinError error)

  /** Removes a library. */
  DeleteLibraryResponse DeleteLibrary(1: DeleteLibraryRequest request)
      throws (1: UnderpinError error)

  /** Runs a stored function. No other call sees its intermediate state. */
  CallFunctionResponse CallFunction(1: CallFunctionRequest request)
      throws (1: UnderpinError error)
}
