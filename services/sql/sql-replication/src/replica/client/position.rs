//! Places in the source's binlog.

use super::connection::Connection;
use crate::GtidSet;
use serde::{Deserialize, Serialize};
use sql_types::{Error, Result};
use std::collections::BTreeMap;

/// A place in the source's binlog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coordinates {
    /// The file, or an empty text for the first one.
    pub file: String,
    /// The position in it.
    pub offset: u64,
    /// The GTIDs of MySQL and Underpin up to here.
    pub gtids: GtidSet,
    /// For each of MariaDB's domains, the server id and the number of the last GTID.
    pub domains: BTreeMap<u32, (u32, u64)>,
}

/// The end of the source's binlog at some instant.
#[derive(Clone, Debug)]
pub struct Mark {
    pub(crate) file: String,
    pub(crate) offset: u64,
    /// Empty for MariaDB, and for MySQL without GTIDs.
    pub(crate) gtids: GtidSet,
}

/// A place in a binlog, in a form that sorts. The numbers of files may gain a digit.
pub fn place(file: &str, offset: u64) -> (usize, &str, u64) {
    (file.len(), file, offset)
}

impl Coordinates {
    /// The GTIDs of both kinds, as one list.
    pub fn gtids_text(&self) -> String {
        format!("{},{}", self.gtids, self.domains_text()).trim_matches(',').into()
    }

    /// MariaDB's GTIDs, as `gtid_slave_pos` shows them.
    pub fn domains_text(&self) -> String {
        let each = |(domain, (server, number))| format!("{domain}-{server}-{number}");
        self.domains.clone().into_iter().map(each).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn parse_domains(text: &str) -> Result<BTreeMap<u32, (u32, u64)>> {
        let parse = |gtid: &str| {
            let mut parts = gtid.splitn(3, '-');
            let (domain, server) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            Some((domain, (server, parts.next()?.parse().ok()?)))
        };
        let gtids = text.split(',').map(str::trim).filter(|gtid| !gtid.is_empty());
        let malformed = || Error::new(1772, format!("Malformed GTID list '{text:.200}'."));
        gtids.map(parse).collect::<Option<_>>().ok_or_else(malformed)
    }
}

impl Mark {
    pub(crate) async fn read(connection: &mut Connection) -> Result<Mark> {
        let [file, offset, _, _, gtids] = match connection.is_mariadb() {
            true => {
                let [file, offset] = Mark::status(connection).await?;
                [file, offset, String::new(), String::new(), String::new()]
            }
            false => Mark::status(connection).await?,
        };
        Ok(Mark { file, offset: offset.parse().unwrap_or(u64::MAX), gtids: gtids.parse()? })
    }

    /// The first columns of `SHOW BINARY LOG STATUS`.
    pub(crate) async fn status<const N: usize>(connection: &mut Connection) -> Result<[String; N]> {
        if !connection.is_mariadb() {
            match connection.first_row("SHOW BINARY LOG STATUS").await {
                Err(error) if error.code == 1064 => {}
                result => return result,
            }
        }
        connection.first_row("SHOW MASTER STATUS").await
    }

    /// Either test is enough: a replica that began at a file's position lacks the earlier GTIDs.
    pub(crate) fn is_reached(&self, applied: &Coordinates) -> bool {
        (self.gtids != GtidSet::default() && applied.gtids.includes(&self.gtids))
            || place(&applied.file, applied.offset) >= place(&self.file, self.offset)
    }
}
