//! Reads and writes well-known text.

use super::wkb::{self, Part};
use super::{Fault, Geometry, Read, check_depth, require};
use crate::number::{double_text, scientific_text};
use crate::work::{Meter, spend};

const ITEM_WORK: usize = 200;
/// MySQL writes a coordinate with an exponent if it would be longer than this without one.
const COORDINATE_WIDTH: usize = 25;
const COLLECTION: &str = "GEOMETRYCOLLECTION";

/// Translates a text to WKB. The reader of WKB checks the numbers of points, and the rings.
pub fn parse(text: &[u8], meter: &Meter) -> Read<Vec<u8>> {
    let mut parser = Parser { rest: text, out: Vec::new(), meter };
    parser.named(0)?;
    require(parser.rest.trim_ascii().is_empty()).map(|()| parser.out)
}

/// Appends the text of a part.
pub fn write(part: Part, out: &mut String) {
    let pair = |[x, y]: wkb::Point| format!("{} {}", coordinate_text(x), coordinate_text(y));
    match part {
        Part::Header { is_named: false, .. } | Part::Close(0) => {}
        Part::Header { class: Geometry::Collection, .. } => out.push_str(COLLECTION),
        Part::Header { class, .. } => out.push_str(&class.name().to_uppercase()),
        Part::Open(0) => out.push_str(" EMPTY"),
        Part::Open(_) => out.push('('),
        Part::Next => out.push(','),
        Part::Close(_) => out.push(')'),
        Part::Vertex(point) => out.push_str(&pair(point)),
        Part::Position(point) => out.push_str(&format!("({})", pair(point))),
    }
}

fn coordinate_text(coordinate: f64) -> String {
    let text = double_text(coordinate);
    if text.len() <= COORDINATE_WIDTH { text } else { scientific_text(coordinate) }
}

struct Parser<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
    meter: &'a Meter,
}

impl<'a> Parser<'a> {
    fn named(&mut self, depth: usize) -> Read<()> {
        check_depth(depth)?;
        let name = self.token(u8::is_ascii_alphabetic);
        let class = Geometry::from_name(name).ok_or(Fault::Malformed)?;
        require(class != Geometry::Collection || name.eq_ignore_ascii_case(COLLECTION))?;
        self.unnamed(class, depth)
    }

    fn unnamed(&mut self, class: Geometry, depth: usize) -> Read<()> {
        self.header(class);
        match class {
            Geometry::Any => Err(Fault::Malformed),
            Geometry::Point => {
                require(self.take(b'('))?;
                self.vertex()?;
                require(self.take(b')'))
            }
            Geometry::LineString => self.list(Parser::vertex),
            Geometry::Polygon => self.list(|it| it.list(Parser::vertex)),
            Geometry::MultiPoint => {
                // The first point decides whether all of them stand in parentheses.
                let mut is_bare = None;
                self.list(|it| match *is_bare.get_or_insert(!it.sees(b'(')) {
                    true => it.header(Geometry::Point).vertex(),
                    false => it.unnamed(Geometry::Point, depth),
                })
            }
            Geometry::MultiLineString => self.list(|it| it.unnamed(Geometry::LineString, depth)),
            Geometry::MultiPolygon => self.list(|it| it.unnamed(Geometry::Polygon, depth)),
            Geometry::Collection if self.sees(b'(') => self.list(|it| it.named(depth + 1)),
            Geometry::Collection => {
                wkb::write(Part::Open(0), &mut self.out);
                require(self.token(u8::is_ascii_alphabetic).eq_ignore_ascii_case("EMPTY"))
            }
        }
    }

    fn header(&mut self, class: Geometry) -> &mut Self {
        wkb::write(Part::Header { class, is_named: true }, &mut self.out);
        self
    }

    fn list(&mut self, mut item: impl FnMut(&mut Self) -> Read<()>) -> Read<()> {
        require(self.take(b'('))?;
        let (start, mut count) = (self.out.len(), 0_u32);
        wkb::write(Part::Open(0), &mut self.out);
        while !self.take(b')') {
            require(count == 0 || self.take(b','))?;
            spend(ITEM_WORK)?;
            self.meter.hold(2 * self.out.capacity())?;
            item(self)?;
            count += 1;
        }
        self.out[start..start + 4].copy_from_slice(&count.to_le_bytes());
        Ok(())
    }

    fn vertex(&mut self) -> Read<()> {
        let point = [self.number()?, self.number()?];
        wkb::write(Part::Vertex(point), &mut self.out);
        Ok(())
    }

    fn number(&mut self) -> Read<f64> {
        let text = self.token(|byte| b"0123456789+-.eE".contains(byte));
        text.parse().map_err(|_| Fault::Malformed)
    }

    /// The next run of such ASCII characters.
    fn token(&mut self, is_part: impl Fn(&u8) -> bool) -> &'a str {
        let text = self.rest.trim_ascii_start();
        let (token, rest) = text.split_at(text.iter().take_while(|it| is_part(it)).count());
        self.rest = rest;
        str::from_utf8(token).unwrap_or_default()
    }

    fn sees(&mut self, symbol: u8) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.first() == Some(&symbol)
    }

    fn take(&mut self, symbol: u8) -> bool {
        let is_next = self.sees(symbol);
        self.rest = &self.rest[usize::from(is_next)..];
        is_next
    }
}
