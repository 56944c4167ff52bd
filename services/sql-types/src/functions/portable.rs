//! The serialized form of a resolved function, which only the same version can read.
//!
//! It has all that resolving has decided, so the other node decides nothing again.

use super::shortcut::Shortcut;
use super::{BlockMode, Cast, DEFINITIONS, Function, Site};
use crate::{Collation, Comparator, Context, Type};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::{Arc, Mutex};

/// Where the body of a function comes from.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Origin {
    Definition,
    Cast(Cast),
    UnconvertedElt,
}

#[derive(Serialize, Deserialize)]
struct Portable {
    name: String,
    origin: Origin,
    ty: Type,
    deterministic: bool,
    null_on_error: bool,
    types: Vec<Type>,
    collation: Collation,
    div_precision_increment: u8,
    block_mode: BlockMode,
    comparators: Vec<Comparator>,
}

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Function { ref ty, deterministic, null_on_error, ref site } = *self;
        let portable = Portable {
            name: site.name.into(),
            origin: site.origin,
            ty: ty.clone(),
            deterministic,
            null_on_error,
            types: site.types.clone(),
            collation: site.collation,
            div_precision_increment: site.div_precision_increment,
            block_mode: site.block_mode,
            comparators: site.comparators.clone(),
        };
        portable.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Function {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Function, D::Error> {
        let function = Portable::deserialize(deserializer)?.into_function();
        function.ok_or_else(|| D::Error::custom("the function is unknown"))
    }
}

impl Portable {
    fn into_function(self) -> Option<Function> {
        let (name, body, takes_null, joins_from) = match self.origin {
            Origin::Cast(to) => {
                let site = Function::cast(self.types.first()?, to, &Context::default()).ok()?.site;
                (site.name, site.body, site.takes_null, site.joins_from)
            }
            Origin::Definition | Origin::UnconvertedElt => {
                let (name, found) = DEFINITIONS.get_key_value(self.name.as_str())?;
                (*name, found.body, found.takes_null, found.joins_from)
            }
        };
        let Portable { origin, ty, deterministic, null_on_error, types, .. } = self;
        let Portable { collation, div_precision_increment, block_mode, comparators, .. } = self;
        let site = Arc::new(Site {
            name,
            origin,
            body,
            shortcut: Shortcut::of(name),
            takes_null,
            joins_from,
            types,
            collation,
            div_precision_increment,
            block_mode,
            comparators,
            memory: Mutex::default(),
        });
        let function = Function { ty, deterministic, null_on_error, site };
        Some(match origin {
            Origin::UnconvertedElt => function.unconverted_elt(),
            Origin::Definition | Origin::Cast(_) => function,
        })
    }
}
