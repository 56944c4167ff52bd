//! Merging sorted streams of lines.

use super::{Environment, LineReader, Lines, Order, Source, write_line};
use std::io::{self, BufWriter, Seek};

/// The most streams that are read at once.
pub const FAN_IN: usize = 64;
pub(super) const FILE_BUFFER_BYTES: usize = 64 << 10;

/// The lines of sorted streams, in order. They play a tournament, so that a line takes only one
/// comparison for each of its rounds.
pub(super) struct Merge<'a> {
    order: Order,
    heads: Vec<Head<'a>>,
    /// The winner, and then the loser of each match. Match N is between the winners of matches 2N
    /// and 2N + 1, and the streams follow the matches. It is empty before the first line.
    tree: Vec<usize>,
}

struct Head<'a> {
    source: Source<'a>,
    /// The key's first fifteen bytes, which decide most comparisons, or else [`ENDED`].
    prefix: u128,
}

const ENDED: u128 = u128::MAX;

impl<'a> Merge<'a> {
    pub fn new(order: Order, sources: Vec<Source<'a>>) -> Merge<'a> {
        let heads = sources.into_iter().map(|source| Head { source, prefix: ENDED }).collect();
        Merge { order, heads, tree: Vec::new() }
    }

    fn advance_stream(&mut self, stream: usize) -> io::Result<()> {
        let Head { source, prefix } = &mut self.heads[stream];
        *prefix =
            if source.advance()? { prefix_of(self.order.split(source.line()).0) } else { ENDED };
        Ok(())
    }

    /// Plays a match and those that lead to it, and returns its winner.
    fn play(&mut self, game: usize) -> usize {
        if let Some(stream) = game.checked_sub(self.heads.len()) {
            return stream;
        }
        let (one, other) = (self.play(2 * game), self.play(2 * game + 1));
        self.decide(game, one, other)
    }

    fn decide(&mut self, game: usize, one: usize, other: usize) -> usize {
        let (first, second) = (&self.heads[one], &self.heads[other]);
        let wins = match first.prefix == second.prefix && first.prefix != ENDED {
            true => self.order.split(first.source.line()) <= self.order.split(second.source.line()),
            false => first.prefix < second.prefix,
        };
        let (winner, loser) = std::hint::select_unpredictable(wins, (one, other), (other, one));
        self.tree[game] = loser;
        winner
    }
}

fn prefix_of(key: &[u8]) -> u128 {
    let bytes = key.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = [0; 16];
        padded[..key.len()].copy_from_slice(key);
        padded
    });
    u128::from_be_bytes(bytes) >> 8
}

/// Merges any number of streams, which are opened only when they are read. If there are many,
/// groups of them are first merged into temporary files.
pub fn merge_all<'a>(
    mut sources: impl ExactSizeIterator<Item = io::Result<Source<'a>>>,
    order: Order,
    environment: &Environment,
) -> io::Result<Source<'a>> {
    if sources.len() <= FAN_IN {
        return Ok(Box::new(Merge::new(order, sources.collect::<io::Result<_>>()?)));
    }
    let mut merged: Vec<io::Result<Source>> = Vec::new();
    while sources.len() > 0 {
        let group = sources.by_ref().take(FAN_IN).collect::<io::Result<_>>()?;
        let file = tempfile::tempfile_in(&environment.spill_directory)?;
        let mut out = BufWriter::with_capacity(FILE_BUFFER_BYTES, file);
        Merge::new(order, group).drain(&mut |line| {
            environment.control.check()?;
            write_line(&mut out, line)
        })?;
        let mut file = out.into_inner()?;
        file.rewind()?;
        merged.push(Ok(Box::new(LineReader::new(file))));
    }
    merge_all(merged.into_iter(), order, environment)
}

impl Lines for Merge<'_> {
    fn advance(&mut self) -> io::Result<bool> {
        let streams = self.heads.len();
        let winner = match self.tree.first().copied() {
            None if streams == 0 => return Ok(false),
            None => {
                (0..streams).try_for_each(|stream| self.advance_stream(stream))?;
                self.tree = vec![0; streams];
                self.play(1)
            }
            Some(mut winner) => {
                self.advance_stream(winner)?;
                let mut game = usize::midpoint(streams, winner);
                while game > 0 {
                    winner = self.decide(game, winner, self.tree[game]);
                    game /= 2;
                }
                winner
            }
        };
        self.tree[0] = winner;
        Ok(self.heads[winner].prefix != ENDED)
    }

    fn line(&self) -> &[u8] {
        self.tree.first().map_or(&[], |winner| self.heads[*winner].source.line())
    }
}
