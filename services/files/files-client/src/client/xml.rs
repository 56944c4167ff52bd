//! The fields of a node's answers. They have no attributes, comments or nested namesakes.

/// The contents of the elements with this name.
pub fn elements<'a>(xml: &'a str, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let (open, close, mut rest) = (format!("<{name}>"), format!("</{name}>"), xml);
    std::iter::from_fn(move || {
        let content;
        (content, rest) = rest.split_once(&open)?.1.split_once(&close)?;
        Some(content)
    })
}

/// The text of the first element with this name, or an empty one.
pub fn text(xml: &str, name: &str) -> String {
    let raw = elements(xml, name).next().unwrap_or_default();
    quick_xml::escape::unescape(raw).unwrap_or(raw.into()).into_owned()
}

/// Whether a body is an error document.
pub fn is_error(body: &[u8]) -> bool {
    let text = str::from_utf8(body).unwrap_or_default();
    text.split_once("?>").map_or(text, |(_, root)| root).trim_start().starts_with("<Error>")
}
