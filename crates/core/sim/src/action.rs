//! The client requests, operator commands and faults of the Raft-only simulation. Scripts refer to
//! them by name.

/// Something that a client, an operator or fate does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// A process dies, and of what it was writing some prefix is on its disk.
    Crash,
    /// All processes die.
    CrashAll,
    /// A process stands still.
    Pause,
    /// The network falls apart.
    Cut,
    /// It comes together.
    Mend,
    /// A leader is told to hand over.
    Transfer,
    /// Members come and go.
    Change,
    /// Applied state becomes durable, and the log before it may go.
    Compact,
    /// A client reads.
    Read,
    /// A client appends a few values.
    Append,
}

/// All of them.
pub const ACTIONS: [Action; 10] = [
    Action::Crash,
    Action::CrashAll,
    Action::Pause,
    Action::Cut,
    Action::Mend,
    Action::Transfer,
    Action::Change,
    Action::Compact,
    Action::Read,
    Action::Append,
];
