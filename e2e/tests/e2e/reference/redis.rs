//! The reference of the Redis commands that Redis does not have.

use super::{code_list, root};
use std::collections::BTreeMap;
use underpin_e2e::cluster::Dev;
use underpin_e2e::resp::{self, Reply};

const DESCRIPTIONS: &str = "crates/core/gateway/src/resp/commands.md";

const INTRODUCTION: &str = "\
Any Redis client can send these commands, for example with `execute_command` in redis-py or `call` \
in ioredis. [Redis compatibility](../compat/redis.md) covers the standard commands and the errors. \
A map is returned as an array of names and values in RESP2.
";

pub fn markdown(dev: &Dev) -> String {
    let ask = |words: &[&str]| resp::reply(dev.addresses()[0], words);
    let file = std::fs::read_to_string(root().join(DESCRIPTIONS)).unwrap();
    let mut descriptions: BTreeMap<&str, &str> =
        file.split("\n## ").skip(1).filter_map(|section| section.split_once('\n')).collect();

    let mut page = INTRODUCTION.to_owned();
    for command in ask(&["COMMAND", "DOCS"]).items().as_chunks::<2>().0 {
        let (name, docs) = (command[0].text().to_uppercase(), &command[1]);
        if docs.field("group").map(Reply::text).as_deref() != Some("underpin") {
            continue;
        }
        let summary = docs.field("summary").map(Reply::text).unwrap_or_default();
        let description = descriptions.remove(name.as_str()).unwrap_or(&summary);
        page += &format!("\n## {name}\n\n{}\n", description.trim());
        let info = ask(&["COMMAND", "INFO", &name]);
        let categories = info.items()[0].items()[6].items();
        page += &format!("\nACL categories: {}.\n", code_list(categories.iter().map(Reply::text)));
    }
    let unknown: Vec<_> = descriptions.keys().collect();
    assert!(unknown.is_empty(), "{DESCRIPTIONS} describes commands that do not exist: {unknown:?}");
    page
}
