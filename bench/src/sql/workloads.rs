//! The lines of the table of sysbench's workloads.

/// One of sysbench's scripts, with the way in which it is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workload {
    /// Its name in `--only`.
    pub name: &'static str,
    /// sysbench's name of the script.
    pub script: &'static str,
    /// Whether it has only one client.
    pub is_alone: bool,
    /// Whether the statements are sent as text, and not prepared.
    pub as_text: bool,
}

const POINT: Workload = Workload::new("point", "oltp_point_select");
/// sysbench never prepares these statements.
const INSERT: Workload = Workload { as_text: true, ..Workload::new("insert", "oltp_insert") };

impl Workload {
    /// An update of an indexed column in one row.
    pub const UPDATE: Workload = Workload::new("update", "oltp_update_index");
    /// Transactions of twenty statements.
    pub const READ_WRITE: Workload = Workload::new("read-write", "oltp_read_write");
    /// In the order of the table.
    pub const ALL: [Workload; 8] = [
        POINT,
        Workload { name: "point-text", as_text: true, ..POINT },
        Workload { name: "point-alone", is_alone: true, ..POINT },
        Workload::UPDATE,
        Workload { name: "update-alone", is_alone: true, ..Workload::UPDATE },
        Workload::READ_WRITE,
        Workload { name: "read-write-text", as_text: true, ..Workload::READ_WRITE },
        INSERT,
    ];

    const fn new(name: &'static str, script: &'static str) -> Workload {
        Workload { name, script, is_alone: false, as_text: false }
    }

    /// The one with this name.
    pub fn named(name: &str) -> Option<Workload> {
        Workload::ALL.into_iter().find(|it| it.name == name)
    }

    /// Whether it commits anything.
    pub fn writes(self) -> bool {
        self.script != POINT.script
    }

    /// Whether it writes to every part of the table.
    pub fn writes_everywhere(self) -> bool {
        self.writes() && self != INSERT
    }
}
