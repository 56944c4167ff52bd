//! Decides whether one shape in the plane contains or meets another.
//!
//! It contains it if no point of the other lies outside it, and one lies in its interior. The
//! other's edges are cut wherever they meet its own, so that each piece lies on one side. The cost
//! is the product of the numbers of vertices, and that again for each cut.

use super::wkb::{self, Origin, Part, Point};
use super::{Geometry, Read};
use crate::Result;
use crate::work::{Meter, spend};

const EDGE_WORK: usize = 10;
/// A point is on an edge if its distance is below this share of their coordinates.
const TOLERANCE: f64 = 1e-14;

/// The parts of a geometry.
#[derive(Clone, Default)]
pub struct Shape {
    pub points: Vec<Point>,
    pub lines: Vec<Vec<Point>>,
    /// The rings of each polygon.
    pub polygons: Vec<Vec<Vec<Point>>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Outside,
    Boundary,
    Inside,
}

impl Shape {
    /// Reads a stored geometry, and returns its class too.
    pub fn read(body: &[u8], meter: &Meter) -> Read<(Shape, Geometry)> {
        meter.add(4 * body.len())?;
        let (mut shape, mut path, mut is_polygon) = (Shape::default(), Vec::new(), false);
        let class = wkb::read(body, Origin::Stored, &mut |part| {
            match part {
                Part::Header { class, .. } => {
                    is_polygon = class == Geometry::Polygon;
                    shape.polygons.extend(is_polygon.then(Vec::new));
                }
                Part::Position(point) => shape.points.push(point),
                Part::Vertex(point) => path.push(point),
                Part::Close(_) if !path.is_empty() => {
                    let rings = shape.polygons.last_mut().filter(|_| is_polygon);
                    rings.unwrap_or(&mut shape.lines).push(std::mem::take(&mut path));
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok((shape, class))
    }

    pub fn vertices(&mut self) -> impl Iterator<Item = &mut Point> {
        let paths = self.lines.iter_mut().chain(self.polygons.iter_mut().flatten());
        self.points.iter_mut().chain(paths.flatten())
    }

    /// This shape must consist of polygons that do not overlap.
    pub fn contains(&self, other: &Shape) -> Result<bool> {
        let mut is_inside = !other.polygons.is_empty();
        let mut admits = |point| {
            let side = self.side(point)?;
            is_inside |= side == Side::Inside;
            Ok(side != Side::Outside)
        };
        let lines = other.lines.iter().flat_map(|line| line.array_windows());
        if !all(other.points.iter().copied(), &mut admits)?
            || !all(lines.chain(other.edges()), |edge| all(self.pieces(edge)?, &mut admits))?
        {
            return Ok(false);
        }
        // A polygon whose rings are admitted may still cover a hole, or be one.
        let is_uncovered = |point| Ok(other.side(point)? != Side::Inside);
        let is_filled = |polygon: &Vec<_>| {
            inner_point(polygon).map_or(Ok(true), |it| Ok(self.side(it)? != Side::Outside))
        };
        let own = self.edges().filter(|_| !other.polygons.is_empty());
        Ok(is_inside
            && all(own, |edge| all(other.pieces(edge)?, is_uncovered))?
            && all(&other.polygons, is_filled)?)
    }

    /// Whether the shapes have a point in common: a vertex of one lies on or in the other, or two
    /// edges cross.
    pub fn intersects(&self, other: &Shape) -> Result<bool> {
        for (one, other) in [(self, other), (other, self)] {
            let paths = one.lines.iter().chain(one.polygons.iter().flatten());
            if !all(one.points.iter().chain(paths.flatten()), |it| Ok(!other.covers(*it)?))? {
                return Ok(true);
            }
        }
        let straddles =
            |[a, b]: [Point; 2], [c, d]: [Point; 2]| turn(a, b, c) * turn(a, b, d) < 0.0;
        let is_apart = |own: &[Point; 2]| {
            all(other.segments(), |edge| {
                spend(EDGE_WORK)?;
                Ok(!(straddles(*own, *edge) && straddles(*edge, *own)))
            })
        };
        Ok(!all(self.segments(), is_apart)?)
    }

    /// Whether a point lies on any part. The polygons of a collection may overlap.
    fn covers(&self, point: Point) -> Result<bool> {
        let lines = self.lines.iter().flat_map(|line| line.array_windows()).copied();
        let is_off = |edge| spend(EDGE_WORK).map(|()| !is_on(edge, point));
        let is_outside = |rings: &Vec<Vec<Point>>| {
            Ok(side(rings.iter().flat_map(|ring| ring.array_windows()), point)? == Side::Outside)
        };
        Ok(!(all(self.points.iter().map(|it| [*it; 2]).chain(lines), is_off)?
            && all(&self.polygons, is_outside)?))
    }

    /// The edges of its lines and of its polygons.
    fn segments(&self) -> impl Iterator<Item = &[Point; 2]> {
        self.lines.iter().flat_map(|line| line.array_windows()).chain(self.edges())
    }

    fn edges(&self) -> impl Iterator<Item = &[Point; 2]> {
        self.polygons.iter().flatten().flat_map(|ring| ring.array_windows())
    }

    fn side(&self, point: Point) -> Result<Side> {
        side(self.edges(), point)
    }

    /// The middles of the pieces into which this shape's edges cut another edge.
    fn pieces(&self, edge @ &[a, b]: &[Point; 2]) -> Result<Vec<Point>> {
        let mut cuts = vec![0.0, 1.0];
        for &[c, d] in self.edges() {
            spend(EDGE_WORK)?;
            let (first, second) = (turn(a, b, c), turn(a, b, d));
            if first * second <= 0.0 {
                let met =
                    along([c, d], if first == second { 0.0 } else { first / (first - second) });
                cuts.extend(Some(share(*edge, met)).filter(|it| (0.0..1.0).contains(it)));
            }
        }
        cuts.sort_by(f64::total_cmp);
        Ok(cuts.array_windows().map(|[from, to]| along(*edge, from.midpoint(*to))).collect())
    }
}

/// Counts the edges that a ray from the point crosses.
fn side<'a>(edges: impl Iterator<Item = &'a [Point; 2]>, point @ [x, y]: Point) -> Result<Side> {
    let mut is_inside = false;
    for &edge in edges {
        spend(EDGE_WORK)?;
        if is_on(edge, point) {
            return Ok(Side::Boundary);
        }
        is_inside ^= crossing(edge, y).is_some_and(|at| at > x);
    }
    Ok(if is_inside { Side::Inside } else { Side::Outside })
}

fn is_on(edge @ [a, b]: [Point; 2], point @ [x, y]: Point) -> bool {
    let nearest = along(edge, share(edge, point).clamp(0.0, 1.0));
    let scale = a.iter().chain(&b).fold(0.0, |most, it| it.abs().max(most));
    (nearest[0] - x).abs().max((nearest[1] - y).abs()) <= TOLERANCE * scale
}

fn all<T>(
    items: impl IntoIterator<Item = T>,
    mut holds: impl FnMut(T) -> Result<bool>,
) -> Result<bool> {
    items.into_iter().map(&mut holds).find(|it| *it != Ok(true)).unwrap_or(Ok(true))
}

/// A point in the interior of a polygon, on a level at which it has no vertex.
fn inner_point(rings: &[Vec<Point>]) -> Option<Point> {
    let between_lowest = |values: Vec<f64>| {
        let lowest = values.iter().copied().reduce(f64::min)?;
        Some(values.into_iter().filter(|it| *it > lowest).reduce(f64::min)?.midpoint(lowest))
    };
    let y = between_lowest(rings.iter().flatten().map(|it| it[1]).collect())?;
    let edges = rings.iter().flat_map(|ring| ring.array_windows());
    Some([between_lowest(edges.filter_map(|edge| crossing(*edge, y)).collect())?, y])
}

/// Where an edge crosses a level. Its upper end does not count.
fn crossing([a, b]: [Point; 2], y: f64) -> Option<f64> {
    ((a[1] > y) != (b[1] > y)).then(|| along([a, b], (y - a[1]) / (b[1] - a[1]))[0])
}

fn along([a, b]: [Point; 2], share: f64) -> Point {
    [a[0] + share * (b[0] - a[0]), a[1] + share * (b[1] - a[1])]
}

/// How far along an edge the place nearest to a point lies.
fn share([a, b]: [Point; 2], point: Point) -> f64 {
    let dot = |to: Point| (to[0] - a[0]) * (b[0] - a[0]) + (to[1] - a[1]) * (b[1] - a[1]);
    if a == b { 0.0 } else { dot(point) / dot(b) }
}

/// Positive if `c` lies to the left of the line from `a` to `b`.
fn turn(a: Point, b: Point, c: Point) -> f64 {
    (b[0] - a[0]) * (c[1] - a[1]) - (b[1] - a[1]) * (c[0] - a[0])
}
