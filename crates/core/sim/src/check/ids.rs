//! Whether ids are unique, and those of a strict namespace in order.

/// Ids that a client was given in one answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taken {
    /// When they were asked for.
    pub invoked: u64,
    /// When they came.
    pub returned: u64,
    /// At least one.
    pub ids: Vec<u64>,
}

/// Checks all ids of a namespace; how many there were. In a strict one, ids that were asked for after
/// others had come are larger.
pub fn check(taken: &[Taken], strict: bool) -> Result<u64, String> {
    let mut all: Vec<u64> = taken.iter().flat_map(|taken| &taken.ids).copied().collect();
    all.sort_unstable();
    if let Some(twice) = all.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(format!("{} was given out twice", twice[0]));
    }
    for Taken { ids, .. } in taken {
        if !ids.is_sorted() {
            return Err(format!("one answer has {ids:?}"));
        }
    }
    if strict {
        check_order(taken)?;
    }
    Ok(all.len() as u64)
}

fn check_order(taken: &[Taken]) -> Result<(), String> {
    let first = taken.iter().map(|taken| (taken.invoked, false, taken.ids[0]));
    let last = taken.iter().map(|taken| (taken.returned, true, taken.ids[taken.ids.len() - 1]));
    match super::out_of_order(first.chain(last).collect()) {
        None => Ok(()),
        Some((at, id, reached)) => Err(format!("{id}, asked for at {at}, came after {reached}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(invoked: u64, returned: u64, ids: &[u64]) -> Taken {
        Taken { invoked, returned, ids: ids.to_vec() }
    }

    #[test]
    fn an_id_that_comes_twice_is_found() {
        assert_eq!(check(&[taken(1, 5, &[3, 4]), taken(2, 3, &[1, 2])], true), Ok(4));
        assert!(check(&[taken(1, 2, &[3, 4]), taken(3, 4, &[4])], false).is_err());
        assert!(check(&[taken(1, 2, &[4, 3])], false).is_err());
    }

    #[test]
    fn order_counts_where_one_request_follows_another() {
        let late = [taken(1, 2, &[5]), taken(3, 4, &[1])];
        assert_eq!(check(&late, false), Ok(2));
        assert!(check(&late, true).is_err());
        assert_eq!(check(&[taken(1, 4, &[5]), taken(3, 5, &[1])], true), Ok(2), "at a time");
    }
}
