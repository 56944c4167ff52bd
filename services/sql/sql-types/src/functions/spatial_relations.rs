//! The distance between points on a sphere, and whether one geometry lies in another or meets it.

use super::call::{Call, nullable_double};
use super::spatial::run;
use super::{Definition, define};
use crate::geometry::shape::Shape;
use crate::geometry::wkb::Point;
use crate::geometry::{Read, WGS_84, require, split};
use crate::work::spend;
use crate::{Error, Geometry, Spatial, Type, Value};

/// The radius in meters that MySQL takes for points without a reference system.
const PLAIN_RADIUS: f64 = 6_370_986.0;
const EQUATOR_RADIUS: f64 = 6_378_137.0;
const FLATTENING: f64 = 1.0 / 298.257_223_563;
const DISTANCE_WORK: usize = 100;

pub(super) const FUNCTIONS: &[Definition] = &[
    define("st_distance_sphere", (2, 3), nullable_double, |c| run(c, distance)),
    define(
        "st_contains,st_within",
        (2, 2),
        |_| Ok(Type::boolean().with_nullable(true)),
        |c| run(c, contains),
    ),
    define(
        "st_intersects,st_disjoint",
        (2, 2),
        |_| Ok(Type::boolean().with_nullable(true)),
        |c| run(c, intersects),
    ),
];

/// The first two arguments with their classes, and their SRID.
fn operands(c: &Call) -> Read<([(Shape, Geometry); 2], u32)> {
    let values = [c.encoded(0), c.encoded(1)];
    let ((srid, first), (other, second)) = (split(&values[0])?, split(&values[1])?);
    let mut shapes = [Shape::read(first, c.meter)?, Shape::read(second, c.meter)?];
    require(shapes.iter_mut().flat_map(|it| it.0.vertices()).flatten().all(|it| it.is_finite()))?;
    if srid != other {
        let message = format!(
            "Binary geometry function {} given two geometries of different srids: {srid} and \
             {other}, which should have been identical.",
            c.site.name
        );
        return Err(Error::new(3033, message).into());
    }
    Ok((shapes, Spatial::check_srid(srid.into())?))
}

fn distance(c: &Call) -> Read<Value> {
    let ([(from, first), (to, second)], srid) = operands(c)?;
    let radius = match srid {
        _ if c.count() > 2 => c.double(2)?,
        WGS_84 => (2.0 * EQUATOR_RADIUS + EQUATOR_RADIUS * (1.0 - FLATTENING)) / 3.0,
        _ => PLAIN_RADIUS,
    };
    if radius <= 0.0 {
        let message = "Invalid radius provided to function st_distance_sphere: Radius must be \
                       greater than zero.";
        return Err(Error::new(3706, message).into());
    }
    let is_points = |class| matches!(class, Geometry::Point | Geometry::MultiPoint);
    if !(is_points(first) && is_points(second) && matches!(srid, 0 | WGS_84)) {
        let (code, systems) = match srid {
            0 => (3704, "Cartesian"),
            WGS_84 => (3618, "geographic"),
            _ => (3705, "projected"),
        };
        let [first, second] = [first, second].map(|it| it.name().to_uppercase());
        let message = format!(
            "st_distance_sphere({first}, {second}) has not been implemented for {systems} spatial \
             reference systems."
        );
        return Err(Error::new(code, message).into());
    }
    from.points.iter().chain(&to.points).try_for_each(|it| check_range(*it, srid))?;
    let mut least = f64::INFINITY;
    for a in &from.points {
        spend(DISTANCE_WORK * to.points.len())?;
        least = to.points.iter().map(|b| angle(*a, *b)).fold(least, f64::min);
    }
    Ok(c.checked_double(radius * least)?)
}

fn check_range([x, y]: Point, srid: u32) -> Read<()> {
    let (code, axis, value, range) = match () {
        () if x.abs() > 180.0 || x == -180.0 && srid == 0 => {
            (3616, "Longitude", x, "(-180.000000, 180.000000]")
        }
        () if y.abs() > 90.0 => (3617, "Latitude", y, "[-90.000000, 90.000000]"),
        () => return Ok(()),
    };
    let message = format!(
        "{axis} {value:.6} is out of range in function st_distance_sphere. It must be within {range}."
    );
    Err(Error::new(code, message).into())
}

/// The haversine formula.
fn angle(a: Point, b: Point) -> f64 {
    let (a, b) = (a.map(f64::to_radians), b.map(f64::to_radians));
    let haversine = |angle: f64| (angle / 2.0).sin().powi(2);
    let sum = haversine(b[1] - a[1]) + a[1].cos() * b[1].cos() * haversine(b[0] - a[0]);
    2.0 * sum.sqrt().min(1.0).asin()
}

fn contains(c: &Call) -> Read<Value> {
    let (mut shapes, srid) = operands(c)?;
    if c.site.name == "st_within" {
        shapes.reverse();
    }
    let [(mut outer, class), (mut inner, _)] = shapes;
    if outer.vertices().next().is_none() || inner.vertices().next().is_none() {
        return Ok(Value::Null);
    }
    Ok(Value::from(match class {
        Geometry::Point | Geometry::MultiPoint => {
            spend(outer.points.len() * inner.points.len())?;
            inner.lines.is_empty()
                && inner.polygons.is_empty()
                && inner.points.iter().all(|it| outer.points.contains(it))
        }
        Geometry::Polygon | Geometry::MultiPolygon => {
            (srid != WGS_84 || flatten(&mut outer, &mut inner)?) && outer.contains(&inner)?
        }
        _ => {
            let what = format!("{} for what lies in a {}", c.site.name, class.name());
            return Err(Error::unsupported(what).into());
        }
    }))
}

fn intersects(c: &Call) -> Read<Value> {
    let ([(mut one, _), (mut other, _)], srid) = operands(c)?;
    if one.vertices().next().is_none() || other.vertices().next().is_none() {
        return Ok(Value::Null);
    }
    let meets = if srid == WGS_84 { meet_on_earth(&one, &other)? } else { one.intersects(&other)? };
    Ok(Value::from(meets == (c.site.name == "st_intersects")))
}

/// Compares two shapes in the hemisphere of either. The other's parts must lie in it or outside it.
fn meet_on_earth(one: &Shape, other: &Shape) -> Read<bool> {
    for (mut center, mut rest) in
        [(one, other), (other, one)].map(|it| (it.0.clone(), it.1.clone()))
    {
        let (project, mut is_cut) = (projection(&mut center), false);
        let mut is_visible = |part: &mut dyn Iterator<Item = &mut Point>| {
            let seen = Vec::from_iter(part.map(&project));
            is_cut |= seen.contains(&true) && seen.contains(&false);
            seen.contains(&true)
        };
        rest.points.retain_mut(&project);
        rest.lines.retain_mut(|line| is_visible(&mut line.iter_mut()));
        rest.polygons.retain_mut(|rings| is_visible(&mut rings.iter_mut().flatten()));
        if !is_cut && center.vertices().all(&project) {
            return Ok(center.intersects(&rest)?);
        }
    }
    Err(Error::unsupported("shapes that reach beyond each other's hemisphere").into())
}

/// Projects two shapes for the first. Returns false if the second leaves that one's hemisphere.
fn flatten(outer: &mut Shape, inner: &mut Shape) -> Read<bool> {
    let project = projection(outer);
    if !outer.vertices().all(&project) {
        return Err(Error::unsupported("polygons that reach beyond one hemisphere").into());
    }
    Ok(inner.vertices().all(project))
}

/// Moves a point from the earth's center onto the plane that touches the earth in the middle of a
/// shape, where edges become straight. It returns false for a point of the other hemisphere.
fn projection(outer: &mut Shape) -> impl Fn(&mut Point) -> bool + use<> {
    let direction = |point: Point| {
        let [longitude, latitude] = point.map(f64::to_radians);
        let height = (1.0 - FLATTENING).powi(2) * latitude.sin();
        [latitude.cos() * longitude.cos(), latitude.cos() * longitude.sin(), height]
    };
    // The middle of its bounding box does not depend on where the vertices are dense.
    let [x, y, z] = [0, 1, 2].map(|axis| {
        let values = outer.vertices().map(|it| direction(*it)[axis]);
        let (low, high) = values.fold((1.0, -1.0), |(low, high), it| (it.min(low), it.max(high)));
        low + high
    });
    let ((east_sin, east_cos), (north_sin, north_cos)) =
        (y.atan2(x).sin_cos(), z.atan2(x.hypot(y)).sin_cos());
    move |point: &mut Point| {
        let [x, y, z] = direction(*point);
        let (ahead, east) = (x * east_cos + y * east_sin, y * east_cos - x * east_sin);
        let (depth, north) = (ahead * north_cos + z * north_sin, z * north_cos - ahead * north_sin);
        // The rounding errors are those of numbers near 1, and so must the tolerance be.
        *point = [1.0 + east / depth, 1.0 + north / depth];
        depth > 0.0
    }
}
