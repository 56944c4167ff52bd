//! Saves namespaces of ids, and creates them again. The module `counters` raises them.

use super::file::{Ids, Namespace, Part};
use base::Bytes;
use client::snowflake::{Layout, Policy, Recipe};
use client::{Client, Command, Error, Value};
use cmdline::Done;
use kit::cli::report::{Exit, Failed};

/// Copies all namespaces.
pub fn save(client: &mut Client) -> Result<Vec<Part>, Failed> {
    let names = client.call(&Command::read(["ID.NAMES"])).map_err(Failed::call)?;
    let names = names.items().unwrap_or_default().iter().filter_map(Value::text);
    let read = |name: &str| Ok(Namespace { name: name.to_owned(), ids: ids(client, name)? });
    names.map(read).map(|namespace| namespace.map(Part::Namespace)).collect()
}

fn ids(client: &mut Client, name: &str) -> Result<Ids, Failed> {
    let info = client.call(&Command::read(["ID.INFO", name])).map_err(Failed::call)?;
    let number = |of: &Value, name| of.get(name).and_then(Value::integer).unwrap_or_default();
    if info.get("next").is_some() {
        let (next, strict) = (number(&info, "next") as u64, number(&info, "strict") != 0);
        return Ok(Ids::Ranges { next, strict });
    }
    // The recipe comes with a worker, who gives its number back after ten seconds without a word.
    let supply =
        client.call(&Command::repeatable(["ID.SUPPLY", name, "1"])).map_err(Failed::call)?;
    let recipe = supply.get("recipe").and_then(Value::bytes).map(Bytes::copy_from_slice);
    let recipe = recipe.ok_or_else(|| {
        Failed::new(
            Exit::Usage,
            format!("the cluster did not return the settings of the id namespace `{name}`"),
        )
    })?;
    Ok(Ids::Snowflake { recipe, epoch: number(&supply, "epoch") as u32 })
}

/// Creates a namespace as it was. One of ranges that exists stays, whatever its settings are.
pub fn create(client: &mut Client, Namespace { name, ids }: &Namespace) -> Done {
    let mut words = vec!["ID.CREATE".to_owned(), name.clone()];
    match ids {
        Ids::Ranges { next, strict } => {
            words.extend(["RANGES".into(), "FIRST".into(), next.to_string()]);
            words.extend(strict.then(|| "STRICT".to_owned()));
        }
        Ids::Snowflake { recipe, .. } => words.extend(snowflake(name, recipe.clone())?),
    }
    match (client.call(&Command::repeatable(words)), ids) {
        (Ok(_), _) | (Err(Error::Refused { .. }), Ids::Ranges { .. }) => Ok(()),
        (Err(error), _) => Err(Failed::call(error)),
    }
}

/// The next number of a namespace of ranges, if the cluster has that.
pub fn next_number(client: &mut Client, name: &str) -> Result<Option<u64>, Failed> {
    match client.call(&Command::read(["ID.INFO", name])) {
        Ok(info) => Ok(info.get("next").and_then(Value::integer).map(i64::cast_unsigned)),
        Err(Error::Refused { .. }) => Ok(None),
        Err(error) => Err(Failed::call(error)),
    }
}

/// The words that make a namespace of this recipe.
fn snowflake(name: &str, recipe: Bytes) -> Result<Vec<String>, Failed> {
    let Recipe { layout, policy } = Recipe::decode(recipe).map_err(|why| {
        Failed::new(
            Exit::Usage,
            format!(
                "the id namespace `{name}` has settings that this version does not know: {why}"
            ),
        )
    })?;
    // `BITS` and `START` replace everything else that a named layout has.
    let alike =
        |known: &Layout| (known.tick_ms, known.worker_last) == (layout.tick_ms, layout.worker_last);
    let known = Layout::NAMED.iter().find(|(_, known)| alike(known));
    let (word, _) = known.ok_or_else(|| {
        Failed::new(Exit::Usage, format!("the layout of ids of `{name}` has no name here"))
    })?;
    let mut words = ["SNOWFLAKE", "LAYOUT", word, "BITS"].map(str::to_owned).to_vec();
    let bits = [layout.time_bits, layout.worker_bits, layout.sequence_bits];
    words.extend(bits.map(|bits| bits.to_string()));
    words.extend(["START".into(), layout.start_ms.to_string()]);
    match policy {
        Policy::Wait { max_ms } => words.extend(["WAIT".into(), max_ms.to_string()]),
        Policy::Borrow { max_ms } => words.extend(["BORROW".into(), max_ms.to_string()]),
        Policy::Fail => words.push("FAIL".into()),
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recipe_becomes_the_words_that_make_it() {
        let words = |recipe: Recipe| snowflake("x", recipe.encode()).unwrap().join(" ");
        let layout = Layout { start_ms: 5, ..Layout::JAVASCRIPT };
        let recipe = Recipe { layout, policy: Policy::Wait { max_ms: 7 } };
        assert_eq!(words(recipe), "SNOWFLAKE LAYOUT javascript BITS 38 7 8 START 5 WAIT 7");
        let layout = Layout { time_bits: 40, worker_bits: 15, start_ms: 5, ..Layout::SONYFLAKE };
        let recipe = Recipe { layout, policy: Policy::Fail };
        assert_eq!(words(recipe), "SNOWFLAKE LAYOUT sonyflake BITS 40 15 8 START 5 FAIL");
        assert!(snowflake("x", Bytes::from_static(b"?")).is_err());
    }
}
