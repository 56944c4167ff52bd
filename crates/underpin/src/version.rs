//! What `underpin --version` prints.

/// The number of the newest layout of logs and tables that this build writes. Once it is released, a
/// data directory of it is kept in `e2e/tests/e2e/stored`.
const DATA_FORMAT: u32 = 16;

/// The version, and after it the commit and the data format. Scripts read the first word.
pub fn long() -> String {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("UNDERPIN_COMMIT"));
    format!("{version} (commit {commit}, data format {DATA_FORMAT})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_kept_of_the_last_data_format_that_was_released() {
        let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../../e2e/tests/e2e/stored");
        let formats = std::fs::read_dir(stored).unwrap().filter_map(|entry| {
            let name = entry.unwrap().file_name().into_string().unwrap();
            name.strip_prefix("format-")?.strip_suffix(".tar.gz")?.parse::<u32>().ok()
        });
        assert!(formats.max().is_some_and(|kept| kept == DATA_FORMAT || kept + 1 == DATA_FORMAT));
    }
}
