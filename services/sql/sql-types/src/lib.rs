//! MySQL's values, types, collations and functions, without I/O.
//!
//! A [`Value`] describes itself, except for its collation. A [`Type`] belongs to a column or an
//! expression and is known before any row is read. Operators, functions, comparisons and
//! aggregates are resolved once from the types of their arguments and then called for each row:
//!
//! ```
//! use underpin_sql_types::{Context, Function, Type, Value};
//!
//! let cx = Context::default();
//! let divide = Function::resolve("/", &[Type::bigint().into(), Type::bigint().into()], &cx)?;
//! let third = divide.call(&[Value::Int(1), Value::Int(3)], &cx)?;
//! assert_eq!(third.to_text(&cx), "0.3333");
//! # Ok::<(), underpin_sql_types::Error>(())
//! ```
//!
//! Text is UTF-8 in memory and on disk, whatever the character set of its column. The character set
//! only limits which characters are allowed, and decides what `LENGTH` and `HEX` see.
//!
//! Whatever takes time or memory in proportion to a value reports that through [`work`], so that its
//! statement can be interrupted.
//!
//! The encodings in [`key`] and [`row`], the weights of the collations and the serialized form of
//! [`Type`] are stored, so they can be extended but never changed.

mod aggregate;
mod alter;
mod coerce;
mod collation;
mod compare;
mod context;
mod convert;
mod decimal;
mod error;
mod functions;
mod geometry;
mod json;
pub mod key;
mod mode;
mod number;
pub mod portable;
pub mod row;
mod store;
mod time;
mod types;
mod value;
pub mod work;

pub use aggregate::{Accumulator, Aggregate, Merging, Partial};
pub use alter::alter;
pub use collation::{Charset, Collation, recode, recode_literal};
pub use compare::Comparator;
pub use context::{Context, Server};
pub use convert::convert;
pub use decimal::Decimal;
pub use error::{Error, Level, Result, Signaled, Warning};
pub use functions::{Argument, BlockMode, Cast, Function};
pub use geometry::{Geometry, Spatial};
pub use json::{Json, JsonPath};
pub use mode::SqlMode;
pub use store::{copies_date, store};
pub use time::parse::without_offset;
pub use time::{DateReading, DateTime, Time, TimeZone};
pub use types::{Coercibility, Declaration, FLOATING, Kind, Type, Wire};
pub use value::Value;
