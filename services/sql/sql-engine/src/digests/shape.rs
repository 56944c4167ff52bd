//! Reduces a statement to its shape, which MySQL calls the digest text.
//!
//! Comments go, literals become `?`, and lists of literals are collapsed. Keywords are written as
//! MySQL writes them, which is sometimes by a synonym.

use sql_query::syntax::{Token, Word, byte_range, tokens};
use sql_types::SqlMode;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

/// The rest of a longer statement does not count.
const READ_MAX: usize = 16 << 10;
const KEYWORD_LENGTH_MAX: usize = 40;
const MORE_ROWS: &str = " /* , ... */";

/// These are keywords only before a parenthesis.
const FUNCTIONS: &str = "ADDDATE BIT_AND BIT_OR BIT_XOR CAST COUNT CURDATE CURTIME DATE_ADD \
    DATE_SUB EXTRACT GROUP_CONCAT JSON_ARRAYAGG JSON_OBJECTAGG MAX MIN NOW POSITION STD \
    STDDEV_SAMP SUBDATE SUBSTR SUBSTRING SUM SYSDATE TRIM VARIANCE VAR_SAMP";
const SYNONYMS: &str = "BIGINT=INT8 CHAR=CHARACTER COLUMNS=FIELDS CURRENT_DATE=CURDATE \
    CURRENT_TIME=CURTIME CURRENT_TIMESTAMP=NOW DATABASE=SCHEMA DATABASES=SCHEMAS DAY=SQL_TSI_DAY \
    DISTINCT=DISTINCTROW DOUBLE=FLOAT8 FLOAT=FLOAT4 HOUR=SQL_TSI_HOUR INT=INTEGER LOCALTIME=NOW \
    LOCALTIMESTAMP=NOW MEDIUMINT=MIDDLEINT MINUTE=SQL_TSI_MINUTE MONTH=SQL_TSI_MONTH \
    QUARTER=SQL_TSI_QUARTER REGEXP=RLIKE SECOND=SQL_TSI_SECOND SUBSTR=SUBSTRING USER=SYSTEM_USER \
    VARCHAR=VARCHARACTER WEEK=SQL_TSI_WEEK YEAR=SQL_TSI_YEAR";
/// A sign after one of these belongs to its number. MySQL keeps it after a comparison.
const BEFORE_SIGNS: &str = "( , + - * / % & | ^ << >> && || AND BETWEEN CASE DIV ELSEIF IF \
    INTERVAL LIKE MOD NOT OR RETURN RLIKE SELECT UNTIL WHEN WHILE XOR";

/// The keywords of MySQL 8.4, with spaces between them.
pub const MYSQL_KEYWORDS: &str = include_str!("keywords.txt");

/// Each keyword with how it is written, and whether it needs a parenthesis after it.
static KEYWORDS: LazyLock<HashMap<&str, (&str, bool)>> = LazyLock::new(|| {
    let plain = MYSQL_KEYWORDS.split_ascii_whitespace();
    let mut all = HashMap::from_iter(plain.map(|word| (word, (word, false))));
    all.extend(FUNCTIONS.split(' ').map(|word| (word, (word, true))));
    for (word, synonym) in SYNONYMS.split(' ').filter_map(|pair| pair.split_once('=')) {
        all.entry(word).or_insert((word, false)).0 = synonym;
    }
    all.remove("TYPE");
    all
});

/// What the statements that differ only in their values have in common.
pub struct Shape {
    /// Each piece follows a space.
    text: String,
    /// It is the same only within one process.
    pub(super) hash: u64,
}

impl Shape {
    /// The shape of a statement that has been parsed without an error.
    pub fn of(statement: &[u8], mode: SqlMode) -> Shape {
        let read = &statement[..statement.len().min(READ_MAX)];
        let mut text = String::with_capacity(2 * read.len().min(512));
        for token in tokens(read, mode).map_while(Result::ok) {
            let (range, text) = (byte_range(&token), &mut text);
            match &token.token {
                Token::Word(word) => push_word(text, word, read.get(range.end) == Some(&b'(')),
                Token::Number(_) => {
                    drop_signs(text);
                    push_value(text);
                }
                Token::SingleQuotedString(_)
                | Token::ByteString(_)
                | Token::HexStringLiteral(_)
                | Token::BitStringLiteral(_)
                | Token::Placeholder(_) => push_value(text),
                Token::RParen => close(text),
                Token::Neq => text.push_str(" !="),
                _ => text.extend([" ", str::from_utf8(&read[range]).unwrap_or_default()]),
            }
        }
        while strip(&mut text, " ;") {}
        if read.len() < statement.len() {
            end_early(&mut text);
        }
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        Shape { text, hash: hasher.finish() }
    }

    /// The statement without its values.
    pub fn text(&self) -> &str {
        self.text.trim_start()
    }
}

fn push_word(text: &mut String, word: &Word, is_called: bool) {
    let name = &*word.value;
    let keyword = keyword(name).filter(|(_, needs_call)| is_called || !needs_call);
    match (word.quote_style, keyword) {
        (Some('@'), _) => text.push_str(" @?"),
        (Some('$'), Some((keyword, _))) => text.extend([" @@", keyword]),
        (Some('$'), None) => text.extend([" @@`", name, "`"]),
        (None, Some(("NULL", _))) if !text.ends_with(" IS") && !text.ends_with(" NOT") => {
            push_value(text);
        }
        (None, Some((keyword, _))) => text.extend([" ", keyword]),
        (None, None) if ["_utf8", "_binary", "_latin1"].iter().any(|it| name.starts_with(it)) => {
            text.push_str(" (_charset)");
        }
        _ => text.extend([" `", name, "`"]),
    }
}

fn keyword(word: &str) -> Option<(&'static str, bool)> {
    let mut buffer = [0; KEYWORD_LENGTH_MAX];
    let upper = buffer.get_mut(..word.len())?;
    upper.copy_from_slice(word.as_bytes());
    upper.make_ascii_uppercase();
    KEYWORDS.get(str::from_utf8(upper).ok()?).copied()
}

fn drop_signs(text: &mut String) {
    while let Some(before) = text.strip_suffix(" -").or_else(|| text.strip_suffix(" +"))
        && BEFORE_SIGNS.split(' ').any(|it| before.rsplit(' ').next() == Some(it))
    {
        text.truncate(text.len() - 2);
    }
}

fn push_value(text: &mut String) {
    let is_listed = strip(text, " ?, ... ,") || strip(text, " ? ,");
    text.push_str(if is_listed { " ?, ..." } else { " ?" });
}

/// Adds a closing parenthesis, and collapses a row of values with the rows before it.
fn close(text: &mut String) {
    let row = match () {
        () if strip(text, " ( ?, ...") => " (...)",
        () if strip(text, " ( ?") => " (?)",
        () => return text.push_str(" )"),
    };
    let before = text.strip_suffix(" ,").map(|it| it.strip_suffix(MORE_ROWS).unwrap_or(it));
    match before.filter(|it| it.ends_with(row)).map(str::len) {
        Some(length) => {
            text.truncate(length);
            text.push_str(MORE_ROWS);
        }
        None if text.ends_with(" IN") => text.push_str(" (...)"),
        None => text.push_str(row),
    }
}

/// Drops what depends on where in a long list of values the reading has stopped.
fn end_early(text: &mut String) {
    let endings = [" ?", " ?, ...", " ,", " (", " -", " (_charset)"];
    if let Some(at) = text.rfind(MORE_ROWS).filter(|at| !text[at + MORE_ROWS.len()..].contains(')'))
    {
        text.truncate(at + MORE_ROWS.len());
    }
    while endings.iter().any(|ending| strip(text, ending)) {}
    text.push_str(" ...");
}

fn strip(text: &mut String, ending: &str) -> bool {
    let length = text.strip_suffix(ending).map(str::len);
    length.inspect(|length| text.truncate(*length)).is_some()
}
