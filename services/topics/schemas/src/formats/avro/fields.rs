//! The fields of an Avro record. Except for a decimal, a logical type counts as the type that it
//! annotates.

use super::codec::{BUDGET, decoded_default};
use super::{Logical, Schema, Shape, Type};
use crate::{Field, FieldKind};

impl Schema {
    pub fn fields(&self) -> Vec<Field> {
        let fields = self.fields_of(&self.root).unwrap_or_default();
        let mut budget = BUDGET;
        let describe = |field: &super::Field| Field {
            name: field.name.clone(),
            kind: self.kind_of(&field.kind, &field.logical),
            is_required: true,
            is_nullable: match &field.kind {
                Type::Union(branches) => branches.contains(&Type::Null),
                other => *other == Type::Null,
            },
            default: decoded_default(self, field, &mut budget).ok().flatten(),
        };
        fields.iter().map(describe).collect()
    }

    pub(super) fn kind_of(&self, kind: &Type, logical: &Logical) -> FieldKind {
        let bytes = |logical: &Logical| match logical {
            Logical::Decimal(..) => FieldKind::Decimal,
            _ => FieldKind::Latin1Bytes,
        };
        match kind {
            Type::Boolean => FieldKind::Boolean,
            Type::Int | Type::Long => FieldKind::Integer,
            Type::Float | Type::Double => FieldKind::Float,
            Type::String => FieldKind::Text,
            Type::Bytes => bytes(logical),
            Type::Named(index) => match self.named[*index].shape {
                Shape::Enum { .. } => FieldKind::Text,
                Shape::Fixed(_) => bytes(&self.named[*index].logical),
                Shape::Record(_) => FieldKind::Other,
            },
            Type::Union(branches) => match &branches[..] {
                [Type::Null, other] => self.kind_of(other, logical.part(1)),
                [other, Type::Null] => self.kind_of(other, logical.part(0)),
                _ => FieldKind::Other,
            },
            Type::Null | Type::Array(_) | Type::Map(_) => FieldKind::Other,
        }
    }
}
