//! The format of this folder's SQL files.
//!
//! A statement ends with a semicolon at the end of a line. `{N}` stands for N times the size.
//! Comments of the form `-- key: value` before a statement say more about it:
//!
//! | key | meaning |
//! | --- | --- |
//! | `rows` | An `INSERT` runs in batches, and `{batch}` is a table whose `n` counts up to this. |
//! | `name` | What a query is called. |
//! | `parameters` | The query is prepared, and measured with these numbers and strings. |
//! | `first parameters` | It runs with these before. |
//! | `mysql reads` | The rows that MySQL reads, where its counters leave them out. |

use mysql::Value;

const DATA: [&str; 3] =
    [include_str!("numbers.sql"), include_str!("trade_data.sql"), include_str!("web_data.sql")];
/// The title and the queries of each part of the benchmark.
pub const PARTS: [(&str, &str); 2] =
    [("Like TPC-H", include_str!("trade.sql")), ("Web applications", include_str!("web.sql"))];
/// The rows of the table `numbers`.
const BATCH_ROWS: u64 = 2_000;

/// A statement with the comments before it.
pub struct Statement {
    /// The statement without comments.
    pub text: String,
    comments: Vec<String>,
}

impl Statement {
    /// What a query is called.
    pub fn name(&self) -> &str {
        self.header("name").unwrap_or_default()
    }

    /// The number that a comment gives for `key`.
    pub fn number(&self, key: &str) -> Option<u64> {
        self.header(key)?.parse().ok()
    }

    /// The values that a comment gives for `key`.
    pub fn values(&self, key: &str) -> Option<Vec<Value>> {
        let value =
            |word: &str| word.parse().map_or_else(|_| word.trim_matches('\'').into(), Value::Int);
        Some(self.header(key)?.split(", ").map(value).collect())
    }

    /// Whether the outermost query has an `ORDER BY`. All such orders are total.
    pub fn is_ordered(&self) -> bool {
        let text = self.text.to_uppercase();
        let is_outermost =
            |before: &str| before.matches('(').count() == before.matches(')').count();
        text.rsplit_once("ORDER BY").is_some_and(|(before, _)| is_outermost(before))
    }

    fn header(&self, key: &str) -> Option<&str> {
        self.comments.iter().find_map(|it| it.strip_prefix(key)?.strip_prefix(": "))
    }
}

/// The statements of a file.
pub fn parse(file: &str, size: usize) -> Vec<Statement> {
    let statement = |part: &str| {
        let comments = part.lines().filter_map(|line| line.strip_prefix("-- "));
        let lines = part.lines().filter(|line| !line.is_empty() && !line.starts_with("--"));
        Statement {
            text: Vec::from_iter(lines).join("\n"),
            comments: comments.map(str::to_owned).collect(),
        }
    };
    scaled(file, size).split(";\n").map(statement).filter(|it| !it.text.is_empty()).collect()
}

/// The statements that create, fill and analyze all tables.
pub fn data(size: usize) -> Vec<String> {
    let batches = |statement: Statement| {
        let rows = statement.number("rows").unwrap_or(1);
        (0..rows).step_by(BATCH_ROWS as usize).map(move |done| {
            let count = BATCH_ROWS.min(rows - done);
            let batch =
                format!("(SELECT n + {done} AS n FROM numbers WHERE n <= {count}) AS batch");
            statement.text.replace("{batch}", &batch)
        })
    };
    DATA.iter().flat_map(|file| parse(file, size)).flat_map(batches).collect()
}

fn scaled(file: &str, size: usize) -> String {
    let mut pieces = file.split('{');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (inside, rest) = piece.split_once('}').unwrap_or_default();
        text += &match inside.parse::<usize>() {
            Ok(number) => format!("{}{rest}", number * size),
            Err(_) => format!("{{{piece}"),
        };
    }
    text
}
