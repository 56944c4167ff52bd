//! The serialized form of a resolved function, which only the same version can read.
//!
//! It has all that resolving has decided, so the other node decides nothing again.

use super::shortcut::Shortcut;
use super::{Body, Cast, DEFINITIONS, Function, Site};
use crate::Context;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::Arc;

/// Where the body of a function comes from.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Origin {
    Definition,
    Cast(Cast),
    UnconvertedElt,
}

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Function { ty, deterministic, null_on_error, site } = self;
        (site.name, &**site, ty, deterministic, null_on_error).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Function {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Function, D::Error> {
        let (name, site, ty, deterministic, null_on_error) =
            <(String, Site, _, _, _)>::deserialize(deserializer)?;
        let site =
            with_code(site, &name).ok_or_else(|| D::Error::custom("the function is unknown"))?;
        let function = Function { ty, deterministic, null_on_error, site: Arc::new(site) };
        Ok(match function.site.origin {
            Origin::UnconvertedElt => function.unconverted_elt(),
            Origin::Definition | Origin::Cast(_) => function,
        })
    }
}

/// Stands in for the body of a site that has just been read.
pub(super) fn no_body() -> Body {
    |_| unreachable!("a site gets its code before it is used")
}

/// Adds the parts of a site that cannot be serialized.
fn with_code(site: Site, name: &str) -> Option<Site> {
    let (name, body) = match site.origin {
        Origin::Cast(to) => {
            let cast = Function::cast(site.types.first()?, to, &Context::default()).ok()?.site;
            (cast.name, cast.body)
        }
        Origin::Definition | Origin::UnconvertedElt => {
            DEFINITIONS.get_key_value(name).map(|(name, found)| (*name, found.body))?
        }
    };
    Some(Site { name, body, shortcut: Shortcut::of(name), ..site })
}
