//! Ordinary tools on a mount: links, builds, several programs at once, and appends.

use underpin_e2e::files::{FileServers, succeed};

#[test]
fn a_mount_reads_writes_and_locks_files() {
    let tests = [
        "test_mount.py::test_files_are_read_at_any_offset",
        "test_mount.py::test_writes_appear_when_a_file_is_closed",
        "test_mount.py::test_shell_tools",
        "test_mount.py::test_one_redirection_leaves_one_version",
        "test_mount.py::test_only_one_of_two_mounts_creates_a_file_exclusively",
        "test_mount_locks.py::test_a_lock_file_guards_another_file",
    ];
    run(&tests, "6");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_source_tree_is_built_on_a_mount_and_programs_share_it() {
    run(&["test_mount_tools.py", "test_appends.py"], "6");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_large_source_tree_is_built_on_a_mount() {
    run(&["test_mount_tools.py::test_a_source_tree_is_unpacked_built_and_synchronized"], "300");
}

fn run(tests: &[&str], sources: &str) {
    std::fs::File::open("/dev/fuse").expect("FUSE; without it, name this test in UNDERPIN_SKIP");
    succeed(FileServers::start(1, "").pytest(tests[0]).args(&tests[1..]).env("SOURCES", sources));
}
