//! `underpin levels`: the classic examples of consistency, replayed on nodes within this process.

mod world;

use crate::cli::Done;
use crate::report::list;
use api::{Call, Consistency};
use base::{Bytes, NodeId};
use state::kv::{Expiry, Op, When};
use world::World;

/// Replay the classic examples of consistency: stale reads, quorums, concurrent writes, a network partition
///
/// The nodes run the code of `underpin server`, with a simulated network and simulated clocks.
/// Nothing is sent anywhere, and each run is the same.
#[derive(Debug, clap::Args)]
pub struct Args {}

/// Carries it out.
pub fn run(_: &Args) -> Done {
    for story in [levels, quorums, versions, cut] {
        story(&mut |line| list(line))?;
        list("")?;
    }
    Ok(())
}

type Tell<'a> = &'a mut dyn FnMut(&str) -> Done;

fn set(value: &'static str) -> Op {
    let (key, value, expiry) = (Bytes::from("cart"), value.into(), Expiry::Never);
    Op::Set { key, value, expiry, when: When::Always, old: false }
}

fn get() -> Op {
    Op::Get("cart".into())
}

/// A copy that is behind, read at each level.
fn levels(tell: Tell) -> Done {
    tell("1  One leader, and a replica that lags: what a read there sees")?;
    let mut world = World::new(3);
    let strong = Consistency::Strong;
    let writer = 1;
    while world.strong(1, writer, strong, set("milk")) != "OK" {}
    world.pass(1_000);
    let leader = world.leader();
    let behind = 1 + leader % 3;
    let other = 1 + behind % 3;
    // What it hears from the leader about its own requests tells how fresh it is.
    world.strong(behind, 9, strong, get());
    world.deaf = Some((NodeId(leader), NodeId(behind)));
    tell(&format!("   n{leader} leads. Its messages no longer reach n{behind}."))?;
    world.strong(other, writer, strong, set("bread"));
    let token = match world.ask(other, writer, strong, Call::Token(None)) {
        Ok(api::Reply::Token(token)) => Some(token),
        _ => None,
    };
    tell(&format!("   n{other}  SET cart bread            OK"))?;
    let levels = [
        ("eventual", Consistency::Eventual, 10),
        ("monotonic-reads", Consistency::Monotonic, 11),
        ("bounded 60000", Consistency::Within { ms: 60_000 }, 12),
    ];
    for (name, level, conn) in levels {
        let seen = world.strong(behind, conn, level, get());
        tell(&format!("   n{behind}  GET cart  {name:<18} {seen}"))?;
    }
    // Whoever has seen more than the copy asks the leader, whom it can't hear until the network is whole.
    let asked = world.ask(behind, 13, strong, Call::Token(token));
    let follows = if asked.is_ok() { "with the writer's token" } else { "no token" };
    let seen = world.strong(behind, 13, Consistency::Session, get());
    tell(&format!("   n{behind}  GET cart  session, {follows}: {seen}"))?;
    world.heal();
    let seen = world.strong(behind, 13, Consistency::Session, get());
    tell(&format!("   n{behind}  ... once it has caught up: {seen}"))
}

/// R + W against N.
fn quorums(tell: Tell) -> Done {
    tell("2  No leader, three replicas: W of them store a write, R of them answer a read")?;
    for (write, read) in [(1, 1), (2, 2), (3, 1)] {
        let mut world = World::new(3);
        let bucket = world.bucket("carts");
        world.leaderless(1, bucket, set("milk"), [1, 3]);
        world.pass(3_000);
        // What n1 tells n3 is late.
        world.deaf = Some((NodeId(1), NodeId(3)));
        let wrote = world.leaderless(1, bucket, set("bread"), [1, write]);
        let seen = world.leaderless(3, bucket, get(), [read, 1]);
        let sum = if read + write > 3 { "R + W > N" } else { "R + W <= N" };
        tell(&format!(
            "   W = {write}, R = {read}   n1 SET cart bread: {wrote:<34} n3 GET cart: {seen:<6} {sum}"
        ))?;
    }
    Ok(())
}

/// Two writes that have not seen each other.
fn versions(tell: Tell) -> Done {
    tell("3  Which write came later? Neither: version vectors")?;
    let mut world = World::new(3);
    let bucket = world.bucket("carts");
    let shown = |world: &mut World, node| {
        let op = Op::Command(vec!["underpin.versions".into(), "cart".into()]);
        let all = world.leaderless(node, bucket, op, [1, 1]);
        let parts: Vec<&str> = all.split(" | ").skip(1).collect();
        let (values, dots) = parts.split_at(parts.len() / 2);
        let pairs = values.iter().zip(dots).map(|(value, dot)| {
            let actor = dot.split('@').next().unwrap_or_default();
            format!("{value} (by {}...)", &actor[..actor.len().min(4)])
        });
        pairs.collect::<Vec<_>>().join(" and ")
    };
    world.apart = [NodeId(1)].into();
    world.pass(3_000);
    tell("   n1 is cut off from n2 and n3.")?;
    world.leaderless(1, bucket, set("bread"), [1, 1]);
    world.leaderless(2, bucket, set("eggs"), [1, 1]);
    let (one, two) = (shown(&mut world, 1), shown(&mut world, 2));
    tell(&format!("   n1  SET cart bread     n1 has {one}"))?;
    tell(&format!("   n2  SET cart eggs      n2 has {two}"))?;
    world.heal();
    let both = shown(&mut world, 3);
    tell(&format!("   whole again            n3 has {both}"))?;
    world.leaderless(3, bucket, set("bread and eggs"), [2, 2]);
    world.pass(3_000);
    let last = shown(&mut world, 1);
    tell(&format!("   n3  SET, having seen both: n1 has {last}"))
}

/// What either side of a cut network still does.
fn cut(tell: Tell) -> Done {
    tell("4  A network partition splits five nodes: consistent, or available")?;
    let mut world = World::new(5);
    let bucket = world.bucket("carts");
    world.apart = [NodeId(1), NodeId(2)].into();
    world.pass(5_000);
    for (side, node) in [("n1 n2", 1), ("n3 n4 n5", 4)] {
        let strong = world.strong(node, 20 + node, Consistency::Strong, set("x"));
        let any = world.leaderless(node, bucket, set("x"), [2, 2]);
        tell(&format!("   {side:<9} SET, with a leader: {strong:<34} without: {any}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(story: fn(Tell) -> Done) -> Vec<String> {
        let mut lines = Vec::new();
        let told = story(&mut |line| {
            lines.push(line.to_owned());
            Ok(())
        });
        assert!(told.is_ok());
        lines
    }

    #[test]
    fn weaker_levels_see_an_old_value_and_stronger_ones_never() {
        let told = lines(levels);
        let seen = |level: &str| told.iter().find(|line| line.contains(level)).unwrap();
        assert!(seen("eventual").ends_with("milk"));
        assert!(!seen("session, with").contains("milk"));
        assert!(told.last().unwrap().ends_with("bread"));
    }

    #[test]
    fn a_read_is_new_if_its_copies_and_the_writes_overlap() {
        let told = lines(quorums);
        for line in told.iter().filter(|line| line.contains("bread: OK")) {
            let new = line.contains("cart: bread");
            assert_eq!(new, line.ends_with("R + W > N"), "{line}");
        }
        assert!(told.iter().any(|line| line.contains("cart: milk")));
    }

    #[test]
    fn both_values_are_kept_until_somebody_has_seen_both() {
        let told = lines(versions);
        assert!(told[4].contains("bread") && told[4].contains("eggs"), "{}", told[4]);
        assert!(!told[5].contains(") and "), "{}", told[5]);
    }

    #[test]
    fn only_a_majority_goes_on_with_a_leader_and_both_sides_without() {
        let told = lines(cut);
        assert!(told[1].contains("leader: refused") && told[1].ends_with("without: OK"));
        assert!(told[2].contains("leader: OK") && told[2].ends_with("without: OK"));
    }
}
