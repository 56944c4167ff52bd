//! Places on Earth, as members of sorted sets.
//!
//! A member's score is its place: longitude and latitude as 26 bits each, by turns, the longitude's
//! highest first. So the members of any *cell* (a part of the map, halved so many times in both
//! directions) have scores next to each other, and a search looks only at the few cells that the
//! circle or box touches.

use super::args::{double_or, integer, is};
use super::errors::{NOT_A_NUMBER, SYNTAX};
use super::sorted::{self, Scores};
use super::{Call, CommandResult, number};
use crate::executor::CommandError;
use crate::executor::collection::Collection;
use crate::keyspace::Answer;
use base::Bytes;
use std::ops::RangeInclusive;

const EARTH_M: f64 = 6_372_797.560_856;
const LONGITUDES: RangeInclusive<f64> = -180.0..=180.0;
/// The map ends where Web Mercator does.
const LATITUDES: RangeInclusive<f64> = -85.051_128_78..=85.051_128_78;
/// How often a direction is halved.
const STEPS: u32 = 26;
const ALPHABET: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";

/// Longitude and latitude in degrees.
type Place = (f64, f64);

fn spread(bits: u32) -> u64 {
    (0..32).fold(0, |all, at| all | u64::from(bits >> at & 1) << (2 * at))
}

fn gather(bits: u64) -> u32 {
    (0..32).fold(0, |all, at| all | ((bits >> (2 * at) & 1) as u32) << at)
}

/// Where a number lies in a range, in parts of 2^26.
fn part(number: f64, range: &RangeInclusive<f64>) -> u32 {
    let offset = (number - range.start()) / (range.end() - range.start());
    (offset * f64::from(1u32 << STEPS)) as u32
}

fn hash_of((longitude, latitude): Place, latitudes: &RangeInclusive<f64>) -> u64 {
    spread(part(latitude, latitudes)) | spread(part(longitude, &LONGITUDES)) << 1
}

fn place_of(hash: u64) -> Place {
    let middle = |bits: u32, range: &RangeInclusive<f64>| {
        let (scale, all) = (range.end() - range.start(), f64::from(1u32 << STEPS));
        let least = range.start() + f64::from(bits) / all * scale;
        let most = range.start() + (f64::from(bits) + 1.0) / all * scale;
        ((least + most) / 2.0).clamp(*range.start(), *range.end())
    };
    (middle(gather(hash >> 1), &LONGITUDES), middle(gather(hash), &LATITUDES))
}

/// The hash that a score is, also where it is that of no place: as C converts it on most machines.
fn bits_of(score: f64) -> u64 {
    const HALF: f64 = 9_223_372_036_854_775_808.0;
    let signed = |score: f64| if score.abs() < HALF { score as i64 } else { i64::MIN };
    if score < HALF { signed(score) as u64 } else { signed(score - HALF) as u64 ^ 1 << 63 }
}

fn north_south_m(a: f64, b: f64) -> f64 {
    EARTH_M * (b.to_radians() - a.to_radians()).abs()
}

/// The distance of two places on a sphere.
fn distance_m(a: Place, b: Place) -> f64 {
    let half = |a: f64, b: f64| ((b.to_radians() - a.to_radians()) / 2.0).sin();
    let (across, along) = (half(a.0, b.0), half(a.1, b.1));
    if across == 0.0 {
        return north_south_m(a.1, b.1);
    }
    let cosines = a.1.to_radians().cos() * b.1.to_radians().cos();
    2.0 * EARTH_M * (along * along + cosines * across * across).sqrt().asin()
}

/// Metres in a unit.
fn unit(arg: &[u8]) -> Result<f64, CommandError> {
    match &arg.to_ascii_lowercase()[..] {
        b"m" => Ok(1.0),
        b"km" => Ok(1000.0),
        b"ft" => Ok(0.3048),
        b"mi" => Ok(1609.34),
        _ => Err("ERR unsupported unit provided. please use M, KM, FT, MI".into()),
    }
}

fn place(longitude: &[u8], latitude: &[u8]) -> Result<Place, CommandError> {
    let place = (double_or(longitude, NOT_A_NUMBER)?, double_or(latitude, NOT_A_NUMBER)?);
    if LONGITUDES.contains(&place.0) && LATITUDES.contains(&place.1) {
        return Ok(place);
    }
    Err(format!("ERR invalid longitude,latitude pair {:.6},{:.6}", place.0, place.1).into())
}

fn decimal(number: f64) -> Answer {
    Answer::Decimal(number::plain(number).into())
}

fn coordinates(place: Place) -> Answer {
    Answer::List(vec![decimal(place.0), decimal(place.1)])
}

fn four_places(distance: f64) -> Answer {
    Answer::Bytes(format!("{distance:.4}").into())
}

/// GEOADD key [NX|XX] [CH] longitude latitude member [...]
pub(super) fn geoadd(on: &mut Call) -> CommandResult {
    let (mut add, mut places) =
        (vec![Bytes::from_static(b"ZADD"), on.args[1].clone()], &on.args[2..]);
    let (mut nx, mut xx) = (false, false);
    while let [option, rest @ ..] = places {
        if is(option, "nx") {
            nx = true;
        } else if is(option, "xx") {
            xx = true;
        } else if !is(option, "ch") {
            break;
        }
        add.push(option.clone());
        places = rest;
    }
    if !places.len().is_multiple_of(3) || nx && xx {
        return Err(SYNTAX);
    }
    for one in places.as_chunks::<3>().0 {
        let hash = hash_of(place(&one[0], &one[1])?, &LATITUDES);
        add.extend([hash.to_string().into(), one[2].clone()]);
    }
    Ok(on.call(&add))
}

fn place_of_member(
    set: &mut Collection,
    on: &mut Call,
    member: &[u8],
) -> Result<Option<Place>, CommandError> {
    Ok(set.score(on, member)?.map(|score| place_of(bits_of(score))))
}

/// GEODIST key member member [unit]
pub(super) fn geodist(on: &mut Call) -> CommandResult {
    let unit = match &on.args[4..] {
        [] => 1.0,
        [word] => unit(word)?,
        _ => return Err(SYNTAX),
    };
    let mut set = on.sorted(&on.args[1])?;
    let a = place_of_member(&mut set, on, &on.args[2])?;
    let b = place_of_member(&mut set, on, &on.args[3])?;
    Ok(match (a, b) {
        (Some(a), Some(b)) => four_places(distance_m(a, b) / unit),
        _ => Answer::Nil,
    })
}

/// GEOHASH and GEOPOS: key [member ...]
pub(super) fn geopos(on: &mut Call) -> CommandResult {
    let mut set = on.sorted(&on.args[1])?;
    set.prefetch(on, &on.args[2..], |set, on, member| set.score(on, member))?;
    let mut answers = Vec::new();
    for member in &on.args[2..] {
        answers.push(match (place_of_member(&mut set, on, member)?, on.name) {
            (Some(place), "geopos") => coordinates(place),
            (None, "geopos") => Answer::NilList,
            (Some(place), _) => Answer::Bytes(standard_hash(place)),
            (None, _) => Answer::Nil,
        });
    }
    Ok(Answer::List(answers))
}

/// The place as everybody else writes it: with latitudes up to the poles, eleven letters.
fn standard_hash(place: Place) -> Bytes {
    let hash = hash_of(place, &(-90.0..=90.0));
    let letter = |at| match at {
        10 => b'0', // Its bits are not known.
        at => ALPHABET[(hash >> (52 - 5 * (at + 1)) & 31) as usize],
    };
    (0..11).map(letter).collect()
}

/// What is searched, around which place.
#[derive(Clone, Copy)]
enum Shape {
    Circle(f64),
    /// Width and height.
    Box(f64, f64),
}

impl Shape {
    /// The distance of a place in it from its middle.
    fn distance_m(self, middle: Place, place: Place) -> Option<f64> {
        if let Shape::Box(width, height) = self {
            let beside = (middle.0, place.1);
            if north_south_m(place.1, middle.1) > height / 2.0
                || distance_m(place, beside) > width / 2.0
            {
                return None;
            }
        }
        let distance = distance_m(middle, place);
        match self {
            Shape::Circle(radius) if distance > radius => None,
            _ => Some(distance),
        }
    }

    /// Cells that cover it, as first and last hashes.
    fn cells(self, middle: Place) -> Vec<(u64, u64)> {
        let reach = match self {
            Shape::Circle(radius) => radius,
            Shape::Box(width, height) => width.hypot(height) / 2.0,
        } * 1.01;
        let high = (reach / EARTH_M).to_degrees();
        let (south, north) = (middle.1 - high, middle.1 + high);
        let narrow = south.abs().max(north.abs()).min(90.0).to_radians().cos();
        let wide = if narrow <= 0.01 { 360.0 } else { high / narrow };
        // Halve until a cell would be smaller than the shape: then few of them cover it.
        let mut steps = STEPS;
        while steps > 0
            && (360.0 / f64::from(1u32 << steps) < wide || 170.0 / f64::from(1u32 << steps) < high)
        {
            steps -= 1;
        }
        let rows = part(south.max(*LATITUDES.start()), &LATITUDES)
            ..=part(north.min(*LATITUDES.end()), &LATITUDES).min((1 << STEPS) - 1);
        let (left, all) = (STEPS - steps, 1i64 << steps);
        let column = |longitude: f64| {
            ((longitude + 180.0) / 360.0 * f64::from(1u32 << steps)).floor() as i64
        };
        let (west, east) = (column(middle.0 - wide), column(middle.0 + wide));
        let columns: Vec<i64> = match east - west >= all {
            true => (0..all).collect(),
            false => (west..=east).map(|column| column.rem_euclid(all)).collect(),
        };
        let mut cells = Vec::new();
        for row in rows.start() >> left..=rows.end() >> left {
            for column in &columns {
                let first = spread(row << left) | spread((*column as u32) << left) << 1;
                cells.push((first, first + (1 << (2 * left)) - 1));
            }
        }
        cells.sort_unstable();
        cells.dedup();
        cells
    }
}

/// What a search is told.
struct Search {
    middle: Option<Place>,
    shape: Option<(Shape, f64)>,
    distances: bool,
    hashes: bool,
    places: bool,
    /// Ascending, descending.
    sorted: Option<bool>,
    any: bool,
    most: usize,
    store: Option<Bytes>,
    store_distances: bool,
}

fn radius(radius: &[u8], unit_name: &[u8]) -> Result<(Shape, f64), CommandError> {
    let radius = double_or(radius, "ERR need numeric radius")?;
    if radius < 0.0 {
        return Err("ERR radius cannot be negative".into());
    }
    let unit = unit(unit_name)?;
    Ok((Shape::Circle(radius * unit), unit))
}

fn rectangle(width: &[u8], height: &[u8], unit_name: &[u8]) -> Result<(Shape, f64), CommandError> {
    let width = double_or(width, "ERR need numeric width")?;
    let height = double_or(height, "ERR need numeric height")?;
    if width < 0.0 || height < 0.0 {
        return Err("ERR height or width cannot be negative".into());
    }
    let unit = unit(unit_name)?;
    Ok((Shape::Box(width * unit, height * unit), unit))
}

/// GEOSEARCH, GEOSEARCHSTORE, GEORADIUS, GEORADIUSBYMEMBER and their read-only forms.
pub(super) fn search(on: &mut Call) -> CommandResult {
    let (new, args) = (on.name.starts_with("geosearch"), on.args);
    let store = on.name == "geosearchstore";
    let mut search = Search {
        middle: None,
        shape: None,
        distances: false,
        hashes: false,
        places: false,
        sorted: None,
        any: false,
        most: 0,
        store: store.then(|| args[1].clone()),
        store_distances: false,
    };
    let key = &args[if store { 2 } else { 1 }];
    let mut set = on.sorted(key)?;
    let unknown = CommandError::of("ERR could not decode requested zset member");
    let mut rest = match on.name {
        "georadius" | "georadius_ro" => {
            search.middle = Some(place(&args[2], &args[3])?);
            search.shape = Some(radius(&args[4], &args[5])?);
            &args[6..]
        }
        "georadiusbymember" | "georadiusbymember_ro" => {
            if !set.is_empty() {
                let middle = place_of_member(&mut set, on, &args[2])?;
                search.middle = Some(middle.ok_or(unknown.clone())?);
                search.shape = Some(radius(&args[3], &args[4])?);
            }
            &args[5..]
        }
        _ => &args[if store { 3 } else { 2 }..],
    };
    let may_store = !new && !on.name.ends_with("_ro");
    let (mut from_member, mut from_place) = (false, false);
    while !rest.is_empty() {
        rest = match rest {
            [word, behind @ ..] if is(word, "withdist") => {
                search.distances = true;
                behind
            }
            [word, behind @ ..] if is(word, "withhash") => {
                search.hashes = true;
                behind
            }
            [word, behind @ ..] if is(word, "withcoord") => {
                search.places = true;
                behind
            }
            [word, behind @ ..] if is(word, "any") => {
                search.any = true;
                behind
            }
            [word, behind @ ..] if is(word, "asc") || is(word, "desc") => {
                search.sorted = Some(is(word, "asc"));
                behind
            }
            [word, most, behind @ ..] if is(word, "count") => {
                search.most = match integer(most)? {
                    most @ 1.. => most as usize,
                    _ => return Err("ERR COUNT must be > 0".into()),
                };
                behind
            }
            [word, target, behind @ ..]
                if may_store && (is(word, "store") || is(word, "storedist")) =>
            {
                (search.store, search.store_distances) =
                    (Some(target.clone()), is(word, "storedist"));
                behind
            }
            [word, member, behind @ ..] if new && !from_place && is(word, "frommember") => {
                if !set.is_empty() {
                    let middle = place_of_member(&mut set, on, member)?;
                    search.middle = Some(middle.ok_or(unknown.clone())?);
                }
                from_member = true;
                behind
            }
            [word, longitude, latitude, behind @ ..]
                if new && !from_member && is(word, "fromlonlat") =>
            {
                search.middle = Some(place(longitude, latitude)?);
                from_place = true;
                behind
            }
            [word, size, unit, behind @ ..]
                if new
                    && !matches!(search.shape, Some((Shape::Box(..), _)))
                    && is(word, "byradius") =>
            {
                search.shape = Some(radius(size, unit)?);
                behind
            }
            [word, width, height, unit, behind @ ..]
                if new
                    && !matches!(search.shape, Some((Shape::Circle(_), _)))
                    && is(word, "bybox") =>
            {
                search.shape = Some(rectangle(width, height, unit)?);
                behind
            }
            [word, behind @ ..] if store && is(word, "storedist") => {
                search.store_distances = true;
                behind
            }
            _ => return Err(SYNTAX),
        };
    }
    if search.store.is_some() && (search.distances || search.hashes || search.places) {
        let what = if store { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
        return Err(format!(
            "ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
        )
        .into());
    }
    let name = String::from_utf8_lossy(&args[0]).into_owned();
    if new && !from_member && !from_place {
        let text = "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ";
        return Err((text.to_owned() + &name).into());
    }
    if new && search.shape.is_none() {
        let text = "ERR exactly one of BYRADIUS and BYBOX can be specified for ";
        return Err((text.to_owned() + &name).into());
    }
    if search.any && search.most == 0 {
        return Err("ERR the ANY argument requires COUNT argument".into());
    }
    let found = match (search.middle, search.shape) {
        (Some(middle), Some((shape, _))) if !set.is_empty() => {
            search.find(on, &mut set, middle, shape)?
        }
        _ => Vec::new(),
    };
    search.answer(on, found)
}

/// A member with its score and its distance in metres.
type Found = (Bytes, f64, f64);

impl Search {
    fn find(
        &self,
        on: &mut Call,
        set: &mut Collection,
        middle: Place,
        shape: Shape,
    ) -> Result<Vec<Found>, CommandError> {
        let mut found: Vec<Found> = Vec::new();
        'cells: for (first, last) in shape.cells(middle) {
            let cell = Scores { min: (first as f64, false), max: (last as f64, false) };
            let (from, count) = cell.places(set, on)?;
            for (member, score) in set.rated(on, from, count)? {
                if let Some(distance) = shape.distance_m(middle, place_of(bits_of(score))) {
                    found.push((member, score, distance));
                    if self.any && found.len() >= self.most {
                        break 'cells;
                    }
                }
            }
        }
        let ascending = self.sorted.or((self.most > 0 && !self.any).then_some(true));
        if let Some(ascending) = ascending {
            found.sort_by(|a, b| match ascending {
                true => a.2.total_cmp(&b.2),
                false => b.2.total_cmp(&a.2),
            });
        }
        if self.most > 0 {
            found.truncate(self.most);
        }
        Ok(found)
    }

    fn answer(self, on: &mut Call, found: Vec<Found>) -> CommandResult {
        let unit = self.shape.map_or(1.0, |(_, unit)| unit);
        if let Some(target) = &self.store {
            let score = |(member, score, distance): Found| match self.store_distances {
                true => (member, distance / unit),
                false => (member, score),
            };
            return sorted::store(on, target, found.into_iter().map(score).collect());
        }
        let plain = !self.distances && !self.hashes && !self.places;
        let answers = found.into_iter().map(|(member, score, distance)| {
            let member = Answer::Bytes(member);
            if plain {
                return member;
            }
            let mut answer = vec![member];
            answer.extend(self.distances.then(|| four_places(distance / unit)));
            answer.extend(self.hashes.then_some(Answer::Integer(score as i64)));
            answer.extend(self.places.then(|| coordinates(place_of(bits_of(score)))));
            Answer::List(answer)
        });
        Ok(Answer::List(answers.collect()))
    }
}
