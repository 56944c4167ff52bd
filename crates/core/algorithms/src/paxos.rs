//! One value that nodes agree on without a leader: Paxos, as a register that any node may change.
//!
//! Whoever wants a change is its *proposer*; the nodes that hold the value are *acceptors*; whoever hears
//! that a majority of them has accepted it is a *learner* (here: the proposer, which tells its client).
//!
//! ```text
//! proposer                        acceptors, of which a majority must answer
//! prepare(ballot)              -> promise to listen to no lower ballot any more; tell what was accepted last
//! the newest of that, changed
//! accept(ballot, value)        -> accept it, unless a higher ballot was promised meanwhile
//! a majority has accepted: it is done
//! ```
//!
//! Two majorities have an acceptor in common, so a proposer always builds on the last change that is done.
//! There is no log: what was accepted replaces what was there (CASPaxos, Rystsov 2018).
//!
//! A proposer that is beaten to it after some acceptors took its value can't tell whether a majority will. So
//! the value carries the ballots of its newest changes ([`Register::newest`]): on its next try the proposer
//! sees whether its change is among them. If so it has that value accepted as it is, since what a proposer was
//! told of may still be with one acceptor only.

use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

/// Ballots of changes that a value remembers.
const NEWEST: usize = 8;

/// A try to change a value; no two have the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// Higher than all that its proposer has heard of.
    pub number: u64,
    /// Who tries.
    pub proposer: u64,
}

/// The value, and how it came to be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register {
    /// The ballots of the newest changes, oldest first.
    pub newest: Vec<Ballot>,
    /// What it is.
    pub value: Bytes,
}

/// What is known of a change that was tried before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is in the value, and done once that is.
    Done,
    /// It is not in the value. It may be in a later one, until a change that was made on this one is done.
    NotDone,
    /// Too many changes came after it, if it was done.
    Unknown,
}

impl Register {
    /// The register with one more change.
    pub fn changed(&self, ballot: Ballot, value: Bytes) -> Register {
        let from = (self.newest.len() + 1).saturating_sub(NEWEST);
        let newest = self.newest[from..].iter().copied().chain([ballot]).collect();
        Register { newest, value }
    }

    /// What became of a change, seen in a value that was prepared under a higher ballot.
    pub fn fate(&self, of: Ballot) -> Fate {
        let remembers =
            self.newest.len() < NEWEST || self.newest.first().is_some_and(|it| *it < of);
        match self.newest.contains(&of) {
            true => Fate::Done,
            false if remembers => Fate::NotDone,
            false => Fate::Unknown,
        }
    }
}

/// What one node holds of a value. It must be on its disk before it answers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Acceptor {
    /// It listens to no lower ballot.
    pub promised: Ballot,
    /// The ballot under which it accepted its value; the lowest if it has none.
    pub accepted: Ballot,
    /// The value.
    pub register: Register,
}

impl Acceptor {
    /// A proposer wants to be listened to. The error is who is already.
    pub fn prepare(&mut self, ballot: Ballot) -> Result<(), Ballot> {
        if ballot <= self.promised {
            return Err(self.promised);
        }
        self.promised = ballot;
        Ok(())
    }

    /// A proposer wants this to be the value. The error is who is listened to instead.
    pub fn accept(&mut self, ballot: Ballot, register: Register) -> Result<(), Ballot> {
        if ballot < self.promised {
            return Err(self.promised);
        }
        *self = Acceptor { promised: ballot, accepted: ballot, register };
        Ok(())
    }

    /// Appends it to `out`.
    pub fn encode(&self, out: &mut Writer) {
        for ballot in [self.promised, self.accepted] {
            ballot.encode(out);
        }
        self.register.encode(out);
    }

    /// The inverse of [`Acceptor::encode`].
    pub fn decode(r: &mut Reader) -> Result<Acceptor, DecodeError> {
        let (promised, accepted) = (Ballot::decode(r)?, Ballot::decode(r)?);
        Ok(Acceptor { promised, accepted, register: Register::decode(r)? })
    }
}

impl Ballot {
    /// Appends it to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.u64(self.number);
        out.u64(self.proposer);
    }

    /// The inverse of [`Ballot::encode`].
    pub fn decode(r: &mut Reader) -> Result<Ballot, DecodeError> {
        Ok(Ballot { number: r.u64()?, proposer: r.u64()? })
    }
}

impl Register {
    /// Appends it to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.u8(self.newest.len() as u8);
        self.newest.iter().for_each(|ballot| ballot.encode(out));
        out.blob(&self.value);
    }

    /// The inverse of [`Register::encode`].
    pub fn decode(r: &mut Reader) -> Result<Register, DecodeError> {
        let count = r.u8()?;
        if usize::from(count) > NEWEST {
            return Err(DecodeError::Invalid("register: more changes than are kept"));
        }
        let newest = (0..count).map(|_| Ballot::decode(r)).collect::<Result<_, _>>()?;
        Ok(Register { newest, value: r.blob()? })
    }
}

/// What promises come to, once a majority of acceptors has given theirs: the newest value among them.
pub fn newest(promises: impl IntoIterator<Item = (Ballot, Register)>) -> Register {
    let newest = promises.into_iter().max_by_key(|(accepted, _)| *accepted);
    newest.map(|(_, register)| register).unwrap_or_default()
}

/// What a majority of acceptors holds, if all of it holds the same: then that is done, and nothing later
/// was when they were asked. If not, only a round of its own tells.
pub fn settled<'a>(held: impl IntoIterator<Item = &'a Acceptor>) -> Option<&'a Register> {
    let mut held = held.into_iter();
    let first = held.next()?;
    held.all(|acceptor| acceptor.accepted == first.accepted).then_some(&first.register)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;

    /// A proposer that appends its number to the value, with whatever it hears and misses.
    struct Proposer {
        id: u64,
        ballot: Ballot,
        /// Changes that were tried and may be done.
        tried: Vec<Ballot>,
        promises: Vec<(Ballot, Register)>,
        accepted: usize,
        heard: usize,
        stage: Stage,
    }

    #[derive(PartialEq)]
    enum Stage {
        Prepares,
        Accepts(Register),
        Done,
        GaveUp,
    }

    enum Message {
        Prepare(Ballot),
        Promise(Ballot, Result<(Ballot, Register), Ballot>),
        Accept(Ballot, Register),
        Accepted(Ballot, Result<(), Ballot>),
    }

    impl Proposer {
        fn next_try(&mut self, above: Ballot) {
            self.ballot =
                Ballot { number: above.number.max(self.ballot.number) + 1, proposer: self.id };
            (self.promises, self.accepted, self.heard) = (Vec::new(), 0, 0);
            self.stage = Stage::Prepares;
        }
    }

    /// Messages are lost, doubled and late, acceptors are away: every change that a proposer took for done is
    /// in the value, once, and those that it took for not done are not.
    #[test]
    fn changes_are_neither_lost_nor_doubled() {
        let (mut done, mut unknown) = (0, 0);
        for seed in 0..4_000 {
            let mut random = Random::new(seed);
            let mut acceptors = vec![Acceptor::default(); 3];
            let mut wires: Vec<(usize, usize, Message)> = Vec::new();
            let first = |id| Proposer {
                id,
                ballot: Ballot { number: 1, proposer: id },
                tried: Vec::new(),
                promises: Vec::new(),
                accepted: 0,
                heard: 0,
                stage: Stage::Prepares,
            };
            let mut proposers: Vec<Proposer> = (1..=4).map(first).collect();
            for step in 0..400 {
                // A proposer says what it has to say, perhaps again.
                let p = random.below(4) as usize;
                let to = random.below(3) as usize;
                let it = &proposers[p];
                match &it.stage {
                    Stage::Prepares => wires.push((p, to, Message::Prepare(it.ballot))),
                    Stage::Accepts(value) => {
                        wires.push((p, to, Message::Accept(it.ballot, value.clone())));
                    }
                    Stage::Done | Stage::GaveUp => {}
                }
                for _ in 0..2 {
                    if wires.is_empty() || random.chance(1, 8) {
                        continue;
                    }
                    let at = random.below(wires.len() as u64) as usize;
                    let (p, a, message) = wires.swap_remove(at);
                    if random.chance(1, 10) {
                        continue;
                    }
                    let it = &mut proposers[p];
                    match message {
                        Message::Prepare(ballot) => {
                            let acceptor = &mut acceptors[a];
                            let held = (acceptor.accepted, acceptor.register.clone());
                            let said = acceptor.prepare(ballot).map(|()| held);
                            wires.push((p, a, Message::Promise(ballot, said)));
                        }
                        Message::Accept(ballot, register) => {
                            let said = acceptors[a].accept(ballot, register);
                            wires.push((p, a, Message::Accepted(ballot, said)));
                        }
                        Message::Promise(ballot, said) if ballot == it.ballot => match said {
                            _ if it.stage != Stage::Prepares => {}
                            Err(above) if above > ballot => it.next_try(above),
                            // It was promised before, and that answer is on its way or lost.
                            Err(_) => it.next_try(ballot),
                            Ok(promise) => {
                                it.promises.push(promise);
                                if it.promises.len() == 2 {
                                    let register = newest(std::mem::take(&mut it.promises));
                                    let fates = it.tried.iter().map(|of| register.fate(*of));
                                    let fates: Vec<Fate> = fates.collect();
                                    if fates.contains(&Fate::Done) {
                                        it.stage = Stage::Accepts(register);
                                    } else if fates.contains(&Fate::Unknown) {
                                        it.stage = Stage::GaveUp;
                                    } else {
                                        let value =
                                            [&register.value[..], &[it.id as u8]].concat().into();
                                        it.tried.push(ballot);
                                        it.stage = Stage::Accepts(register.changed(ballot, value));
                                    }
                                }
                            }
                        },
                        Message::Accepted(ballot, said) if ballot == it.ballot => match said {
                            _ if !matches!(it.stage, Stage::Accepts(_)) => {}
                            Err(above) => it.next_try(above),
                            Ok(()) => {
                                // Doubled answers are of one acceptor.
                                it.heard |= 1 << a;
                                it.accepted = it.heard.count_ones() as usize;
                                if it.accepted == 2 {
                                    it.stage = Stage::Done;
                                }
                            }
                        },
                        _ => {}
                    }
                }
                if step % 50 == 0 {
                    let held: Vec<&Acceptor> = acceptors.iter().take(2).collect();
                    drop(settled(held).cloned());
                }
            }
            // Whoever asks last finishes what was begun.
            let above = acceptors.iter().map(|it| it.promised.number).max().unwrap() + 1;
            let last = Ballot { number: above, proposer: 9 };
            let promises = acceptors[1..].iter_mut().map(|it| {
                it.prepare(last).unwrap();
                (it.accepted, it.register.clone())
            });
            let value = newest(promises).value;
            for it in &proposers {
                let times = value.iter().filter(|id| u64::from(**id) == it.id).count();
                assert!(times <= 1, "seed {seed}: {} twice in {value:?}", it.id);
                match it.stage {
                    Stage::Done => {
                        assert_eq!(times, 1, "seed {seed}: {} is not in {value:?}", it.id);
                        done += 1;
                    }
                    _ => unknown += 1,
                }
            }
        }
        assert!(done > 8_000 && unknown > 100, "{done} done, {unknown} not");
    }

    #[test]
    fn an_acceptor_keeps_its_word_and_is_read_back() {
        let ballot = |number| Ballot { number, proposer: 1 };
        let mut acceptor = Acceptor::default();
        assert_eq!(acceptor.prepare(ballot(2)), Ok(()));
        assert_eq!(acceptor.prepare(ballot(2)), Err(ballot(2)));
        let register = Register::default().changed(ballot(1), "x".into());
        assert_eq!(acceptor.accept(ballot(1), register.clone()), Err(ballot(2)));
        assert_eq!(acceptor.accept(ballot(2), register.clone()), Ok(()));
        let mut out = Writer::new();
        acceptor.encode(&mut out);
        assert_eq!(Acceptor::decode(&mut Reader::new(out.finish())), Ok(acceptor.clone()));
        assert_eq!(settled([&acceptor, &acceptor]), Some(&register));
        assert_eq!(settled([&acceptor, &Acceptor::default()]), None);
    }

    #[test]
    fn a_change_of_long_ago_is_neither_confirmed_nor_denied() {
        let ballot = |number| Ballot { number, proposer: 1 };
        let mut register = Register::default();
        for number in 1..=9 {
            register = register.changed(ballot(2 * number), Bytes::new());
        }
        assert_eq!(register.fate(ballot(2)), Fate::Unknown);
        assert_eq!(register.fate(ballot(5)), Fate::NotDone);
        assert_eq!(register.fate(ballot(18)), Fate::Done);
    }
}
