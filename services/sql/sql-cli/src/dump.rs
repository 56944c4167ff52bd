//! Recognises the output of `mysqldump` and `mariadb-dump`, to notice when it was cut short.

/// What the input has shown of being a dump.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dump {
    /// It is another script, or the dump in it has ended.
    #[default]
    No,
    /// It is a dump that may end after any statement. `--compact` writes such dumps.
    Unframed,
    /// It has a dump's header, and has not had the footer yet.
    Open,
}

const HEADERS: [&[u8]; 3] = [
    b"-- MySQL dump ",
    b"-- MariaDB dump ",
    // `--skip-comments` leaves only this.
    b"/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO",
];
const FOOTER: &[u8] = b"/*!40101 SET SQL_MODE=";
const LAST_LINE: &[u8] = b"-- Dump completed";
const OTHER_SIGNS: [&[u8]; 3] = [b"/*!40101 SET @saved_cs_client", b"/*M!999999", b"/*!999999"];

impl Dump {
    /// Takes note of the beginning of a statement, or of a comment between statements.
    pub fn see(&mut self, text: &[u8]) {
        let is_among = |signs: &[&[u8]]| signs.iter().any(|sign| text.starts_with(sign));
        *self = match *self {
            _ if is_among(&HEADERS) => Dump::Open,
            _ if text.starts_with(LAST_LINE) => Dump::No,
            Dump::Open if text.starts_with(FOOTER) => Dump::Unframed,
            Dump::No if is_among(&OTHER_SIGNS) => Dump::Unframed,
            unchanged => unchanged,
        };
    }
}
