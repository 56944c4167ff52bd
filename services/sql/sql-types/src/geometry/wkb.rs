//! Reads and writes well-known binary.

use super::{Geometry, Read, check_depth, require};
use crate::work::spend;

/// The byte order and the class, with which each geometry begins.
pub const HEADER_BYTES: usize = 5;
const LITTLE_ENDIAN: u8 = 1;
const PART_WORK: usize = 50;

/// Two coordinates.
pub type Point = [f64; 2];

/// What a reader meets, in order.
#[derive(Clone, Copy)]
pub enum Part {
    /// A geometry begins. It is named in WKT unless its parent allows only its class.
    Header { class: Geometry, is_named: bool },
    /// A list of so many points, rings or members begins.
    Open(u32),
    /// The next item of a list follows.
    Next,
    /// The list that has so many items ends.
    Close(u32),
    /// A point of a line or a ring.
    Vertex(Point),
    /// The coordinates of a POINT.
    Position(Point),
}

/// Which rules hold.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A value that a column may hold. It is little-endian, and its rings need not be closed.
    Stored,
    /// The input of a constructor. It has either byte order, and closed rings.
    Given,
}

/// Checks a stored geometry, and returns its class.
pub fn check(bytes: &[u8]) -> Read<Geometry> {
    read(bytes, Origin::Stored, &mut |_| Ok(()))
}

/// Passes the parts of exactly one geometry to `visit`, and returns its class.
pub fn read(
    bytes: &[u8],
    origin: Origin,
    visit: &mut dyn FnMut(Part) -> Read<()>,
) -> Read<Geometry> {
    let mut reader = Reader { rest: bytes, is_little: true, origin, visit };
    let class = reader.geometry(Geometry::Any, 0)?;
    require(reader.rest.is_empty()).map(|()| class)
}

/// Appends a part in little-endian order.
pub fn write(part: Part, out: &mut Vec<u8>) {
    match part {
        Part::Header { class, .. } => out.extend([LITTLE_ENDIAN, class as u8, 0, 0, 0]),
        Part::Open(count) => out.extend(count.to_le_bytes()),
        Part::Vertex(point) | Part::Position(point) => {
            out.extend(point.map(f64::to_le_bytes).as_flattened());
        }
        Part::Next | Part::Close(_) => {}
    }
}

impl Part {
    /// The same part with other coordinates.
    pub fn moved(self, to: impl Fn(Point) -> Read<Point>) -> Read<Part> {
        Ok(match self {
            Part::Vertex(point) => Part::Vertex(to(point)?),
            Part::Position(point) => Part::Position(to(point)?),
            other => other,
        })
    }
}

struct Reader<'a> {
    rest: &'a [u8],
    is_little: bool,
    origin: Origin,
    visit: &'a mut dyn FnMut(Part) -> Read<()>,
}

impl Reader<'_> {
    fn geometry(&mut self, wanted: Geometry, depth: usize) -> Read<Geometry> {
        check_depth(depth)?;
        let [order] = self.take()?;
        self.is_little = order == LITTLE_ENDIAN;
        require(self.is_little || order == 0 && self.origin == Origin::Given)?;
        let number = u32::from_le_bytes(self.take()?) as usize;
        require((1..Geometry::ALL.len()).contains(&number))?;
        let class = Geometry::ALL[number].0;
        require(wanted.includes(class))?;
        (self.visit)(Part::Header { class, is_named: wanted == Geometry::Any })?;
        match (class, class.member()) {
            (_, Some(member)) => {
                let least = u32::from(class != Geometry::Collection);
                self.list(least, |it| it.geometry(member, depth + 1).map(drop))?;
            }
            (Geometry::Polygon, _) => self.list(1, Reader::ring)?,
            (Geometry::LineString, _) => self.list(2, |it| it.point(Part::Vertex).map(drop))?,
            _ => self.point(Part::Position).map(drop)?,
        }
        Ok(class)
    }

    fn ring(&mut self) -> Read<()> {
        let (mut first, mut last) = (None, None);
        self.list(4, |it| {
            last = Some(it.point(Part::Vertex)?);
            first = first.or(last);
            Ok(())
        })?;
        require(first == last || self.origin == Origin::Stored)
    }

    fn list(&mut self, least: u32, mut item: impl FnMut(&mut Self) -> Read<()>) -> Read<()> {
        let count = u32::from_le_bytes(self.take()?);
        require(count >= least)?;
        (self.visit)(Part::Open(count))?;
        for number in 0..count {
            spend(PART_WORK)?;
            if number > 0 {
                (self.visit)(Part::Next)?;
            }
            item(self)?;
        }
        (self.visit)(Part::Close(count))
    }

    fn point(&mut self, part: fn(Point) -> Part) -> Read<Point> {
        let point = [self.take()?, self.take()?].map(f64::from_le_bytes);
        (self.visit)(part(point)).map(|()| point)
    }

    /// The bytes of the next number, the lowest first.
    fn take<const N: usize>(&mut self) -> Read<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk::<N>().ok_or(super::Fault::Malformed)?;
        let mut bytes = *bytes;
        self.rest = rest;
        if !self.is_little {
            bytes.reverse();
        }
        Ok(bytes)
    }
}
