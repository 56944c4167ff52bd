//! A schema registry for Avro, Protobuf and JSON Schema, on the HTTP API of Confluent's.
//!
//! A *subject* is a list of versions, and each version names a schema by its *id*. Clients cache
//! ids for ever, so an id never changes its meaning. Every change is one serializable transaction
//! on the system bucket `_schemas`, so any node takes any request and there is no leader to forward
//! to.
//!
//! | module | its job |
//! | --- | --- |
//! | `api` | routes, permissions and the JSON of requests and answers |
//! | `registry` | subjects, versions, ids, compatibility levels and modes, and their rows |
//! | `formats` | parses and compares schemas, and converts records to and from JSON |
//! | `converter` | converts records by a schema's file, also Thrift's |
//! | `decoder` | decodes records in Confluent's framing for other services |
//! | `fields` | the top-level fields of records, which SQL shows as columns |
//! | `diff` | the lines in which two versions differ |
//! | `cli` | `underpin schema` |

mod api;
mod cli;
mod converter;
mod decoder;
mod diff;
mod error;
mod fields;
mod formats;
mod registry;

pub use converter::{Converter, Encoding};
pub use decoder::{DecodeError, Decoded, Decoder};
pub use fields::{Field, FieldKind};
pub use formats::Import;
pub use registry::VALUE_SCHEMA_LASTS;

use kit::{Service, Started, Tab};

/// The service's declaration.
pub const SERVICE: Service = Service {
    name: "schemas",
    actions: api::ACTIONS,
    tab: Some(Tab {
        id: "schemas",
        title: "Schemas",
        files: &[("schemas.js", include_str!("../page/schemas.js"))],
    }),
    openapi: include_str!("api/openapi.json"),
    commands: &[cli::SCHEMA],
    restore: registry::RESTORE,
    extract: Some(&registry::EXTRACT),
    start: |context| {
        context.probe_bucket(registry::BUCKET);
        Ok(Started { http: api::routes(context), ..Started::default() })
    },
    ..Service::EMPTY
};
