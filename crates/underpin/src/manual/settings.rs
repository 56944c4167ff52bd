//! The reference of a node's settings.

use super::cell;
use crate::config::settings::{Kind, SETTINGS, Setting, sections};

const INTRODUCTION: &str = "\
A node reads its settings from a TOML file, `underpin.toml` unless `--config` names another. The \
environment variable `UNDERPIN_SECTION__KEY` overrides the file, and `--set section.key=value` \
overrides both. A change takes effect when the node restarts.

An unknown key is an error. A path in the file is relative to the file. A size is a number of bytes \
or a string such as `\"4 MiB\"`. `underpin config check` validates a file, and \
`underpin config show --origin` prints the effective values.
";

/// The whole page, without its title.
pub fn markdown() -> String {
    let mut page = INTRODUCTION.to_owned();
    for section in sections() {
        page += &format!("\n## [{section}]\n\n");
        page += "| key | type | default | meaning |\n| --- | --- | --- | --- |\n";
        page.extend(SETTINGS.iter().filter(|setting| setting.section == section).map(row));
    }
    page
}

fn row(Setting { key, kind, default, about, .. }: &Setting) -> String {
    let default = if default.is_empty() { "none".to_owned() } else { format!("`{default}`") };
    format!("| `{key}` | {} | {default} | {} |\n", describe(*kind), cell(&about.join(" ")))
}

fn describe(kind: Kind) -> String {
    match kind {
        Kind::Number(least, most) => format!("integer, {least} to {most}"),
        Kind::Bytes(least, most) => format!("size, {} to {}", size(least), size(most)),
        Kind::Address => "`host:port`".to_owned(),
        Kind::Path => "path".to_owned(),
        Kind::Cluster => "32 hexadecimal digits".to_owned(),
        Kind::Peers => "table of node number and `host:port`".to_owned(),
        Kind::List(_) => "list of strings".to_owned(),
        Kind::Choice(words) => format!("`{}`", words.join("`, `")),
        _ => "string".to_owned(),
    }
}

/// A size in the largest unit that divides it.
fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(bits, _)| bytes != 0 && bytes.trailing_zeros() >= *bits) {
        Some((bits, unit)) => format!("{} {unit}", bytes >> bits),
        None => bytes.to_string(),
    }
}
