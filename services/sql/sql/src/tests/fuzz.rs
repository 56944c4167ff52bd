//! Damaged packets and statements. Whatever arrives, the connection ends without a panic, and the
//! node goes on serving.

use super::{engine, run, session};
use base::Random;
use kit::testing::Cluster;
use sql_engine::engine::Engine;
use sql_query::syntax::{byte_range, tokenize};
use sql_types::SqlMode;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const STATEMENTS: &[&str] = &[
    "CREATE TABLE p (id INT AUTO_INCREMENT PRIMARY KEY, a VARCHAR(9) DEFAULT 'x', UNIQUE k (a(3)))",
    "CREATE TABLE c (p INT, g INT AS (p + 1), CHECK (p > 0), FOREIGN KEY (p) REFERENCES p (id))",
    "INSERT INTO p (a) VALUES ('a'), (NULL)",
    "ALTER TABLE p ADD b DECIMAL(5, 2) NOT NULL AFTER id, MODIFY a TEXT, ADD KEY ((b + 1) DESC)",
    "ALTER TABLE c DROP g, CHANGE p q INT FIRST, DROP CHECK c_chk_1, RENAME TO e",
    "ALTER TABLE p DROP PRIMARY KEY, DROP a, RENAME INDEX k TO j, AUTO_INCREMENT = 9",
    "CREATE TEMPORARY TABLE p (e ENUM('a', 'b')) AS SELECT * FROM p",
    "CREATE OR REPLACE VIEW v (x) AS SELECT a FROM p",
    "SELECT * FROM information_schema.columns WHERE table_name = 'v'",
    "SHOW FULL COLUMNS FROM p WHERE Field > 'a'",
    "SHOW CREATE TABLE p",
    "SET @a = 1, SESSION sql_select_limit = 5, NAMES latin1, @@time_zone = '+01:00'",
    "PREPARE s FROM 'SELECT ?'",
    "EXECUTE s USING @a",
    "RENAME TABLE p TO x, x TO p",
    "LOCK TABLES p WRITE, c READ",
    "START TRANSACTION READ WRITE, WITH CONSISTENT SNAPSHOT",
    "GRANT SELECT, CREATE VIEW ON d.* TO 'u'@'%'",
    "LOAD DATA LOCAL INFILE 'f' INTO TABLE p FIELDS TERMINATED BY ',' (@a) SET a = @a",
    "DROP TABLE IF EXISTS c, e, p",
];

/// The payloads of a valid conversation, each with its sequence number.
fn conversation() -> Vec<(u8, Vec<u8>)> {
    let login =
        [&[0x8d, 0xa2, 0x0b, 0, 0, 0, 0, 1, 45][..], &[0; 23], b"default\0\0d\0other\0"].concat();
    let types = [1, 0, 8, 0x80, 5, 0, 12, 0, 11, 0, 246, 0, 253, 0];
    let times = [7, 0xe4, 7, 2, 29, 1, 2, 3, 8, 1, 4, 0, 0, 0, 1, 2, 3];
    let start = [0x17, 1, 0, 0, 0, 0, 1, 0, 0, 0, 0, 1];
    let execute = [&start[..], &types, &[9; 17], &times, b"\x031.5"].concat();
    vec![
        (1, login),
        (3, Vec::new()),
        (0, b"\x16SELECT ?, ?, ?, ?, ?, ?, ?".into()),
        (0, b"\x18\x01\0\0\0\x06\0long".into()),
        (0, execute),
        (0, b"\x1a\x01\0\0\0".into()),
        (0, b"\x19\x01\0\0\0".into()),
        (0, b"\x03LOAD DATA LOCAL INFILE 'f' INTO TABLE t".into()),
        (2, b"1\ta\\tb\n2\t\\N".into()),
        (3, Vec::new()),
        (0, b"\x03SELECT * FROM t; SHOW WARNINGS".into()),
        (0, b"\x04t\0".into()),
        (0, b"\x1b\x01\0".into()),
        (0, b"\x02d".into()),
        (0, b"\x09".into()),
        (0, b"\x1f".into()),
        (0, b"\x11default\0\0d\0\x2d\0other\0".into()),
        (2, Vec::new()),
        (0, b"\x03SELECT 'the end'".into()),
    ]
}

fn frame((sequence, payload): &(u8, Vec<u8>)) -> Vec<u8> {
    [&(payload.len() as u32).to_le_bytes()[..3], &[*sequence], payload].concat()
}

fn pick(random: &mut Random, length: usize) -> usize {
    random.below(length as u64) as usize
}

fn damage(random: &mut Random, bytes: &mut Vec<u8>) {
    let at = pick(random, bytes.len() + 1);
    let byte = [0, 1, 0xfb, 0xfe, 0xff, random.u64() as u8][pick(random, 6)];
    match pick(random, 4) {
        0 => bytes.truncate(at),
        1 => bytes.insert(at, byte),
        _ => bytes.iter_mut().skip(at).take(1 + pick(random, 3)).for_each(|old| *old = byte),
    }
}

/// Sends bytes to a new connection, and returns all answers.
async fn talk(engine: &Arc<Engine>, input: &[u8]) -> Vec<u8> {
    let (mut client, server) = tokio::io::duplex(1 << 20);
    client.write_all(input).await.unwrap();
    let served =
        sql_engine::wire::serve(Arc::clone(engine), Box::new(server), kit::testing::connection());
    // The clock is paused, so a connection that waits for more runs out of time at once.
    served.await;
    let mut output = Vec::new();
    client.read_to_end(&mut output).await.unwrap();
    output
}

#[tokio::test(start_paused = true)]
async fn damaged_packets_end_at_most_their_connection() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let setup = "CREATE TABLE t (a INT PRIMARY KEY, b TEXT); SET GLOBAL wait_timeout = 1, \
                 net_read_timeout = 1";
    run(&mut session(&engine).await, setup).await.unwrap();
    for seed in 0..600 {
        let (mut random, mut packets) = (Random::new(seed), conversation());
        // The execute command has the most fields.
        let victim = if seed % 3 == 0 { 4 } else { pick(&mut random, packets.len()) };
        damage(&mut random, &mut packets[victim].1);
        packets.truncate(victim + 3);
        let mut input = packets.iter().flat_map(frame).collect();
        if seed % 10 == 0 {
            damage(&mut random, &mut input);
        }
        talk(&engine, &input).await;
    }
    let output = talk(&engine, &conversation().iter().flat_map(frame).collect::<Vec<_>>()).await;
    for expected in [&b"long"[..], b"a\tb", b"Uptime", b"\x07the end"] {
        let text = String::from_utf8_lossy(expected);
        let found = output.windows(expected.len()).any(|part| part == expected);
        assert!(found, "{text} is missing in {}", output.escape_ascii());
    }
    assert_eq!(engine.processes.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn damaged_statements_get_errors_and_leave_the_tables_whole() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let words = |text: &'static str| -> Vec<&str> {
        let tokens = tokenize(text.as_bytes(), SqlMode::default()).unwrap();
        tokens.iter().map(|token| &text[byte_range(token)]).collect()
    };
    let statements: Vec<Vec<&str>> = STATEMENTS.iter().map(|text| words(text)).collect();
    let (all, mut succeeded) = (statements.concat(), 0);
    for seed in 0..60 {
        let (mut random, mut session) = (Random::new(seed), session(&engine).await);
        for mut statement in statements.clone() {
            let (at, other) =
                (pick(&mut random, statement.len()), all[pick(&mut random, all.len())]);
            match pick(&mut random, 6) {
                0 => drop(statement.remove(at)),
                1 => statement[at] = other,
                2 => statement.truncate(at),
                _ => {}
            }
            let text = statement.join(" ");
            let result = run(&mut session, &text).await;
            assert!(!matches!(&result, Err(error) if error.code == 1105), "{text}: {result:?}");
            succeeded += usize::from(result.is_ok());
        }
        let checked = run(&mut session, "UNLOCK TABLES; CHECK TABLE p, c, e").await.unwrap();
        assert!(!checked.contains("Corrupt"), "seed {seed}: {checked}");
        run(&mut session, "DROP DATABASE d").await.unwrap();
    }
    assert!(succeeded > 300, "only {succeeded} statements succeeded");
}
