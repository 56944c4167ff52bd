//! Constructors and accessors of spatial values, and their conversions from and to WKT and WKB.

use super::call::{Binding, Call, nullable_double};
use super::{Argument, Definition, MANY, arithmetic, define, math};
use crate::geometry::wkb::{self, HEADER_BYTES, Origin, Part, Point};
use crate::geometry::{Fault, Read, WGS_84, no_geojson, require, split, wkt};
use crate::{Collation, Error, Geometry, Kind, Result, Spatial, Type, Value};

/// The degree of WGS 84 in radians. MySQL's accessors convert to radians and back.
const DEGREE: f64 = 0.017453292519943278;

pub(super) const FUNCTIONS: &[Definition] = &[
    define("point", (2, 2), constructed, |c| run(c, point)),
    define(
        "linestring,polygon,multipoint,multilinestring,multipolygon",
        (1, MANY),
        constructed,
        |c| run(c, construct),
    ),
    define("geomcollection,geometrycollection", (0, MANY), constructed, |c| run(c, construct)),
    define(
        "st_geomfromtext,st_geometryfromtext,st_pointfromtext,st_linefromtext,\
         st_linestringfromtext,st_polyfromtext,st_polygonfromtext,st_mpointfromtext,\
         st_multipointfromtext,st_mlinefromtext,st_multilinestringfromtext,st_mpolyfromtext,\
         st_multipolygonfromtext,st_geomcollfromtext,st_geomcollfromtxt,\
         st_geometrycollectionfromtext",
        (1, 3),
        any_geometry,
        |c| run(c, |c| import(c, &wkt::parse(&c.encoded(0), c.meter)?)),
    ),
    define(
        "st_geomfromwkb,st_geometryfromwkb,st_pointfromwkb,st_linefromwkb,st_linestringfromwkb,\
         st_polyfromwkb,st_polygonfromwkb,st_mpointfromwkb,st_multipointfromwkb,st_mlinefromwkb,\
         st_multilinestringfromwkb,st_mpolyfromwkb,st_multipolygonfromwkb,st_geomcollfromwkb,\
         st_geometrycollectionfromwkb",
        (1, 3),
        any_geometry,
        |c| run(c, |c| import(c, &c.encoded(0))),
    ),
    define(
        "st_astext,st_aswkt",
        (1, 2),
        |b| b.text(1 << 26).map(|ty| ty.with_nullable(true)),
        |c| run(c, as_text),
    ),
    define(
        "st_asbinary,st_aswkb",
        (1, 2),
        |_| Ok(Type { collation: Collation::Binary, ..Type::new(Kind::LongText) }),
        |c| run(c, as_binary),
    ),
    define(
        "st_geometrytype",
        (1, 1),
        |b| b.text(15).map(|ty| ty.with_nullable(true)),
        |c| run(c, |c| Ok(wkb::check(split(&c.encoded(0))?.1)?.name().to_uppercase().into())),
    ),
    define(
        "st_srid",
        (1, 2),
        |b| match b.arguments.len() {
            1 => Ok(Type::integer(10, false).not_null()),
            _ => any_geometry(b),
        },
        |c| run(c, srid),
    ),
    define(
        "st_x,st_y,st_latitude,st_longitude",
        (1, 2),
        |b| match b.arguments.len() {
            1 => nullable_double(b),
            _ => Err(Error::unsupported(format!("{} with a new coordinate", b.site.name))),
        },
        |c| run(c, coordinate),
    ),
];

/// Refuses a call that would take a geometry's bytes for a number, or put them into JSON.
pub(super) fn check_arguments(name: &str, arguments: &[Argument]) -> Result<()> {
    if !arguments.iter().any(|argument| argument.ty.is_spatial()) {
        return Ok(());
    }
    let numeric = arithmetic::FUNCTIONS.iter().chain(math::FUNCTIONS).map(|it| it.names);
    let names = numeric.chain(["<,<=,>,>=,between,greatest,least,point"]);
    if names.flat_map(|names| names.split(',')).any(|it| it == name) {
        return Err(Error::wrong_arguments(name));
    } else if name.contains("json") {
        return Err(no_geojson());
    }
    Ok(())
}

pub(super) fn run(c: &Call, body: fn(&Call) -> Read<Value>) -> Result<Value> {
    let name = c.site.name;
    let invalid = || Error::new(3037, format!("Invalid GIS data provided to function {name}."));
    body(c).map_err(|fault| fault.or(invalid))
}

fn any_geometry(_: &mut Binding) -> Result<Type> {
    Ok(Type::geometry(Geometry::Any))
}

fn constructed(b: &mut Binding) -> Result<Type> {
    let class = Geometry::from_name(b.site.name).unwrap_or(Geometry::Any);
    if class != Geometry::Point && !b.arguments.iter().all(|it| it.ty.is_spatial()) {
        let message = format!("Illegal non geometric value found in a call of {}", b.site.name);
        return Err(Error::new(1367, message));
    }
    Ok(Type::geometry(class))
}

/// The beginning of a value with the SRID 0.
fn begin(class: Geometry) -> Vec<u8> {
    let mut out = vec![0; 4];
    wkb::write(Part::Header { class, is_named: true }, &mut out);
    out
}

fn point(c: &Call) -> Read<Value> {
    let mut out = begin(Geometry::Point);
    wkb::write(Part::Position([c.double(0)?, c.double(1)?]), &mut out);
    Ok(Value::Binary(out.into()))
}

fn construct(c: &Call) -> Read<Value> {
    let class = c.ty.spatial.map_or(Geometry::Any, |it| it.class);
    // The points of a line and the rings of a polygon have no headers.
    let (wanted, skipped) = match class.member() {
        Some(member) => (member, 0),
        None if class == Geometry::Polygon => (Geometry::LineString, HEADER_BYTES),
        None => (Geometry::Point, HEADER_BYTES),
    };
    let mut out = begin(class);
    wkb::write(Part::Open(c.count() as u32), &mut out);
    for at in 0..c.count() {
        let value = c.encoded(at);
        let (srid, body) = split(&value)?;
        if srid != 0 {
            let advice = "with members that have an SRID; apply ST_SRID to the result";
            return Err(Error::unsupported(format!("{} {advice}", c.site.name)).into());
        } else if !wanted.includes(wkb::check(body)?) {
            return Err(Error::wrong_arguments(c.site.name).into());
        }
        c.meter.hold(2 * (out.len() + body.len()))?;
        out.extend(&body[skipped..]);
    }
    wkb::read(&out[4..], Origin::Given, &mut |_| Ok(()))?;
    Ok(Value::Binary(out.into()))
}

/// The value for the WKB of a call's first argument.
fn import(c: &Call, body: &[u8]) -> Read<Value> {
    let srid = if c.count() > 1 { given_srid(c)? } else { 0 };
    let (swaps, mut out) = (swaps_axes(c, srid, 2)?, srid.to_le_bytes().to_vec());
    let class = wkb::read(body, Origin::Given, &mut |part| {
        let part = part.moved(|point| in_range(c, srid, swapped(point, swaps)))?;
        wkb::write(part, &mut out);
        Ok(())
    })?;
    let wanted = match &c.site.name[3..c.site.name.find("from").unwrap_or(3)] {
        "line" => Geometry::LineString,
        "poly" => Geometry::Polygon,
        "mpoint" => Geometry::MultiPoint,
        "mline" => Geometry::MultiLineString,
        "mpoly" => Geometry::MultiPolygon,
        "geomcoll" => Geometry::Collection,
        name => Geometry::from_name(name).unwrap_or(Geometry::Any),
    };
    check_class(c, wanted, class)?;
    Ok(Value::Binary(out.into()))
}

/// Passes the parts of the first argument to `write`, with the axes in the order that is asked for.
fn export(c: &Call, mut write: impl FnMut(Part) -> Read<()>) -> Read<()> {
    let value = c.encoded(0);
    let (srid, body) = split(&value)?;
    wkb::check(body)?;
    let swaps = swaps_axes(c, Spatial::check_srid(srid.into())?, 1)?;
    let place = |point| finite(swapped(point, swaps));
    wkb::read(body, Origin::Stored, &mut |part| write(part.moved(place)?)).map(drop)
}

fn as_text(c: &Call) -> Read<Value> {
    let mut out = String::new();
    export(c, |part| {
        wkt::write(part, &mut out);
        Ok(c.meter.hold(2 * out.capacity())?)
    })?;
    Ok(c.string(out)?)
}

fn as_binary(c: &Call) -> Read<Value> {
    let mut out = Vec::new();
    export(c, |part| {
        wkb::write(part, &mut out);
        Ok(())
    })?;
    Ok(Value::Binary(out.into()))
}

fn srid(c: &Call) -> Read<Value> {
    let value = c.encoded(0);
    let (own, body) = split(&value)?;
    let srid = if c.count() > 1 { given_srid(c)? } else { own };
    wkb::read(body, Origin::Stored, &mut |part| part.moved(|it| in_range(c, srid, it)).map(drop))?;
    Ok(match c.count() {
        1 => Value::Int(own.into()),
        _ => Value::Binary([&srid.to_le_bytes(), body].concat().into()),
    })
}

fn coordinate(c: &Call) -> Read<Value> {
    let (value, name, mut found) = (c.encoded(0), c.site.name, Point::default());
    let (srid, body) = split(&value)?;
    let class = wkb::read(body, Origin::Stored, &mut |part| {
        if let Part::Position(point) = part {
            found = in_range(c, srid, point)?;
        }
        Ok(())
    })?;
    check_class(c, Geometry::Point, class)?;
    Ok(Value::Double(match (Spatial::check_srid(srid.into())?, name) {
        (WGS_84, "st_x" | "st_latitude") => found[1] * DEGREE / DEGREE,
        (WGS_84, _) => found[0] * DEGREE / DEGREE,
        (_, "st_x") => found[0],
        (_, "st_y") => found[1],
        _ => {
            let message = format!(
                "Function {name} is only defined for geographic spatial reference systems, but one \
                 of its arguments is in SRID {srid}, which is not geographic."
            );
            return Err(Error::new(3726, message).into());
        }
    }))
}

fn given_srid(c: &Call) -> Result<u32> {
    let beyond = |_| Error::new(1690, format!("SRID value is out of range in '{}'", c.site.name));
    Spatial::check_srid(u32::try_from(c.integer(1)?).map_err(beyond)?.into())
}

/// Whether WKT or WKB has the latitude first. The argument at `at` may have an option for that.
fn swaps_axes(c: &Call, srid: u32, at: usize) -> Result<bool> {
    let option = if at < c.count() { c.text(at).to_ascii_lowercase() } else { String::new() };
    match option.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
        None if option.trim().is_empty() => Ok(srid == WGS_84),
        Some(("axis-order", "lat-long" | "srid-defined")) => Ok(srid == WGS_84),
        Some(("axis-order", "long-lat")) => Ok(false),
        _ => {
            let message = format!(
                "Invalid option '{option:.64}' in function {}; use axis-order=lat-long, long-lat or \
                 srid-defined.",
                c.site.name
            );
            Err(Error::new(3559, message))
        }
    }
}

fn swapped([x, y]: Point, swaps: bool) -> Point {
    if swaps { [y, x] } else { [x, y] }
}

fn finite(point: Point) -> Read<Point> {
    require(point.iter().all(|it| it.is_finite())).map(|()| point)
}

/// Checks a point whose coordinates are in the order in which they are stored.
fn in_range(c: &Call, srid: u32, point: Point) -> Read<Point> {
    let (code, axis, value, most) = match finite(point)? {
        [x, _] if srid == WGS_84 && x.abs() > 180.0 => (3616, "Longitude", x, 180),
        [_, y] if srid == WGS_84 && y.abs() > 90.0 => (3617, "Latitude", y, 90),
        _ => return Ok(point),
    };
    let message = format!(
        "{axis} {value:.6} is out of range in function {}. It must be within [-{most}, {most}].",
        c.site.name
    );
    Err(Fault::Other(Error::new(code, message)))
}

fn check_class(c: &Call, wanted: Geometry, class: Geometry) -> Result<()> {
    if wanted.includes(class) {
        return Ok(());
    }
    let ([wanted, class], name) = ([wanted, class].map(|it| it.name().to_uppercase()), c.site.name);
    let message = format!("{wanted} value is a geometry of unexpected type {class} in {name}.");
    Err(Error::new(3516, message))
}
