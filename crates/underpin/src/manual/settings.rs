//! The reference of a node's settings.

use super::cell;
use crate::config::settings::{Kind, SETTINGS, Setting, sections};
use kit::settings::Kind::{Bytes, Choice, List, Number};
use kit::settings::Scope;

const INTRODUCTION: &str = "\
A node reads its settings from a TOML file, `underpin.toml` unless `--config` names another. The \
environment variable `UNDERPIN_SECTION__KEY` overrides the file, and `--set section.key=value` \
overrides both. A change of these takes effect when the node restarts.

The column \"kept by\" says which settings the cluster can also store, with `underpin config set`. A \
stored value takes effect at once, and only `--set` overrides it. See \
[Settings](../guide/settings.md), also for what a restore does with each kind.

An unknown key is an error. A path in the file is relative to the file. A size is a number of bytes \
or a string such as `\"4 MiB\"`. `underpin config check` validates a file, and \
`underpin config show --origin` prints the effective values.
";

/// The whole page, without its title.
pub fn markdown() -> String {
    let mut page = INTRODUCTION.to_owned();
    for section in sections() {
        page += &format!("\n## [{section}]\n\n");
        page += "| key | type | default | kept by | meaning |\n| --- | --- | --- | --- | --- |\n";
        page.extend(SETTINGS.iter().filter(|setting| setting.section == section).map(row));
    }
    page
}

fn row(Setting { key, kind, default, about, declared, .. }: &Setting) -> String {
    let default = if default.is_empty() { "none".to_owned() } else { format!("`{default}`") };
    let keeper = match declared.map_or(Scope::Node, |it| it.scope) {
        Scope::Cluster => "cluster",
        Scope::Protective => "cluster, protective",
        Scope::NeverRestored => "cluster, never restored",
        Scope::Node => "node",
    };
    let aliases = declared.iter().flat_map(|it| it.aliases);
    let aliases = aliases.map(|it| format!(" In {}, it is `{}`.", it.protocol.name(), it.name));
    let meaning = cell(&(about.join(" ") + &String::from_iter(aliases)));
    format!("| `{key}` | {} | {default} | {keeper} | {meaning} |\n", describe(*kind))
}

fn describe(kind: Kind) -> String {
    match kind {
        Kind::Plain(Number(least, most)) => format!("integer, {least} to {most}"),
        Kind::Plain(Bytes(least, most)) => format!("size, {} to {}", size(least), size(most)),
        Kind::Address => "`host:port`".to_owned(),
        Kind::Path => "path".to_owned(),
        Kind::Cluster => "32 hexadecimal digits".to_owned(),
        Kind::Peers => "table of node number and `host:port`".to_owned(),
        Kind::Plain(List(_)) => "list of strings".to_owned(),
        Kind::Plain(Choice(words)) => format!("`{}`", words.join("`, `")),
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
