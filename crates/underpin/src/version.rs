//! What `underpin --version` prints.

/// The number of the newest layout of logs and tables that this build writes. It rises with each
/// data directory that is added to `e2e/tests/e2e/stored`.
const DATA_FORMAT: u32 = 13;

/// The version, and after it the commit and the data format. Scripts read the first word.
pub fn long() -> String {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("UNDERPIN_COMMIT"));
    format!("{version} (commit {commit}, data format {DATA_FORMAT})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_format_is_the_newest_of_which_a_directory_is_kept() {
        let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../../e2e/tests/e2e/stored");
        let formats = std::fs::read_dir(stored).unwrap().filter_map(|entry| {
            let name = entry.unwrap().file_name().into_string().unwrap();
            name.strip_prefix("format-")?.strip_suffix(".tar.gz")?.parse::<u32>().ok()
        });
        assert_eq!(formats.max(), Some(DATA_FORMAT));
    }
}
