use super::*;
use base::{Mono, Random};

const NOW: u64 = 1_796_083_200_000;

/// Ten seconds from `NOW` on for worker 5.
fn generator(layout: Layout, policy: Policy) -> Generator {
    let window = Window { worker: 5, from: layout.tick(NOW), until: layout.tick(NOW + 10_000) };
    Generator::new(layout, policy, window)
}

#[test]
fn an_id_is_taken_apart_into_what_it_was_made_of() {
    let mut random = Random::new(1);
    for (name, layout) in Layout::NAMED {
        layout.check().unwrap_or_else(|wrong| panic!("{name}: {wrong}"));
        for _ in 0..1_000 {
            let epoch = random.below(u64::from(EPOCHS)) as u32;
            let worker = random.below(u64::from(layout.workers())) as u32;
            let (tick, sequence) = (layout.tick(NOW), random.below(1 << layout.sequence_bits));
            let place = (tick << layout.sequence_bits) | sequence;
            let id = layout.id(layout.worker(epoch, worker), place);
            let unix_ms = layout.start_ms + tick * layout.tick_ms;
            assert_eq!(layout.parts(id), Parts { unix_ms, epoch, worker, sequence }, "{name}");
            assert!(id < 1 << 63, "{name}");
        }
    }
    let largest = Layout::JAVASCRIPT.id(127, (Layout::JAVASCRIPT.ticks() << 8) - 1);
    assert_eq!(largest, (1 << 53) - 1, "the largest whole number that JavaScript holds exactly");
}

/// Ids that others have published, with what they say of them.
#[test]
fn ids_of_others_are_read_as_they_read_them() {
    // Twitter's, of 2022-06-28T16:07:40.105Z. Leaf takes ids apart in the same way.
    let parts = Layout::SNOWFLAKE.parts(1_541_815_603_606_036_480);
    assert_eq!(parts.unix_ms, 1_656_432_460_105);
    assert_eq!((parts.epoch << 8 | parts.worker, parts.sequence), (378, 0));
    // Of UidGenerator's manual: 2017-01-19 12:15:46 in UTC+8, worker 4, sequence 9.
    let parts = Layout::SECONDS.parts(180_363_646_902_239_241);
    assert_eq!((parts.unix_ms, parts.worker, parts.sequence), (1_484_799_346_000, 4, 9));
    // Sonyflake: 10 ms since 2014-09-01, then the sequence, then the machine.
    let id = Layout::SONYFLAKE.id(0x0a05, (1_000 << 8) | 3);
    assert_eq!(id, (1_000 << 24) | (3 << 16) | 0x0a05);
    assert_eq!(Layout::SONYFLAKE.parts(id).unix_ms, 1_409_529_610_000);
}

#[test]
fn new_ids_are_above_those_that_others_have_made() {
    for (name, layout) in Layout::NAMED {
        let first = |layout: Layout| layout.id(0, layout.tick(NOW) << layout.sequence_bits);
        let (now, former) = (first(layout), first(layout.former()));
        assert!(now >= former, "{name}: {now} follows {former}");
        assert!(layout.tick(NOW) < layout.ticks(), "{name} is over");
    }
}

#[test]
fn what_can_hold_no_ids_is_no_layout() {
    let wide = Layout { time_bits: 50, ..Layout::SNOWFLAKE };
    assert!(wide.check().unwrap_err().contains("63 bits"));
    let lonely = Layout { worker_bits: 2, ..Layout::SNOWFLAKE };
    assert!(lonely.check().unwrap_err().contains("worker"));
    assert!(Layout { tick_ms: 0, ..Layout::SNOWFLAKE }.check().is_err());
    let late = Layout { start_ms: u64::MAX, worker_bits: 3, sequence_bits: 1, ..Layout::SECONDS };
    assert_eq!(late.check(), Ok(()));
    assert_eq!(late.parts(u64::MAX).unix_ms, u64::MAX);
}

#[test]
fn a_tick_has_so_many_ids_and_then_the_policy_decides() {
    let all = Ok(Places { first: Layout::SNOWFLAKE.tick(NOW) << 12, count: 4_096 });
    let mut waits = generator(Layout::SNOWFLAKE, Policy::Wait { max_ms: 5 });
    assert_eq!(waits.take(NOW, 10_000), all);
    assert_eq!(waits.take(NOW, 1), Err(Refused::Wait { ms: 1 }));
    let mut borrows = generator(Layout::SNOWFLAKE, Policy::Borrow { max_ms: 2 });
    let taken: Vec<_> =
        (0..4).map(|_| borrows.take(NOW, 10_000).map(|places| places.count)).collect();
    assert_eq!(taken, [Ok(4_096), Ok(4_096), Ok(4_096), Err(Refused::Wait { ms: 1 })]);
    assert_eq!(borrows.borrowed_ms(NOW), 2);
}

#[test]
fn a_clock_that_goes_back_costs_waiting_borrowed_time_or_an_error() {
    let after = |policy, back_ms: u64| {
        let mut generator = generator(Layout::SNOWFLAKE, policy);
        let before = generator.take(NOW + 1_000, 1).unwrap();
        let next = generator.take(NOW + 1_000 - back_ms, 1);
        assert!(next.is_err() || next.unwrap().first > before.first);
        next.map(|places| places.count)
    };
    assert_eq!(after(Policy::Wait { max_ms: 100 }, 50), Err(Refused::Wait { ms: 50 }));
    assert_eq!(after(Policy::Wait { max_ms: 100 }, 500), Err(Refused::ClockBack { ms: 500 }));
    assert_eq!(after(Policy::Borrow { max_ms: 100 }, 50), Ok(1));
    assert_eq!(after(Policy::Borrow { max_ms: 100 }, 500), Err(Refused::ClockBack { ms: 500 }));
    assert_eq!(after(Policy::Fail, 1), Err(Refused::ClockBack { ms: 1 }));
}

#[test]
fn nothing_is_made_beyond_the_ceiling_whatever_the_clock_shows() {
    let mut generator = generator(Layout::SNOWFLAKE, Policy::Borrow { max_ms: 60_000 });
    let until = generator.window().until;
    // A day ahead: the last tick is used up, and no other.
    let day = NOW + 86_400_000;
    assert_eq!(generator.take(day, 10_000).unwrap().first >> 12, until - 1);
    assert_eq!(generator.take(day, 1), Err(Refused::Window));
    assert!(generator.wants_more(day, 3_000));
    generator.extend(until + 1);
    assert_eq!(generator.take(day, 1).unwrap().first >> 12, until);
}

#[test]
fn under_another_number_ids_go_on_growing() {
    let mut generator = generator(Layout::SNOWFLAKE, Policy::Borrow { max_ms: 60_000 });
    let last = Layout::SNOWFLAKE.id(5, generator.take(NOW + 10, 1).unwrap().first);
    let Window { from, until, .. } = generator.window();
    generator.replace(Window { worker: 2, from, until });
    let next = Layout::SNOWFLAKE.id(2, generator.take(NOW + 10, 1).unwrap().first);
    assert!(next > last, "{next} after {last}");
}

#[test]
fn recipes_are_read_back() {
    for (_, layout) in Layout::NAMED {
        for policy in [Policy::Wait { max_ms: 5 }, Policy::Borrow { max_ms: 70_000 }, Policy::Fail]
        {
            let recipe = Recipe { layout, policy };
            assert_eq!(Recipe::decode(recipe.encode()), Ok(recipe));
        }
    }
    assert!(Recipe::decode(base::Bytes::from_static(b"\x01")).is_err());
}

fn worker(now_ms: u64, until_ms: u64, fence: u64) -> Supply {
    Supply::Worker { held: (5, fence), epoch: 0, now_ms, until_ms, recipe: Recipe::default() }
}

fn at(ms: u64) -> Mono {
    Mono(ms * 1_000_000)
}

#[test]
fn a_worker_asks_for_more_time_from_half_of_it_on() {
    let mut stock = Stock::new(at(0), worker(NOW, NOW + 3_000, 1), 1 << 20);
    let first = stock.take(at(10), 1).unwrap();
    assert_eq!(Layout::SNOWFLAKE.parts(first.first).unix_ms, NOW + 10);
    assert_eq!(stock.refill(at(1_000)), None);
    assert_eq!(stock.refill(at(1_500)), Some(Refill { held: Some((5, 1)), count: 0 }));
    assert_eq!(stock.take(at(3_000), 1), Err(Short::Stock), "its time is over");
    stock.add(at(3_000), worker(NOW + 3_000, NOW + 6_000, 1));
    assert!(stock.take(at(3_001), 1).unwrap().first > first.first);
    assert_eq!(stock.refill(at(3_001)), None);
}

#[test]
fn ranges_come_one_ahead_and_grow_where_they_are_used_up_quickly() {
    let range = |first, count| Supply::Range { first, count };
    let mut stock = Stock::new(at(0), range(1, 1_000), 4_000);
    let mut next = 1_001;
    let mut asked = Vec::new();
    for _ in 0..5 {
        let refill = stock.refill(at(1)).expect("there is none ahead");
        asked.push(refill.count);
        stock.add(at(1), range(next, refill.count));
        assert_eq!(stock.refill(at(1)), None);
        next += refill.count;
        while stock.refill(at(1)).is_none() {
            stock.take(at(1), 700).unwrap();
        }
    }
    assert_eq!(asked, [1_000, 2_000, 4_000, 4_000, 4_000]);
    let mut left = 0;
    while let Ok(run) = stock.take(at(1), u64::MAX) {
        left = run.first + run.count;
    }
    assert_eq!(left, next, "all of them were there to be taken");
}

#[test]
fn a_ulid_is_read_back_and_sorts_as_its_bits() {
    // The specification's example has this time.
    assert_eq!(&ulid::encode(1_469_918_176_385 << 80)[..10], "01ARYZ6S41");
    let mut random = Random::new(7);
    let mut all: Vec<u128> = (0..1_000)
        .map(|_| u128::from(random.u64()) << 64 | u128::from(random.u64()))
        .chain([0, u128::MAX])
        .collect();
    all.sort_unstable();
    let texts: Vec<String> = all.iter().map(|bits| ulid::encode(*bits)).collect();
    assert!(texts.is_sorted());
    let read = texts.iter().map(|text| ulid::decode(&text.to_lowercase()).unwrap());
    assert!(read.eq(all));
    for wrong in ["", "8ZZZZZZZZZZZZZZZZZZZZZZZZZ", "0000000000000000000000000U"] {
        assert_eq!(ulid::decode(wrong), None, "{wrong}");
    }
}
