//! The fields of an Avro record. A logical type counts as the type that it annotates.

use super::codec::{BUDGET, decoded_default};
use super::{Schema, Shape, Type};
use crate::{Field, FieldKind};

impl Schema {
    pub fn fields(&self) -> Vec<Field> {
        let fields = self.fields_of(&self.root).unwrap_or_default();
        let mut budget = BUDGET;
        let describe = |field: &super::Field| Field {
            name: field.name.clone(),
            kind: self.kind_of(&field.kind),
            is_nullable: match &field.kind {
                Type::Union(branches) => branches.contains(&Type::Null),
                other => *other == Type::Null,
            },
            default: decoded_default(self, field, &mut budget).ok().flatten(),
        };
        fields.iter().map(describe).collect()
    }

    fn kind_of(&self, kind: &Type) -> FieldKind {
        match kind {
            Type::Boolean => FieldKind::Boolean,
            Type::Int | Type::Long => FieldKind::Integer,
            Type::Float | Type::Double => FieldKind::Float,
            Type::String => FieldKind::Text,
            Type::Bytes => FieldKind::Latin1Bytes,
            Type::Named(index) => match self.named[*index].shape {
                Shape::Enum { .. } => FieldKind::Text,
                Shape::Fixed(_) => FieldKind::Latin1Bytes,
                Shape::Record(_) => FieldKind::Other,
            },
            Type::Union(branches) => match &branches[..] {
                [Type::Null, other] | [other, Type::Null] => self.kind_of(other),
                _ => FieldKind::Other,
            },
            Type::Null | Type::Array(_) | Type::Map(_) => FieldKind::Other,
        }
    }
}
