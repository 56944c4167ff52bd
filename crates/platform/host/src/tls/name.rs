//! A certificate's common name and its expiry (RFC 5280, sections 4.1, 4.1.2.4 and 4.1.2.5).

/// The tag of a certificate's version, which may be left out.
const VERSION: u8 = 0xa0;
/// The object identifier 2.5.4.3.
const COMMON_NAME: (u8, &[u8]) = (0x06, &[0x55, 4, 3]);
/// The tags of UTF8String, PrintableString and IA5String.
const TEXTS: [u8; 3] = [0x0c, 0x13, 0x16];

/// Of a certificate in DER that has been verified. One with several names is nobody's.
pub(super) fn common_name(certificate: &[u8]) -> Option<&[u8]> {
    let (_, whole) = items(certificate).next()?;
    let (_, signed) = items(whole).next()?;
    // Serial number, algorithm, issuer and validity come before it.
    let (_, subject) = items(signed).skip_while(|(tag, _)| *tag == VERSION).nth(4)?;
    let mut names = items(subject).flat_map(|(_, set)| items(set)).filter_map(|(_, attribute)| {
        let mut parts = items(attribute);
        if parts.next()? == COMMON_NAME { parts.next() } else { None }
    });
    let (tag, name) = names.next()?;
    (TEXTS.contains(&tag) && names.next().is_none()).then_some(name)
}

/// The end of a certificate's validity, in seconds since the Unix epoch.
pub(super) fn not_after(certificate: &[u8]) -> Option<u64> {
    let (_, whole) = items(certificate).next()?;
    let (_, signed) = items(whole).next()?;
    let (_, validity) = items(signed).skip_while(|(tag, _)| *tag == VERSION).nth(3)?;
    let text = str::from_utf8(items(validity).nth(1)?.1).ok()?.strip_suffix('Z')?;
    let (year, rest) = text.split_at_checked(text.len().checked_sub("MMDDhhmmss".len())?)?;
    let year = match year.parse().ok()? {
        short @ 0..50 => 2000 + short,
        short @ 50..100 => 1900 + short,
        year => year,
    };
    let part = |at: usize| rest.get(2 * at..2 * at + 2)?.parse::<u8>().ok();
    let date = time::Date::from_calendar_date(year, part(0)?.try_into().ok()?, part(1)?).ok()?;
    let end = date.with_hms(part(2)?, part(3)?, part(4)?).ok()?;
    end.assume_utc().unix_timestamp().try_into().ok()
}

/// Tag and content of each value in a row of them.
fn items(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (tag, length, rest) = match bytes {
            [tag, length @ ..=0x7f, rest @ ..] | [tag, 0x81, length, rest @ ..] => {
                (*tag, u16::from(*length), rest)
            }
            [tag, 0x82, high, low, rest @ ..] => (*tag, u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (content, behind) = rest.split_at_checked(length.into())?;
        bytes = behind;
        Some((tag, content))
    })
}
