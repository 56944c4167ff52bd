//! A log entry while the leader collects commands for it.
//!
//! An entry holds a list of commands. Its stamp is that of the last one, and the others have the stamps
//! before it, so each command has its own.

use crate::core::Origin;
use crate::core::options::Options;
use crate::core::receipts::encode_receipts;
use base::codec::Writer;
use state::Command;
use std::collections::VecDeque;

/// An entry that is being put together.
#[derive(Debug, Default)]
pub(in crate::replica) struct Draft {
    /// Who waits for each command. Once it is [sealed](Self::seal), those with shares follow.
    pub origins: Vec<Origin>,
    pub commands: Vec<Command>,
    pub shares: Vec<Share>,
    pub answers: VecDeque<(usize, state::Reply)>,
    bytes: usize,
    /// It takes no more.
    pub closed: bool,
    /// Steps of transactions are in it, by which keys are held or free already.
    pub has_steps: bool,
    /// The tickets of those who fell asleep by what they saw of it.
    pub blocked: Vec<u64>,
}

/// A local client's part of a command that joins several requests.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct Share {
    /// The command's place in its entry.
    pub place: usize,
    pub origin: Origin,
    /// So many of the command's next answers are the client's.
    pub ops: usize,
}

impl Draft {
    pub fn with_capacity(count: usize) -> Draft {
        let (origins, commands) = (Vec::with_capacity(count), Vec::with_capacity(count));
        Draft { origins, commands, ..Draft::default() }
    }

    /// How many more requests it takes, and how many bytes.
    pub fn room(&self, options: &Options) -> (usize, usize) {
        let bytes_max = options.entry_bytes_max.min(options.entry_whole_bytes_max);
        let requests = self.origins.len() + self.shares.len();
        (options.entry_commands_max.saturating_sub(requests), bytes_max.saturating_sub(self.bytes))
    }

    pub fn takes(&self, next: &Command, options: &Options) -> bool {
        let (requests, bytes) = self.room(options);
        self.origins.is_empty()
            || (!self.closed
                && requests > 0
                && next.bytes_about() <= bytes
                && !self.is_large(options)
                && !is_large(std::slice::from_ref(next), options))
    }

    /// No more commands follow, so all who wait for the entry can be listed together.
    pub fn seal(&mut self) {
        self.origins.extend(self.shares.iter().map(|share| share.origin));
    }

    /// Whether there is a command in it that does much, and has an entry of its own.
    pub fn is_large(&self, options: &Options) -> bool {
        is_large(&self.commands, options)
    }

    /// About how many bytes it takes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Appends the entry's data: the number of commands, each with its length, then the receipts.
    pub fn encode(&self, out: &mut Writer) {
        out.u32(self.commands.len() as u32);
        for command in &self.commands {
            out.nested(|out| command.encode_to(out));
        }
        encode_receipts(&self.origins, &self.answers, out);
    }

    pub fn push(&mut self, origin: Origin, command: Command) {
        self.bytes += command.bytes_about();
        self.origins.push(origin);
        self.commands.push(command);
    }
}

/// Whether these commands are so large that their entry is applied in pieces.
pub(in crate::replica) fn is_large(commands: &[Command], options: &Options) -> bool {
    let much = |command: &Command| command.bytes_about() > options.entry_whole_bytes_max;
    match commands {
        [command @ Command::Kv(batch)] => batch.is_large() || batch.has_pieces() && much(command),
        [command @ Command::Rows(_)] => much(command),
        _ => false,
    }
}
