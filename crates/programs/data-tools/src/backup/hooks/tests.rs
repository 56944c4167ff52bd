use super::*;

const PHOTOS: Backup = Backup {
    flag: "without-photos",
    flag_help: "Leave photos out",
    block_kind: 40,
    buckets: &[
        (Bucket::system("_list"), Rows::Index { check: |_, _| Ok(()) }),
        (Bucket::system("_albums"), Rows::References { selects: |_| true, restore: |_, _| Ok(()) }),
        (Bucket::system("_timers"), Rows::AfterBlocks),
    ],
    begin: |_| unreachable!("these tests write no backup"),
    check_block: |block| match block.len() {
        0 => Err(DecodeError::Invalid("photo: it is empty")),
        bytes => Ok(bytes as u64),
    },
    amend_block: |_, block| Ok(block),
    describe_series: |_, _| String::new(),
    size_label: None,
    restorer: || unreachable!("these tests restore no backup"),
    follower: &Unfollowed,
};
const NOTES: Backup = Backup { flag: "without-notes", block_kind: 30, buckets: &[], ..PHOTOS };

#[derive(Debug)]
struct Unfollowed;

impl kit::backup::Follower for Unfollowed {
    fn store(&self, _: &dyn Session, _: base::Bytes) -> Result<(), Failed> {
        unreachable!("these tests have no standby")
    }

    fn start(&self, _: &[u8]) -> u64 {
        0
    }

    fn unit<'a>(&self, series: &'a [u8]) -> &'a [u8] {
        series
    }

    fn remove(&self, _: &dyn Session, _: Option<&[base::Bytes]>) -> Result<(), Failed> {
        unreachable!("these tests have no standby")
    }
}

fn hooks(backups: &[&'static Backup], flags: &[&str]) -> Hooks {
    let service = |backup: &&'static Backup| Service { backup: Some(*backup), ..Service::EMPTY };
    let services: Vec<Service> = backups.iter().map(service).collect();
    let grammar = clap::Command::new("backup").no_binary_name(true).args(Hooks::flags(&services));
    Hooks::from_flags(&services, &grammar.get_matches_from(flags))
}

fn kinds(hooks: &Hooks) -> Vec<u8> {
    hooks.wanted().map(|backup| backup.block_kind).collect()
}

#[test]
fn services_are_saved_in_the_order_of_their_block_kinds() {
    assert_eq!(kinds(&hooks(&[&PHOTOS, &NOTES], &[])), [30, 40]);
}

#[test]
fn a_flag_leaves_out_the_blocks_and_the_buckets_that_depend_on_them() {
    let buckets = ["_list", "_albums", "_timers", "_other"];
    let without = hooks(&[&PHOTOS, &NOTES], &["--without-photos"]);
    assert_eq!(kinds(&without), [30]);
    assert_eq!(buckets.map(|bucket| without.leaves_out(bucket)), [true, true, false, false]);
    let with = hooks(&[&PHOTOS, &NOTES], &["--without-notes"]);
    assert_eq!(buckets.map(|bucket| with.leaves_out(bucket)), [false; 4]);
}

#[test]
fn a_block_is_checked_by_its_service_even_if_that_is_left_out() {
    let hooks = hooks(&[&PHOTOS], &["--without-photos"]);
    let check = |kind, content: &'static str| {
        hooks.check_block(&Part::Service { kind, content: content.into() })
    };
    assert_eq!(check(40, "jpeg"), Ok(4));
    assert_eq!(check(40, ""), Err(DecodeError::Invalid("photo: it is empty")));
    assert_eq!(check(41, "jpeg"), Err(DecodeError::unknown("block", 41_u8)));
}

#[test]
#[should_panic(expected = "two services have block kind 40")]
fn two_services_cannot_share_a_block_kind() {
    hooks(&[&PHOTOS, &NOTES, &PHOTOS], &[]);
}
