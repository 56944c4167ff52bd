//! A column as CREATE TABLE and ALTER TABLE describe it, and the parser of its type.

use super::cursor::Cursor;
use sql_query::schema::AutoIncrement;
use sql_query::syntax::Token;
use sql_types::{Charset, Collation, Declaration, Error, Geometry, Kind, Result, SqlMode, Value};

/// A column as it was written.
#[derive(Default)]
pub struct ColumnSpec {
    pub name: String,
    pub ty: TypeSpec,
    /// `None` if neither NULL nor NOT NULL was written.
    pub nullable: Option<bool>,
    pub default: Option<DefaultSpec>,
    /// The digits of ON UPDATE CURRENT_TIMESTAMP.
    pub on_update_now: Option<u64>,
    pub auto_increment: Option<AutoIncrement>,
    /// The expression of a generated column.
    pub generated: Option<Vec<u8>>,
    /// Whether it follows an attribute, which MySQL does not allow.
    pub is_generated_late: bool,
    pub stored: bool,
    pub invisible: bool,
    pub comment: String,
    pub srid: Option<u64>,
}

/// A type as it was written.
#[derive(Clone, Default)]
pub struct TypeSpec {
    pub kind: Kind,
    pub length: Option<u64>,
    pub scale: Option<u64>,
    pub unsigned: bool,
    pub zerofill: bool,
    pub labels: Vec<String>,
    pub text: CollationSpec,
    /// The attribute BINARY, which asks for the character set's `_bin` collation.
    pub binary: bool,
    /// The class of a spatial type, which has no other parameters.
    pub geometry: Option<Geometry>,
}

/// The options CHARACTER SET and COLLATE.
#[derive(Clone, Copy, Default)]
pub struct CollationSpec {
    pub charset: Option<Charset>,
    pub collation: Option<Collation>,
}

pub enum DefaultSpec {
    /// With the character set of its introducer.
    Literal(Value, Option<sql_types::Charset>),
    /// CURRENT_TIMESTAMP with its digits.
    Now(u64),
    Expression(Vec<u8>),
}

/// The error for a statement that names two character sets or collations for one thing.
pub fn conflicting_charsets(first: &str, second: &str) -> Error {
    let message =
        format!("Conflicting declarations: 'CHARACTER SET {first}' and 'CHARACTER SET {second}'");
    Error::new(1302, message)
}

impl CollationSpec {
    /// Reads one of the two options, if it comes next.
    pub fn take(&mut self, cursor: &mut Cursor) -> Result<bool> {
        if cursor.take_any(&["CHARACTER SET", "CHAR SET", "CHARSET"]).is_some() {
            let charset = Charset::from_name(&cursor.skip_equals().word_or_string()?)?;
            if let Some(earlier) = self.charset.replace(charset).filter(|it| *it != charset) {
                return Err(conflicting_charsets(earlier.name(), charset.name()));
            }
        } else if cursor.take("COLLATE") {
            self.collation = Some(Collation::from_name(&cursor.skip_equals().word_or_string()?)?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// The collation that the options choose, if any were written.
    pub fn resolve(self) -> Result<Option<Collation>> {
        match (self.charset, self.collation) {
            (Some(charset), Some(collation)) if collation.charset() != charset => {
                let (collation, charset) = (collation.name(), charset.name());
                let message =
                    format!("COLLATION '{collation}' is not valid for CHARACTER SET '{charset}'");
                Err(Error::new(1253, message))
            }
            (charset, collation) => Ok(collation.or(charset.map(Charset::default_collation))),
        }
    }
}

impl TypeSpec {
    /// The declaration of this type in a table whose default collation is `inherited`.
    pub fn declaration(&self, inherited: Collation) -> Result<Declaration> {
        let mut collation = self.text.resolve()?.unwrap_or(inherited);
        // In MySQL, BINARY yields to COLLATE only if the character set is named too.
        if self.binary && (self.text.collation.is_none() || self.text.charset.is_none()) {
            collation = collation.charset().binary_collation();
        }
        let TypeSpec { kind, length, scale, unsigned, zerofill, .. } = *self;
        let labels = self.labels.clone();
        Ok(Declaration { kind, length, scale, unsigned, zerofill, collation, labels })
    }
}

/// The names of types, longer ones before their beginnings, with the character set that a name
/// implies.
const TYPES: &[(&[&str], Kind, Option<Charset>)] = &[
    (&["TINYINT", "INT1"], Kind::TinyInt, None),
    (&["SMALLINT", "INT2"], Kind::SmallInt, None),
    (&["MEDIUMINT", "MIDDLEINT", "INT3"], Kind::MediumInt, None),
    (&["INT", "INTEGER", "INT4"], Kind::Int, None),
    (&["BIGINT", "INT8"], Kind::BigInt, None),
    (&["DECIMAL", "DEC", "NUMERIC", "FIXED"], Kind::Decimal, None),
    (&["FLOAT", "FLOAT4"], Kind::Float, None),
    (&["DOUBLE PRECISION", "DOUBLE", "FLOAT8", "REAL"], Kind::Double, None),
    (&["BIT"], Kind::Bit, None),
    (&["YEAR"], Kind::Year, None),
    (&["DATE"], Kind::Date, None),
    (&["TIME"], Kind::Time, None),
    (&["DATETIME"], Kind::DateTime, None),
    (&["TIMESTAMP"], Kind::Timestamp, None),
    (&["VARCHAR", "CHAR VARYING", "CHARACTER VARYING"], Kind::VarChar, None),
    (&["CHAR", "CHARACTER"], Kind::Char, None),
    (&["NVARCHAR", "NATIONAL VARCHAR", "NCHAR VARYING"], Kind::VarChar, Some(Charset::Utf8mb3)),
    (&["NCHAR", "NATIONAL CHAR", "NATIONAL CHARACTER"], Kind::Char, Some(Charset::Utf8mb3)),
    (&["BINARY"], Kind::Char, Some(Charset::Binary)),
    (&["VARBINARY"], Kind::VarChar, Some(Charset::Binary)),
    (&["TINYBLOB"], Kind::TinyText, Some(Charset::Binary)),
    (&["BLOB"], Kind::Text, Some(Charset::Binary)),
    (&["MEDIUMBLOB", "LONG VARBINARY"], Kind::MediumText, Some(Charset::Binary)),
    (&["LONGBLOB"], Kind::LongText, Some(Charset::Binary)),
    (&["TINYTEXT"], Kind::TinyText, None),
    (&["TEXT"], Kind::Text, None),
    (&["MEDIUMTEXT", "LONG VARCHAR", "LONG"], Kind::MediumText, None),
    (&["LONGTEXT"], Kind::LongText, None),
    (&["ENUM"], Kind::Enum, None),
    (&["SET"], Kind::Set, None),
    (&["JSON"], Kind::Json, None),
];

const SPATIAL_TYPES: &[&str] = &[
    "GEOMETRY",
    "POINT",
    "LINESTRING",
    "POLYGON",
    "MULTIPOINT",
    "MULTILINESTRING",
    "MULTIPOLYGON",
    "GEOMETRYCOLLECTION",
    "GEOMCOLLECTION",
];

/// Reads the type of a column.
pub(crate) fn data_type(cursor: &mut Cursor, mode: SqlMode) -> Result<TypeSpec> {
    if let Some(name) = cursor.take_any(SPATIAL_TYPES) {
        return Ok(TypeSpec { geometry: Geometry::from_name(name), ..TypeSpec::default() });
    }
    if cursor.take_any(&["BOOL", "BOOLEAN"]).is_some() {
        return Ok(TypeSpec { kind: Kind::TinyInt, length: Some(1), ..TypeSpec::default() });
    }
    let real_is_float = cursor.sees("REAL") && mode.has(SqlMode::REAL_AS_FLOAT);
    let found = TYPES.iter().find(|(names, ..)| cursor.take_any(names).is_some());
    let &(_, kind, charset) = found.ok_or_else(|| cursor.error())?;
    let mut ty =
        TypeSpec { kind: if real_is_float { Kind::Float } else { kind }, ..TypeSpec::default() };
    ty.text.charset = charset;
    if matches!(kind, Kind::Enum | Kind::Set) {
        ty.labels = cursor.group(Cursor::string)?;
    } else if !matches!(kind, Kind::Date | Kind::Json) && cursor.take_token(&Token::LParen) {
        ty.length = Some(cursor.number()?);
        let has_scale = matches!(kind, Kind::Decimal | Kind::Float | Kind::Double);
        if has_scale && cursor.take_token(&Token::Comma) {
            ty.scale = Some(cursor.number()?);
        }
        cursor.expect_token(&Token::RParen)?;
    } else if kind == Kind::VarChar {
        return Err(cursor.error());
    }
    while let Some(word) = cursor.take_any(&["UNSIGNED", "SIGNED", "ZEROFILL", "ASCII"]) {
        ty.unsigned |= matches!(word, "UNSIGNED" | "ZEROFILL");
        ty.zerofill |= word == "ZEROFILL";
        if word == "ASCII" {
            ty.text.charset = Some(Charset::Latin1);
        }
    }
    Ok(ty)
}
