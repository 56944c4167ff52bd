//! Finds out which time zone the source's system is in.
//!
//! A server tells only an abbreviation such as `CST`, which several zones share. So the source is
//! asked for its offset from UTC in each week that a TIMESTAMP can hold. A zone with the same
//! offsets is accepted if the source also changes its offset at the same seconds.

use super::connection::Connection;
use sql_types::{DateTime, Error, Result, TimeZone};

const WEEK_SECONDS: i64 = 7 * 86_400;
/// How many instants one query asks about.
const INSTANTS_MAX: usize = 500;
/// These come before other names of the same rules, such as `Arctic/Longyearbyen`.
const FAMILIAR: &str = "Europe/Berlin Europe/Paris Europe/London Europe/Amsterdam Europe/Zurich \
    America/Chicago America/Los_Angeles America/Toronto Asia/Shanghai Asia/Kolkata Australia/Sydney";

/// An offset such as `+08:00` or a name such as `Asia/Shanghai`, if one has the source's rules.
/// `preferred` wins if several zones have those rules.
pub async fn identify(
    connection: &mut Connection,
    preferred: Option<TimeZone>,
) -> Result<Option<String>> {
    connection.query("SET time_zone = 'SYSTEM'").await?;
    let weeks = Vec::from_iter((1..=i64::from(i32::MAX) / WEEK_SECONDS).map(|n| n * WEEK_SECONDS));
    let weekly = offsets_there(connection, &weeks).await?;
    let (sign, minutes) = (if weekly[0] < 0 { '-' } else { '+' }, weekly[0].abs() / 60);
    let fixed = TimeZone::parse(&format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60)).ok();
    let agrees = |zone: &TimeZone, instants: &[i64], offsets: &[i64]| {
        instants.iter().map(|second| offset(zone, *second)).eq(offsets.iter().copied())
    };
    let familiar = FAMILIAR.split(' ').filter_map(|name| TimeZone::parse(name).ok());
    let all = preferred.into_iter().chain(fixed).chain(familiar).chain(TimeZone::all_named());
    let candidates = Vec::from_iter(all.filter(|zone| agrees(zone, &weeks, &weekly)));
    for zone in candidates {
        let changes = weeks.windows(2).filter_map(|pair| change_between(&zone, pair[0], pair[1]));
        let instants = Vec::from_iter(changes.flat_map(|second| [second - 1, second]));
        if agrees(&zone, &instants, &offsets_there(connection, &instants).await?) {
            return Ok(Some(zone.to_string()));
        }
    }
    Ok(None)
}

/// The source's offsets in seconds, at instants that are given in seconds since 1970.
async fn offsets_there(connection: &mut Connection, instants: &[i64]) -> Result<Vec<i64>> {
    let mut offsets = Vec::new();
    for chunk in instants.chunks(INSTANTS_MAX) {
        let item = |at| format!("TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME({at})) - {at}");
        let query = format!("SELECT {}", Vec::from_iter(chunk.iter().map(item)).join(", "));
        let cells = connection.query(&query).await?.concat();
        offsets.extend(cells.iter().filter_map(|cell| cell.parse::<i64>().ok()));
    }
    if offsets.len() != instants.len() {
        return Err(Error::new(2027, "The source did not tell the offsets of its time zone"));
    }
    Ok(offsets)
}

fn offset(zone: &TimeZone, second: i64) -> i64 {
    zone.to_local(DateTime::from_unix_micros(second * 1_000_000)).unix_micros() / 1_000_000 - second
}

/// The first second that has the offset of `late`, if `early` has another.
fn change_between(zone: &TimeZone, mut early: i64, mut late: i64) -> Option<i64> {
    let after = Some(offset(zone, late)).filter(|after| *after != offset(zone, early))?;
    while early + 1 < late {
        let middle = early.midpoint(late);
        *if offset(zone, middle) == after { &mut late } else { &mut early } = middle;
    }
    Some(late)
}
