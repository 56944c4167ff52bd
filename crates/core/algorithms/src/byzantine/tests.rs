use super::search::{keys, run, search};
use super::*;
use base::Random;
use base::codec::{Reader, Writer};

fn all(parties: u8, traitors: u8) -> Options {
    Options { parties, traitors, commanders: Commanders::All, round_ns: 1_000 }
}

/// Runs with `options.traitors` traitors that the seed chooses, and returns whether the loyal
/// generals hold the same vector, with each loyal general's own value in it.
fn agrees(options: Options, signed: bool, seed: u64) -> bool {
    let mut random = Random::new(seed);
    let choices = [ATTACK, RETREAT, Bytes::from("WAIT")];
    let values: Vec<Bytes> =
        (0..options.parties).map(|_| random.pick(&choices).unwrap().clone()).collect();
    let mut traitors = BTreeMap::new();
    while traitors.len() < options.traitors.into() {
        let party = random.below(options.parties.into()) as Party;
        let strategy = *random.pick(&Strategy::ALL).unwrap();
        traitors.insert(party, Traitor::new(strategy, random.u64(), keys(signed, party)));
    }
    let vectors =
        run(options, signed, &values, |from, to, message| match traitors.get_mut(&from) {
            Some(traitor) => traitor.falsify(to, message),
            None => Some(message),
        });
    let loyal: Vec<usize> =
        (0..options.parties).filter(|it| !traitors.contains_key(it)).map(usize::from).collect();
    loyal.iter().all(|it| vectors[*it] == vectors[loyal[0]] && vectors[*it][*it] == values[*it])
}

#[test]
fn om1_always_agrees_with_four_generals() {
    let found = search(4, false);
    assert_eq!(found.runs, 2 * (64 + 3 * 16));
    assert_eq!(found.counterexamples, []);
}

#[test]
fn om1_fails_with_three_generals_as_in_figure_1_of_the_paper() {
    let figure_1 = search::Counterexample {
        traitor: 2,
        order: ATTACK,
        lies: vec![(1, vec![RETREAT])],
        decisions: vec![(1, RETREAT)],
    };
    assert!(search(3, false).counterexamples.contains(&figure_1));
}

#[test]
fn sm1_always_agrees_with_three_generals() {
    let found = search(3, true);
    assert_eq!((found.runs, found.counterexamples), (2 * (16 + 2 * 4), vec![]));
}

#[test]
fn om2_agrees_with_seven_generals_but_not_with_six() {
    assert_eq!((0..500).find(|seed| !agrees(all(7, 2), false, *seed)), None);
    assert!((0..500).any(|seed| !agrees(all(6, 2), false, seed)));
}

#[test]
fn om3_agrees_with_ten_generals() {
    assert_eq!((0..3).find(|seed| !agrees(all(10, 3), false, *seed)), None);
}

#[test]
fn signatures_tolerate_a_majority_of_traitors() {
    assert_eq!((0..500).find(|seed| !agrees(all(5, 3), true, *seed)), None);
}

#[test]
fn a_signed_value_that_traitors_reveal_late_reaches_everybody_or_nobody() {
    let options = Options { commanders: Commanders::One(0), ..all(4, 2) };
    for reveal_in in [2, 3] {
        // The commander tells only traitor 1, which tells only general 2.
        let mut withheld = Vec::new();
        let vectors = run(options, true, &[ATTACK; 4], |from, to, mut message| {
            if (from, to) == (1, 2) {
                withheld.append(&mut message.orders);
                let orders = if message.round == reveal_in { withheld.clone() } else { vec![] };
                return Some(Message { orders, ..message });
            }
            (from > 1 || (from, to) == (0, 1)).then_some(message)
        });
        let expected = [if reveal_in == 2 { ATTACK } else { RETREAT }];
        assert_eq!([&vectors[2], &vectors[3]], [&expected; 2], "round {reveal_in}");
    }
}

#[test]
fn a_traitor_cannot_speak_for_another_general() {
    let vectors = run(all(4, 1), false, &[ATTACK; 4], |from, _, mut message| {
        if from == 0 {
            let path = if message.round == 1 { vec![1] } else { vec![1, 2] };
            message.orders.insert(0, Order::unsigned(path, RETREAT));
        }
        Some(message)
    });
    assert_eq!(vectors[3], [RETREAT, ATTACK, ATTACK, ATTACK]);
}

#[test]
fn sizes_are_checked_and_the_order_count_is_exact() {
    assert_eq!(all(6, 2).check(false), Err(Unfit::NeedsSignatures));
    assert_eq!(all(6, 2).check(true), Ok(()));
    assert_eq!(all(3, 2).check(true), Err(Unfit::TooManyTraitors));
    assert_eq!(all(13, 4).check(false), Ok(()));
    assert!(matches!(all(16, 5).check(false), Err(Unfit::TooManyOrders(_))));
    assert_eq!(all(64, 21).check(false), Err(Unfit::TooManyOrders(u64::MAX)));
    let mut received = 0;
    run(all(7, 2), false, &[ATTACK; 7], |_, to, message| {
        received += if to == 0 { message.orders.len() as u64 } else { 0 };
        Some(message)
    });
    assert_eq!(received, all(7, 2).oral_orders());
}

#[test]
fn messages_survive_encoding_and_damaged_ones_do_no_harm() {
    let mut random = Random::new(1);
    for signed in [false, true].repeat(200) {
        let vectors = run(all(4, 1), signed, &[ATTACK; 4], |from, _, message| {
            let mut out = Writer::new();
            message.encode(&mut out);
            let mut bytes = out.finish().to_vec();
            assert_eq!(Message::decode(&mut Reader::new(bytes.clone().into())), Ok(message));
            if from == 0 {
                let at = random.below(bytes.len() as u64) as usize;
                bytes[at] = random.below(6) as u8;
            }
            Message::decode(&mut Reader::new(bytes.into())).ok()
        });
        assert!(vectors[1] == vectors[2] && vectors[2] == vectors[3]);
        assert_eq!(vectors[1][1..], [ATTACK; 3]);
    }
}
