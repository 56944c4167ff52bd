//! What a misspelled name was meant to be.

/// The candidate closest to `word`, if one is close enough to be what was meant.
///
/// A name that only lacks its unit counts as close: `retention` for `retention_bytes`.
pub fn nearest<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let allowed = (word.chars().count() / 3).max(1);
    let shortened =
        |candidate: &str| candidate.strip_prefix(word).is_some_and(|rest| rest.starts_with('_'));
    candidates
        .map(|candidate| match shortened(candidate) {
            true => (1, candidate),
            false => (strsim::osa_distance(word, candidate), candidate),
        })
        .filter(|(distance, _)| *distance <= allowed)
        .min()
        .map(|(_, candidate)| candidate)
}

/// Advice for a word that is none of the candidates: the nearest one, or else all of them.
pub fn advice(word: &str, candidates: &[&str]) -> String {
    match nearest(word, candidates.iter().copied()) {
        Some(name) => format!("did you mean `{name}`?"),
        None => format!("expected one of {}", candidates.join(", ")),
    }
}
