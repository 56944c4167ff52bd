//! The messages about users: their ACLs, SCRAM credentials and quotas.

use super::codec::message;
use super::{Code, Named};
use bytes::Bytes;

message! {
    /// It is also the request of DescribeAcls.
    AclFilter {
        kind: i8,
        name: Option<String>,
        pattern_type: i8,
        principal: Option<String>,
        host: Option<String>,
        operation: i8,
        permission: i8,
    }
    DescribeAclsResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        resources: Vec<ResourceAcls>,
    }
    ResourceAcls { kind: i8, name: String, pattern_type: i8, entries: Vec<AclEntry> }
    AclEntry { principal: String, host: String, operation: i8, permission: i8 }

    CreateAclsRequest { acls: Vec<NewAcl> }
    NewAcl {
        kind: i8,
        name: String,
        pattern_type: i8,
        principal: String,
        host: String,
        operation: i8,
        permission: i8,
    }
    CreateAclsResponse { throttle_ms: i32, results: Vec<CreatedAcl> }
    CreatedAcl { error: Code, message: Option<String> }

    DeleteAclsRequest { filters: Vec<AclFilter> }
    DeleteAclsResponse { throttle_ms: i32, results: Vec<DeletedAcls> }
    DeletedAcls { error: Code, message: Option<String>, acls: Vec<DeletedAcl> }
    DeletedAcl {
        error: Code,
        message: Option<String>,
        kind: i8,
        name: String,
        pattern_type: i8,
        principal: String,
        host: String,
        operation: i8,
        permission: i8,
    }

    DescribeUserScramCredentialsRequest { users: Option<Vec<Named>> }
    DescribeUserScramCredentialsResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        users: Vec<UserCredentials>,
    }
    UserCredentials {
        user: String,
        error: Code,
        message: Option<String>,
        credentials: Vec<CredentialInfo>,
    }
    CredentialInfo { mechanism: i8, iterations: i32 }

    AlterUserScramCredentialsRequest { deletions: Vec<ScramDeletion>, upsertions: Vec<ScramUpsertion> }
    ScramDeletion { user: String, mechanism: i8 }
    ScramUpsertion { user: String, mechanism: i8, iterations: i32, salt: Bytes, salted: Bytes }
    AlterUserScramCredentialsResponse { throttle_ms: i32, users: Vec<AlteredUser> }
    AlteredUser { user: String, error: Code, message: Option<String> }

    DescribeClientQuotasRequest { components: Vec<QuotaFilter>, strict: bool }
    QuotaFilter { kind: String, match_type: i8, name: Option<String> }
    DescribeClientQuotasResponse {
        throttle_ms: i32,
        error: Code,
        message: Option<String>,
        entries: Option<Vec<Quotas>>,
    }
    Quotas { entity: Vec<QuotaEntity>, values: Vec<QuotaValue> }
    QuotaEntity { kind: String, name: Option<String> }
    QuotaValue { key: String, value: f64 }

    AlterClientQuotasRequest { entries: Vec<QuotaChanges>, validate_only: bool }
    QuotaChanges { entity: Vec<QuotaEntity>, changes: Vec<QuotaChange> }
    QuotaChange { key: String, value: f64, remove: bool }
    AlterClientQuotasResponse { throttle_ms: i32, entries: Vec<AlteredQuotas> }
    AlteredQuotas { error: Code, message: Option<String>, entity: Vec<QuotaEntity> }
}
