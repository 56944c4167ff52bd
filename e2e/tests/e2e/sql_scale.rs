//! Large tables need bounded memory.

use std::time::Instant;
use underpin_e2e::place;
use underpin_e2e::sql::SqlServers;

const ROWS_IN_INSERT: u64 = 10_000;
const MEMORY_KIB_MAX: u64 = 1 << 20;

/// `UNDERPIN_ROWS` sets the size of the table.
#[test]
#[ignore = "deep tier"]
fn deep_ten_million_rows_are_loaded_indexed_and_aggregated() {
    let (nodes, rows) = (SqlServers::start(1), place::number("UNDERPIN_ROWS", 10_000_000));
    let step = |name: &str, statements: &str| {
        let began = Instant::now();
        let result = nodes.query(0, statements);
        let peak = nodes.servers.process(0).unwrap().fact("VmHWM");
        println!("{name}: {:.0?}, peak memory {} MiB", began.elapsed(), peak >> 10);
        assert!(peak < MEMORY_KIB_MAX, "{name} took {peak} KiB");
        result
    };
    let numbers = Vec::from_iter((0..ROWS_IN_INSERT).map(|number| format!("({number})"))).join(",");
    let tables = "CREATE DATABASE d; CREATE TABLE d.numbers (n INT PRIMARY KEY);
        CREATE TABLE d.t (id INT PRIMARY KEY, k INT, note VARCHAR(40))";
    nodes.query(0, &format!("{tables}; INSERT INTO d.numbers VALUES {numbers}"));
    let inserts = (0..rows).step_by(ROWS_IN_INSERT as usize).map(|first| {
        format!("INSERT INTO d.t SELECT n + {first}, n % 1000, MD5(n + {first}) FROM d.numbers;")
    });
    step("load", &String::from_iter(inserts));
    step("index", "ALTER TABLE d.t ADD KEY (k)");
    let by_index = step("lookup", "SELECT COUNT(*) FROM d.t FORCE INDEX (k) WHERE k = 7");
    assert_eq!(by_index, format!("{}\n", rows / 1000));
    let totals = step("aggregate", "SELECT COUNT(*), SUM(id), COUNT(DISTINCT note) FROM d.t");
    assert_eq!(totals, format!("{rows}\t{}\t{rows}\n", rows * (rows - 1) / 2));
}

/// `UNDERPIN_ROWS` sets the number of rows, which have 1,000 bytes, and `UNDERPIN_NODES` that of nodes.
#[test]
#[ignore = "deep tier"]
fn deep_a_transaction_of_two_gigabytes_commits_on_nodes_with_one() {
    let (count, rows) =
        (place::number("UNDERPIN_NODES", 3), place::number("UNDERPIN_ROWS", 2_000_000));
    let nodes = SqlServers::start_with(count as u16, "[storage]\nmemory_bytes = \"1 GiB\"\n");
    let processes = || (0..count as usize).map(|node| nodes.servers.process(node).unwrap());
    processes().for_each(|process| process.limit_data(3 << 30));
    let numbers = Vec::from_iter((0..ROWS_IN_INSERT).map(|number| format!("({number})"))).join(",");
    let tables = "CREATE DATABASE d; CREATE TABLE d.numbers (n INT PRIMARY KEY);
        CREATE TABLE d.t (id INT PRIMARY KEY, u BINARY(16) UNIQUE, note TEXT)";
    nodes.query(0, &format!("{tables}; INSERT INTO d.numbers VALUES {numbers}"));
    let inserts = (0..rows).step_by(ROWS_IN_INSERT as usize).map(|first| {
        let row = format!("n + {first}, UNHEX(MD5(n + {first})), LPAD(n, 980, MD5(n + {first}))");
        format!("INSERT INTO d.t SELECT {row} FROM d.numbers;")
    });
    let began = Instant::now();
    nodes.query(0, &format!("BEGIN; {} COMMIT", String::from_iter(inserts)));
    let peaks = Vec::from_iter(processes().map(|process| process.fact("VmHWM")));
    println!("{rows} rows: {:.0?}, peak memory {peaks:?} KiB", began.elapsed());
    assert!(peaks.iter().all(|peak| *peak < MEMORY_KIB_MAX));
    let totals = "SELECT COUNT(*), SUM(id), SUM(note = LPAD(id % 10000, 980, HEX(u))) FROM d.t";
    let expected = format!("{rows}\t{}\t{rows}\n", rows * (rows - 1) / 2);
    assert_eq!(nodes.query(count as usize - 1, totals), expected);
}

/// `UNDERPIN_ROWS` sets the size of the smaller table.
#[test]
#[ignore = "deep tier"]
fn deep_every_operator_takes_linear_time_and_bounded_memory() {
    // A cache that held only the smaller table would look like a cost that grows too fast.
    let settings = "[sql]\nquery_memory = \"2 MiB\"\nrow_cache_bytes = 0\nrange_cache_bytes = 0\n\
                    [storage]\nmemory_bytes = \"256 MiB\"\nrow_cache_bytes = 0\n";
    let nodes = SqlServers::start_with(1, settings);
    let mut operators = nodes.client(place::python());
    operators.args(["operators.py", &nodes.ports.start.to_string()]);
    operators.arg(nodes.servers.ids()[0].to_string());
    operators.arg(format!("--rows={}", place::number("UNDERPIN_ROWS", 30_000)));
    assert!(operators.status().unwrap().success(), "the output lists the operators that fail");
}
