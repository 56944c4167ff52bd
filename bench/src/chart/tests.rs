//! The tests of this module, and the helpers that other tests share.

use super::*;

/// Whether tags nest as they should, attributes are quoted and no number is missing.
pub fn assert_well_formed(svg: &str) {
    let mut open: Vec<String> = vec![];
    let mut rest = svg;
    while let Some(at) = rest.find('<') {
        assert!(!rest[..at].contains('>') || open.last().is_some_and(|tag| tag == "style"));
        let end = rest[at..].find('>').expect("a tag that ends") + at;
        let tag = &rest[at + 1..end];
        rest = &rest[end + 1..];
        if let Some(name) = tag.strip_prefix('/') {
            assert_eq!(open.pop().as_deref(), Some(name), "{tag}");
            continue;
        }
        assert_eq!(tag.matches('"').count() % 2, 0, "{tag}");
        if !tag.ends_with('/') {
            open.push(tag.split(' ').next().unwrap_or_default().to_owned());
        }
    }
    assert!(open.is_empty() && rest.trim().is_empty(), "{open:?}");
    assert!(!svg.contains("NaN") && !svg.contains("inf"), "a number is missing");
}

#[test]
fn numbers_are_short() {
    for (number, text) in [
        (0.0, "0"),
        (0.0042, "0.0042"),
        (1.0, "1"),
        (2.5, "2.5"),
        (36.04, "36"),
        (500.0, "500"),
        (1_234.0, "1234"),
        (36_558.0, "36.6 k"),
        (100_000.0, "100 k"),
        (1_500_000.0, "1.5 M"),
    ] {
        assert_eq!(short(number), text);
    }
}

#[test]
fn names_cannot_break_out() {
    let mut svg = Svg::new("a < b & \"c\"", "");
    svg.grow(10.0);
    let svg = svg.finish();
    assert_well_formed(&svg);
    assert!(svg.contains("a &lt; b &amp; &quot;c&quot;"));
}
