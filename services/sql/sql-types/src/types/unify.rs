//! The common type and the common collation of several expressions.

use super::{Coercibility, Kind, Type};
use crate::{Charset, Collation, Error, Geometry, Result};

impl Type {
    /// The result type of CASE, IF, COALESCE or UNION. `operation` appears in error messages.
    pub fn unify(types: &[Type], operation: &str) -> Result<Type> {
        let known: Vec<&Type> = types.iter().filter(|ty| ty.kind != Kind::Null).collect();
        let Some(&first) = known.first() else { return Ok(Type::null()) };
        let all = |test: &dyn Fn(&Type) -> bool| known.iter().all(|ty| test(ty));
        let length = known.iter().map(|ty| ty.length).max().unwrap_or(0);
        let scale = known.iter().map(|ty| ty.scale).max().unwrap_or(0);
        let same_kind = all(&|ty| ty.kind == first.kind);
        let ty = if same_kind && !first.is_string() && !first.is_numeric() {
            Type { length, scale, ..Type::new(first.kind) }
        } else if all(&|ty| ty.is_numeric() || matches!(ty.kind, Kind::Year | Kind::Bit)) {
            common_number(&known, scale)
        } else if all(&Type::is_spatial) {
            Type::geometry(Geometry::Any)
        } else if all(&Type::is_temporal) {
            Type::datetime(scale)
        } else {
            common_string(&known, operation)?
        };
        Ok(ty.computed().with_nullable(types.iter().any(|ty| ty.nullable)))
    }
}

fn common_number(types: &[&Type], scale: u8) -> Type {
    let has = |kind| types.iter().any(|ty| ty.kind == kind);
    let digits = types.iter().map(|ty| ty.whole_digits()).max().unwrap_or(1);
    if has(Kind::Double) || has(Kind::Float) {
        // A short integer after a FLOAT leaves it one, so `IFNULL(f, 0)` shows what `f` shows.
        let is_short = |ty: &Type| ty.coercibility == Coercibility::Literal && ty.length <= 8;
        let wide = types.iter().any(|ty| match ty.kind {
            Kind::BigInt => !(types[0].kind == Kind::Float && is_short(ty)),
            kind => matches!(kind, Kind::Double | Kind::Int | Kind::Decimal | Kind::Bit),
        });
        return Type { scale, ..Type::new(if wide { Kind::Double } else { Kind::Float }) };
    }
    let unsigned = types.iter().all(|ty| ty.unsigned);
    // Next to a signed type, an unsigned one needs the next larger kind.
    let kind = |ty: &&Type| match (ty.kind, ty.unsigned && !unsigned) {
        (Kind::Bit, false) => Kind::BigInt,
        (Kind::Year, _) | (Kind::TinyInt, true) => Kind::SmallInt,
        (Kind::SmallInt, true) => Kind::MediumInt,
        (Kind::MediumInt, true) => Kind::Int,
        (Kind::Int, true) => Kind::BigInt,
        (Kind::BigInt | Kind::Bit, true) => Kind::Decimal,
        (kind, _) => kind,
    };
    match types.iter().map(kind).max().unwrap_or(Kind::BigInt) {
        Kind::Decimal => Type::decimal(digits + u32::from(scale), scale),
        kind => Type { kind, ..Type::integer(digits, unsigned) },
    }
}

fn common_string(types: &[&Type], operation: &str) -> Result<Type> {
    let (mut collation, coercibility) = common_collation(types, Collation::DEFAULT, operation)?;
    if types.iter().any(|ty| ty.kind == Kind::Bit) {
        collation = Collation::Binary;
    }
    let characters = types.iter().map(|ty| ty.characters()).max().unwrap_or(0);
    let mut ty = Type { coercibility, ..Type::string(characters, collation) };
    if let Some(kind) = types.iter().filter(|ty| ty.is_blob()).map(|ty| ty.kind).max() {
        ty.kind = kind.max(ty.kind);
    } else if types.iter().all(|ty| ty.kind == Kind::Char) {
        ty.kind = Kind::Char;
    }
    Ok(ty)
}

/// The collation in which an operation on strings takes place. Numbers and dates become text in
/// the collation `connection`.
pub(crate) fn common_collation(
    types: &[&Type],
    connection: Collation,
    operation: &str,
) -> Result<(Collation, Coercibility)> {
    let mut best = (connection, Coercibility::Numeric);
    for ty in types {
        let next = match ty.kind {
            Kind::Json => (Collation::Utf8mb4Bin, Coercibility::Implicit),
            Kind::Bit => (Collation::Binary, Coercibility::Literal),
            _ if ty.is_string() => (ty.collation, ty.coercibility.min(Coercibility::Literal)),
            _ => continue,
        };
        best = stronger(best, next).ok_or_else(|| {
            let show = |(collation, coercibility): (Collation, Coercibility)| {
                let source = match coercibility {
                    Coercibility::Literal => "COERCIBLE".to_owned(),
                    Coercibility::System => "SYSCONST".to_owned(),
                    other => format!("{other:?}").to_uppercase(),
                };
                format!("({},{source})", collation.name())
            };
            let (a, b) = (show(best), show(next));
            let code = [1267, 1270].get(types.len().saturating_sub(2)).copied().unwrap_or(1271);
            Error::new(
                code,
                format!("Illegal mix of collations {a} and {b} for operation '{operation}'"),
            )
        })?;
    }
    Ok((best.0, best.1.min(Coercibility::Literal)))
}

fn stronger(
    a: (Collation, Coercibility),
    b: (Collation, Coercibility),
) -> Option<(Collation, Coercibility)> {
    if a.1 != b.1 || a.0 == b.0 {
        return Some(if a.1 < b.1 { a } else { b });
    }
    let rank = |collation: Collation| match collation.charset() {
        Charset::Ascii => 0,
        Charset::Utf8mb3 => 2,
        Charset::Utf8mb4 => 3,
        Charset::Binary => 4,
        _ => 1,
    };
    if rank(a.0) != rank(b.0) {
        return Some(if rank(a.0) > rank(b.0) { a } else { b });
    }
    if a.0.charset() != b.0.charset() {
        return None;
    }
    match (a.1, a.0.is_exact(), b.0.is_exact()) {
        (Coercibility::Explicit, ..) => None,
        (_, true, false) => Some(a),
        (_, false, true) => Some(b),
        _ => Some((a.0.charset().binary_collation(), Coercibility::None)),
    }
}
