//! Patterns in which `*` stands for any characters and `?` for one.

/// A text of a policy, which may also have variables.
#[derive(Debug)]
pub struct Pattern(Vec<Token>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token {
    Literal(char),
    One,
    Any,
    /// The name of the request's user. Wildcards in it have no meaning.
    User,
}

impl Pattern {
    /// Returns `None` if it has an unknown variable.
    pub fn parse(mut text: &str, has_wildcards: bool) -> Option<Pattern> {
        let token = if has_wildcards { Token::of } else { Token::Literal };
        let mut tokens = Vec::new();
        while let Some((before, rest)) = text.split_once("${") {
            let (variable, after) = rest.split_once('}')?;
            tokens.extend(before.chars().map(token));
            tokens.push(match variable.to_ascii_lowercase().as_str() {
                "aws:username" | "aws:userid" => Token::User,
                "*" | "?" | "$" => Token::Literal(variable.chars().next()?),
                _ => return None,
            });
            text = after;
        }
        tokens.extend(text.chars().map(token));
        Some(Pattern(tokens))
    }

    /// A pattern with the user's name matches nothing for a client without a login.
    pub fn matches(&self, text: &str, user: Option<&str>) -> bool {
        let mut tokens = Vec::with_capacity(self.0.len());
        for token in &self.0 {
            match (token, user) {
                (Token::User, Some(user)) => tokens.extend(user.chars().map(Token::Literal)),
                (Token::User, None) => return false,
                _ => tokens.push(*token),
            }
        }
        matches(&tokens, text)
    }
}

impl Token {
    fn of(character: char) -> Token {
        match character {
            '*' => Token::Any,
            '?' => Token::One,
            other => Token::Literal(other),
        }
    }
}

/// Whether `text` matches a pattern without variables.
pub fn wildcard_matches(pattern: &str, text: &str) -> bool {
    matches(&Vec::from_iter(pattern.chars().map(Token::of)), text)
}

fn matches(pattern: &[Token], text: &str) -> bool {
    let text = Vec::from_iter(text.chars());
    let (mut in_pattern, mut in_text, mut last_star) = (0, 0, None);
    while in_text < text.len() {
        match (pattern.get(in_pattern), last_star) {
            (Some(Token::Any), _) => {
                in_pattern += 1;
                last_star = Some((in_pattern, in_text));
            }
            (Some(wanted), _) if [Token::One, Token::Literal(text[in_text])].contains(wanted) => {
                (in_pattern, in_text) = (in_pattern + 1, in_text + 1);
            }
            (_, Some((after_star, covered))) => {
                (in_pattern, in_text) = (after_star, covered + 1);
                last_star = Some((in_pattern, in_text));
            }
            (_, None) => return false,
        }
    }
    pattern[in_pattern..].iter().all(|rest| *rest == Token::Any)
}

#[cfg(test)]
mod tests {
    use super::{Pattern, wildcard_matches};

    #[test]
    fn wildcards_match_whole_texts() {
        for (pattern, text) in [("*", ""), ("a*c", "abcbc"), ("a?c", "aéc"), ("*.x/*", "a.b.x/")] {
            assert!(wildcard_matches(pattern, text), "{pattern} {text}");
        }
        for (pattern, text) in [("a", "ab"), ("a*c", "abcb"), ("?", ""), ("b*", "ab")] {
            assert!(!wildcard_matches(pattern, text), "{pattern} {text}");
        }
    }

    #[test]
    fn a_users_name_is_no_pattern() {
        let home = Pattern::parse("home/${aws:username}/*", true).unwrap();
        assert!(home.matches("home/a*/k", Some("a*")));
        assert!(!home.matches("home/ada/k", Some("a*")) && !home.matches("home//k", None));
    }
}
