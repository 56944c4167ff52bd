//! Column types as DDL declares them and as SHOW CREATE TABLE prints them.

use super::{FLOATING, Kind, Type};
use crate::decimal::{PRECISION_MAX, SCALE_MAX};
use crate::value::quote;
use crate::{Collation, Error, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A column's type as it was written.
#[derive(Clone, Debug, Default)]
pub struct Declaration {
    /// The name of the type. BOOL is `TinyInt` with length 1.
    pub kind: Kind,
    /// The first number in parentheses.
    pub length: Option<u64>,
    /// The second number in parentheses.
    pub scale: Option<u64>,
    /// UNSIGNED.
    pub unsigned: bool,
    /// ZEROFILL.
    pub zerofill: bool,
    /// The collation of a string. Other types ignore it.
    pub collation: Collation,
    /// The labels of an ENUM or SET.
    pub labels: Vec<String>,
}

impl Type {
    /// Checks a declaration and fills in MySQL's defaults.
    pub fn declare(column: &str, declaration: Declaration) -> Result<Type> {
        let Declaration { kind, length, scale, unsigned, zerofill, collation, labels } =
            declaration;
        let mut ty = Type::new(kind);
        if ty.is_numeric() {
            (ty.unsigned, ty.zerofill) = (unsigned || zerofill, zerofill);
        } else if ty.is_string() {
            ty.collation = collation;
        }
        match (kind, length) {
            (Kind::Enum | Kind::Set, _) => ty.set_labels(column, labels)?,
            (_, None) if ty.is_integer() && ty.unsigned => ty.length = ty.range().1.ilog10() + 1,
            (_, None) => {}
            (Kind::Decimal, Some(0)) if scale.unwrap_or(0) == 0 => {}
            (Kind::Float, Some(bits)) if scale.is_none() => match bits {
                ..=24 => {}
                25..=53 => (ty.kind, ty.length) = (Kind::Double, Type::double().length),
                _ => {
                    let message = format!("Incorrect column specifier for column '{column}'");
                    return Err(Error::new(1063, message));
                }
            },
            (Kind::Decimal | Kind::Float | Kind::Double, Some(length)) => {
                ty.set_digits(column, length, scale.unwrap_or(0))?;
            }
            (Kind::Time | Kind::DateTime | Kind::Timestamp, Some(digits)) => {
                ty.scale = check_precision(column, digits, 6)? as u8;
            }
            (Kind::Year, Some(4)) => {}
            (Kind::Year, _) => {
                return Err(Error::new(1818, "Supports only YEAR or YEAR(4) column."));
            }
            (Kind::Bit, Some(0)) => {
                return Err(Error::new(3013, format!("Invalid size for column '{column}'.")));
            }
            (Kind::Bit, Some(bits)) => ty.length = check_width(column, bits, 64)?,
            (Kind::Char | Kind::VarChar, Some(length)) => {
                let most =
                    if kind == Kind::Char { 0xFF } else { 0xFFFF / ty.charset().max_bytes() };
                if length > most.into() {
                    let message = format!(
                        "Column length too big for column '{column}' (max = {most}); \
                         use BLOB or TEXT instead"
                    );
                    return Err(Error::new(1074, message));
                }
                ty.length = length as u32;
            }
            (Kind::Text, Some(length @ 1..)) => {
                let length = u64::from(check_width(column, length, u32::MAX)?);
                let bytes = length * u64::from(ty.charset().max_bytes());
                let kinds = [Kind::TinyText, Kind::Text, Kind::MediumText];
                let kind = kinds.into_iter().find(|&kind| Type::new(kind).max_bytes() >= bytes);
                ty = Type { collation, ..Type::new(kind.unwrap_or(Kind::LongText)) };
            }
            (_, Some(width)) if ty.is_integer() => {
                // MySQL keeps a display width only where it has an effect.
                let width = check_width(column, width, 255)?;
                let usual = if ty.unsigned { ty.range().1.ilog10() + 1 } else { ty.length };
                let matters = zerofill || kind == Kind::TinyInt && width == 1;
                ty.length = if matters && width > 0 { width } else { usual };
            }
            _ => {}
        }
        Ok(ty)
    }

    /// The name without parameters: `DATA_TYPE` of `information_schema.COLUMNS`.
    pub fn name(&self) -> &'static str {
        if let Some(spatial) = self.spatial {
            return spatial.class.name();
        }
        let string = |text, binary| if self.is_text() { text } else { binary };
        match self.kind {
            Kind::Null => "binary",
            Kind::TinyInt => "tinyint",
            Kind::SmallInt => "smallint",
            Kind::MediumInt => "mediumint",
            Kind::Int => "int",
            Kind::BigInt => "bigint",
            Kind::Decimal => "decimal",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Bit => "bit",
            Kind::Year => "year",
            Kind::Date => "date",
            Kind::Time => "time",
            Kind::DateTime => "datetime",
            Kind::Timestamp => "timestamp",
            Kind::Char => string("char", "binary"),
            Kind::VarChar => string("varchar", "varbinary"),
            Kind::TinyText => string("tinytext", "tinyblob"),
            Kind::Text => string("text", "blob"),
            Kind::MediumText => string("mediumtext", "mediumblob"),
            Kind::LongText => string("longtext", "longblob"),
            Kind::Enum => "enum",
            Kind::Set => "set",
            Kind::Json => "json",
        }
    }

    /// The normal form of SHOW CREATE TABLE, without the character set.
    pub fn sql(&self) -> String {
        let Type { length, scale, .. } = *self;
        let parameters = match self.kind {
            Kind::Null | Kind::Bit | Kind::Char | Kind::VarChar => format!("({length})"),
            Kind::TinyInt if length == 1 && !self.unsigned => format!("({length})"),
            _ if self.is_integer() && self.zerofill => format!("({length})"),
            Kind::Decimal | Kind::Float | Kind::Double if scale < FLOATING => {
                format!("({length},{scale})")
            }
            _ if self.is_temporal() && scale > 0 => format!("({scale})"),
            Kind::Enum | Kind::Set => {
                let labels: Vec<String> = self.labels().iter().map(|label| quote(label)).collect();
                format!("({})", labels.join(","))
            }
            _ => String::new(),
        };
        let sign = match (self.is_numeric() && self.unsigned, self.zerofill) {
            (false, _) => "",
            (true, false) => " unsigned",
            (true, true) => " unsigned zerofill",
        };
        format!("{}{parameters}{sign}", self.name())
    }

    fn set_digits(&mut self, column: &str, length: u64, scale: u64) -> Result<()> {
        if scale > SCALE_MAX.into() {
            let message =
                format!("Too big scale {scale} specified for column '{column}'. Maximum is 30.");
            return Err(Error::new(1425, message));
        }
        self.length = match self.kind {
            Kind::Decimal => check_precision(column, length, PRECISION_MAX)?,
            _ => check_width(column, length, 255)?,
        };
        if length < scale {
            let rule = "For float(M,D), double(M,D) or decimal(M,D), M must be >= D";
            return Err(Error::new(1427, format!("{rule} (column '{column}').")));
        }
        self.scale = scale as u8;
        Ok(())
    }

    fn set_labels(&mut self, column: &str, mut labels: Vec<String>) -> Result<()> {
        let is_set = self.kind == Kind::Set;
        if labels.len() > if is_set { 64 } else { 0xFFFF } {
            return Err(Error::new(1097, format!("Too many strings for column {column} and SET")));
        }
        let mut seen = BTreeSet::new();
        for label in &mut labels {
            label.truncate(label.trim_end_matches(' ').len());
            if is_set && label.contains(',') {
                let message = format!("Illegal set '{label}' value found during parsing");
                return Err(Error::new(1367, message));
            }
            if !seen.insert(self.collation.weight_string(label.as_bytes())) {
                let name = self.name().to_uppercase();
                let message = format!("Column '{column}' has duplicated value '{label}' in {name}");
                return Err(Error::new(1291, message));
            }
        }
        let lengths = labels.iter().map(|label| label.chars().count() as u32);
        self.length = match is_set {
            true => lengths.map(|length| length + 1).sum::<u32>().saturating_sub(1),
            false => lengths.max().unwrap_or(0),
        };
        self.labels = Some(Arc::new(labels));
        Ok(())
    }
}

pub(crate) fn check_precision(name: &str, precision: u64, most: u32) -> Result<u32> {
    if precision > most.into() {
        let message =
            format!("Too-big precision {precision} specified for '{name}'. Maximum is {most}.");
        return Err(Error::new(1426, message));
    }
    Ok(precision as u32)
}

fn check_width(column: &str, width: u64, most: u32) -> Result<u32> {
    if width > most.into() {
        let message = format!("Display width out of range for column '{column}' (max = {most})");
        return Err(Error::new(1439, message));
    }
    Ok(width as u32)
}
