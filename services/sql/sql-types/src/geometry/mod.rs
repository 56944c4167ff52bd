//! Spatial values.
//!
//! As in MySQL, a value is a binary string: its SRID in four little-endian bytes, and then its
//! well-known binary (WKB) in little-endian order. On a globe, the longitude is stored first. A
//! spatial [`Type`] is a LONGBLOB that has a [`Spatial`], so it is stored and compared like one.

pub(crate) mod shape;
pub(crate) mod wkb;
pub(crate) mod wkt;

use crate::{Collation, Error, Kind, Result, Type};
use serde::{Deserialize, Serialize};

/// The SRID of WGS 84, which is the only geographic system here.
pub(crate) const WGS_84: u32 = 4326;
/// The plane without units, WGS 84 and Web Mercator.
const SYSTEMS: [u32; 3] = [0, WGS_84, 3857];
/// How deeply collections may be nested.
const DEPTH_MAX: usize = 64;

/// A class of spatial values. Its number is that of WKB and of the binlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants are MySQL's type names")]
pub enum Geometry {
    /// The type GEOMETRY, which takes values of all classes.
    Any,
    Point,
    LineString,
    Polygon,
    MultiPoint,
    MultiLineString,
    MultiPolygon,
    Collection,
}

/// The values that a spatial type takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Spatial {
    /// Their class.
    pub class: Geometry,
    /// The SRID attribute of a column.
    pub srid: Option<u32>,
}

/// Why bytes or a text are not accepted as a geometry.
pub(crate) enum Fault {
    Malformed,
    Other(Error),
}

/// The result of reading a geometry.
pub(crate) type Read<T> = Result<T, Fault>;

impl Geometry {
    const ALL: [(Geometry, &str); 8] = [
        (Geometry::Any, "geometry"),
        (Geometry::Point, "point"),
        (Geometry::LineString, "linestring"),
        (Geometry::Polygon, "polygon"),
        (Geometry::MultiPoint, "multipoint"),
        (Geometry::MultiLineString, "multilinestring"),
        (Geometry::MultiPolygon, "multipolygon"),
        (Geometry::Collection, "geomcollection"),
    ];

    /// Finds a class by the name of its type, in any case.
    pub fn from_name(name: &str) -> Option<Geometry> {
        let found = Geometry::ALL.iter().find(|(_, own)| own.eq_ignore_ascii_case(name));
        let is_collection = name.eq_ignore_ascii_case("geometrycollection");
        found.map(|(class, _)| *class).or(is_collection.then_some(Geometry::Collection))
    }

    /// The name of its type, in lower case.
    pub fn name(self) -> &'static str {
        Geometry::ALL[self as usize].1
    }

    /// Whether a value of the class `other` is also one of this class.
    pub(crate) fn includes(self, other: Geometry) -> bool {
        self == other
            || self == Geometry::Any
            || self == Geometry::Collection && other.member().is_some()
    }

    /// The class of its members, if it is a collection of some kind.
    pub(crate) fn member(self) -> Option<Geometry> {
        match self {
            Geometry::MultiPoint => Some(Geometry::Point),
            Geometry::MultiLineString => Some(Geometry::LineString),
            Geometry::MultiPolygon => Some(Geometry::Polygon),
            Geometry::Collection => Some(Geometry::Any),
            _ => None,
        }
    }
}

impl Spatial {
    /// Fails unless values can be converted from and to this spatial reference system.
    pub fn check_srid(srid: u64) -> Result<u32> {
        SYSTEMS.into_iter().find(|known| u64::from(*known) == srid).ok_or_else(|| {
            Error::unsupported(format!("the spatial reference system {srid}; use 0, 3857 or 4326"))
        })
    }

    /// Fails unless a column of this type can hold the value, whatever the `sql_mode` is.
    pub(crate) fn check(self, value: &[u8], column: &str) -> Result<()> {
        let no_geometry = || {
            Error::new(1416, "Cannot get geometry object from data you send to the GEOMETRY field")
        };
        let (srid, body) = split(value).map_err(|fault| fault.or(no_geometry))?;
        let class = wkb::check(body).map_err(|fault| fault.or(no_geometry))?;
        match self.srid {
            _ if !self.class.includes(class) => Err(no_geometry()),
            Some(own) if own != srid => {
                let message = format!(
                    "The SRID of the geometry does not match the SRID of the column '{column}'. The \
                     SRID of the geometry is {srid}, but the SRID of the column is {own}. Consider \
                     changing the SRID of the geometry or the SRID property of the column."
                );
                Err(Error::new(3643, message))
            }
            _ => Ok(()),
        }
    }
}

impl Type {
    /// A spatial type that takes any SRID.
    pub fn geometry(class: Geometry) -> Type {
        let spatial = Some(Spatial { class, srid: None });
        Type { spatial, collation: Collation::Binary, ..Type::new(Kind::LongText) }
    }

    /// GEOMETRY or one of its subtypes.
    pub fn is_spatial(&self) -> bool {
        self.spatial.is_some()
    }
}

impl Fault {
    /// The error to report. The one for malformed input depends on where that was met.
    pub fn or(self, malformed: impl FnOnce() -> Error) -> Error {
        match self {
            Fault::Malformed => malformed(),
            Fault::Other(error) => error,
        }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault::Other(error)
    }
}

/// The SRID and the WKB of a value.
pub(crate) fn split(value: &[u8]) -> Read<(u32, &[u8])> {
    let (srid, body) = value.split_first_chunk().ok_or(Fault::Malformed)?;
    Ok((u32::from_le_bytes(*srid), body))
}

pub(crate) fn require(is_well_formed: bool) -> Read<()> {
    if is_well_formed { Ok(()) } else { Err(Fault::Malformed) }
}

/// MySQL puts a geometry into a JSON document as GeoJSON.
pub(crate) fn no_geojson() -> Error {
    Error::unsupported("a geometry as GeoJSON; use ST_AsText")
}

fn check_depth(depth: usize) -> Result<()> {
    if depth <= DEPTH_MAX {
        return Ok(());
    }
    Err(Error::unsupported(format!("geometry collections of more than {DEPTH_MAX} levels")))
}
