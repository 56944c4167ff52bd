//! What gives other results after a move although all rows are equal.

use super::plan::{Item, Plan};

/// The source's variables that decide which words a search finds, with their fixed values here.
const SEARCH_SETTINGS: [(&str, &str); 5] = [
    ("innodb_ft_min_token_size", "3"),
    ("innodb_ft_max_token_size", "84"),
    ("ngram_token_size", "2"),
    ("innodb_ft_enable_stopword", "ON"),
    ("innodb_ft_server_stopword_table", ""),
];
/// Those on which stored programs rely, with their defaults here.
const PROGRAM_SETTINGS: [(&str, &str); 2] =
    [("group_concat_max_len", "1024"), ("max_sp_recursion_depth", "0")];

/// Asks for those variables.
pub fn question() -> String {
    let names = SEARCH_SETTINGS.iter().chain(&PROGRAM_SETTINGS).map(|it| format!("'{}'", it.0));
    format!("SHOW GLOBAL VARIABLES WHERE Variable_name IN ({})", Vec::from_iter(names).join(", "))
}

/// Returns a name and an effect for each difference. `variables` answer [`question`].
pub fn find(plan: &Plan, variables: &[Vec<String>], is_mariadb: bool) -> Vec<(String, String)> {
    let differing = |settings: &[(&str, &str)]| {
        let pairs = variables.iter().filter_map(|row| row.first_chunk::<2>());
        let differs = |[name, value]: &&[String; 2]| {
            settings.iter().any(|(own, here)| own == name && here != value)
        };
        Vec::from_iter(pairs.filter(differs).cloned())
    };
    let is_searched = |item: &&Item| String::from_utf8_lossy(&item.definition).contains("FULLTEXT");
    let (searched, mut found) = (Vec::from_iter(plan.items.iter().filter(is_searched)), Vec::new());
    for [name, value] in differing(&SEARCH_SETTINGS).into_iter().filter(|_| !searched.is_empty()) {
        let effect = format!(
            "{name} is {value} there and has its default here, so searches find other rows"
        );
        found.push((name, effect));
    }
    for item in searched.iter().filter(|item| !item.object.has_snapshots) {
        let name = format!("{}.{}", item.object.name.database, item.object.name.name);
        let effect = format!("{name} is searched by InnoDB's rules here, which find other rows");
        found.push((name, effect));
    }
    let has_programs = !plan.programs.is_empty();
    for [name, value] in differing(&PROGRAM_SETTINGS).into_iter().filter(|_| has_programs) {
        let effect = format!("{name} is {value} there; if programs rely on that, set it here too");
        found.push((name, effect));
    }
    if is_mariadb && (has_programs || plan.items.iter().any(|item| item.object.is_view)) {
        let effect = "views and stored programs get MySQL 8.4's meaning here. JSON functions, \
                      regular expressions, the default collation of utf8mb4 and the rounding of \
                      fractions of a second differ from MariaDB's, so test their results";
        found.push(("MariaDB".into(), effect.into()));
    }
    found
}
