//! The common name of a certificate's subject (RFC 5280, sections 4.1 and 4.1.2.4).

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
