//! `underpin job`, `underpin worker` and `underpin fs` on real servers, beside coreutils.

mod deployments;
mod nulls;
mod pitfalls;
mod retries;

use serde_json::Value;
use std::process::Command;
use underpin_e2e::cluster::Cluster;
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

/// Servers with a bucket `data`, and a shell in a folder of its own.
struct Site {
    nodes: FileServers,
    folder: Folder,
}

/// Makes `in/`, with CRLF, invalid UTF-8, a very long line, a missing last newline, gzip and a
/// hidden file, and `all`, which has the same lines.
const INPUT: &str = r#"
    mkdir -p in/deep
    seq 1 40000 | awk '{printf "k%d\tword%d and %d\n", $1 % 997, $1 % 31, $1}' > in/plain
    { printf 'k1\tcrlf\r\n\r\n\xff\xfe bad\n\n'
      head -c 300000 /dev/zero | tr '\0' x; printf '\nend'; } > 'in/deep/a b+%'
    seq 1 500 | sed 's/^/k/; s/$/\tpacked/' > packed
    { gzip -c packed; gzip -c packed; } > in/twice.gz
    echo hidden > in/_hidden
    { cat in/deep/*; echo; cat in/plain packed packed; } > all
    underpin fs cp -r in s3://data/in
"#;

impl Site {
    fn start(nodes: u16) -> Site {
        let nodes = FileServers::start(nodes, "[jobs]\nlease_s = 6");
        let site = Site { nodes, folder: Folder::new("mapreduce") };
        site.run("underpin fs mb s3://data");
        site.run(INPUT);
        site
    }

    /// `parts FOLDER` prints a job's output.
    fn shell(&self, script: &str) -> Command {
        let functions = r#"set -eu -o pipefail
            underpin() { "$BIN" "$@"; }
            parts() { underpin fs cat $(underpin fs ls "$1" | grep -o 's3://.*/part-.*'); }
            fails() { local status=0; "${@:2}" 2>error || status=$?
                [ $status = "$1" ] || { cat error; echo "$*: exit $status"; false; }; }
            trap 'echo "failed: $BASH_COMMAND"' ERR
        "#;
        let mut shell = Command::new("bash");
        shell.arg("-c").arg(format!("{functions}{script}")).current_dir(self.folder.path());
        shell.env("BIN", place::underpin()).env("LC_ALL", "C").env("TMPDIR", self.folder.path());
        let endpoints = self.nodes.servers.addresses().into_iter().map(|it| it.to_string());
        shell.env("UNDERPIN_ENDPOINT", Vec::from_iter(endpoints).join(","));
        shell
    }

    fn run(&self, script: &str) -> String {
        succeed(&mut self.shell(script))
    }

    fn background(&self, name: &str, arguments: &str) -> Process {
        let mut shell = self.shell(&format!("exec \"$BIN\" {arguments}"));
        Process::start(&mut shell, &self.folder.join(&format!("{name}.log")))
    }

    /// Waits until commands have created `count` files whose names begin with `prefix`.
    fn wait_for_files(&self, prefix: &str, count: usize) {
        wait::until(prefix, 3 * wait::READY, || {
            let names = std::fs::read_dir(self.folder.path()).ok()?.flatten();
            let names = names.filter(|it| it.file_name().to_string_lossy().starts_with(prefix));
            (names.count() >= count).then_some(())
        });
    }

    fn finished_job(&self, id: u64) -> Value {
        wait::until("the job's end", 5 * wait::READY, || {
            std::thread::sleep(std::time::Duration::from_millis(300));
            let output = self.shell(&format!("underpin job show {id} --json")).output().ok()?;
            serde_json::from_slice::<Value>(&output.stdout)
                .ok()
                .filter(|it| it["state"] != "running")
        })
    }
}

fn ends(job: &Value, end: &str) -> usize {
    job["ended"].as_array().unwrap().iter().filter(|attempt| attempt["end"] == end).count()
}

#[test]
#[ignore = "deep tier"]
fn deep_jobs_give_what_coreutils_give() {
    Site::start(1).run(
        r#"
        run() { underpin job run "${@:2}" --output s3://data/$1 --split-size 200KB --memory 64KiB; }
        run sorted sort --input s3://data/in --reducers 3 | grep job.spills
        parts s3://data/sorted | cmp - <(sort all)
        [ "$(underpin fs ls -r s3://data/sorted | grep -o '[^/]*$' | xargs)" \
            = '_SUCCESS part-00000 part-00001 part-00002' ]
        [ "$(underpin fs cat s3://data/sorted/part-00001 | wc -l)" -gt 2000 ]

        run distinct distinct --input s3://data/in/
        parts s3://data/distinct | cmp - <(sort -u all)
        run found grep 'word7 |bad' --input s3://data/in/
        parts s3://data/found | cmp - <(grep -aE 'word7 |bad' all)

        tr -s '[:space:]' '\n' < all | sort | uniq -c |
            sed -E 's/^ *([0-9]+) (.*)/\2\t\1/' | sort > counts
        run words wordcount --input s3://data/in/ --reducers 2
        parts s3://data/words | sort | cmp - counts

        printf '#!/bin/sh\ntr -s "[:space:]" "\\n" | grep -av "^$" | sed "s/$/\\t$ONE/"\n' > map
        echo 'echo reporter:counter:my,maps,1 >&2' >> map
        chmod +x map
        sum='awk -F"\t" "{n[\$1] += \$2} END {for (k in n) print k \"\t\" n[k]}"'
        run streamed --input s3://data/in/ --file map --env ONE=1 --mapper ./map \
            --combiner "$sum" --reducer "$sum" --reducers 2 | grep my.maps
        parts s3://data/streamed | sort | cmp - counts

        run joined join --input s3://data/in/plain --right s3://data/in/twice.gz
        t=$'\t'
        parts s3://data/joined |
            cmp - <(join -t "$t" <(sort -t "$t" -k1,1 in/plain) <(sort -t "$t" -k1,1 packed packed))
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_a_refused_failed_or_cancelled_job_leaves_nothing() {
    let site = Site::start(1);
    site.run(
        r#"
        fails 5 underpin job run sort --input s3://data/in/ --output s3://data/in/deep
        fails 1 underpin job run sort --input s3://data/none/ --output s3://data/out
        fails 2 underpin job run grep '(' --input s3://data/in/ --output s3://data/out
        [ "$(underpin job list --json)" = '[]' ]

        fails 1 underpin job run --input s3://data/in/ --output s3://data/out --split-size 200KB \
            --mapper 'cat; case $mapreduce_map_input_file in
                *.gz) echo "cannot parse" >&2; exit 7;; esac'
        grep 'exited with code 7.*s3://data/in/twice.gz, bytes 0 to' error
        grep 'cannot parse' error
        [ "$(underpin job logs 1 | grep -c '^cannot parse')" = 4 ]

        echo 'not gzip' | underpin fs cp - s3://data/broken.gz
        fails 1 underpin job run sort --input s3://data/broken.gz --output s3://data/out
        grep 's3://data/broken.gz' error
        fails 1 underpin job run --input s3://data/in/plain --output s3://data/out --attempts 1 \
            --mapper 'sleep 1000' --task-timeout 1
        grep task-timeout error
        "#,
    );
    let hanging = "job run --input s3://data/in/ --output s3://data/out \
                   --reducer 'touch \"$TMPDIR/hangs-$$\"; sleep 1000'";
    let mut interrupted = site.background("interrupted", hanging);
    site.wait_for_files("hangs-", 1);
    interrupted.signal("INT");
    assert_eq!(interrupted.wait(wait::READY).code(), Some(1), "{}", interrupted.log());
    let mut cancelled = site.background("cancelled", hanging);
    site.wait_for_files("hangs-", 2);
    site.run("underpin job cancel 5");
    assert_eq!(cancelled.wait(wait::READY).code(), Some(1), "{}", cancelled.log());
    site.run(
        r#"
        [ "$(underpin job list | awk 'NR > 1 {print $2}' | xargs)" \
            = 'cancelled cancelled failed failed failed' ]
        fails 1 underpin fs ls -r s3://data/out
        fails 2 ls underpin-task-*
        "#,
    );
}

#[test]
fn the_output_is_the_same_when_workers_the_submitter_and_nodes_are_killed() {
    let mut site = Site::start(3);
    let gated = |name: &str| {
        let open = format!(r#"[ -e "$TMPDIR/open-{name}" ] || [ ! -d "$TMPDIR" ]"#);
        format!(r#"'touch "$TMPDIR/{name}-$$"; until {open}; do sleep 0.1; done; cat'"#)
    };
    let start = |name: &str| site.background(name, "worker --slots 1");
    let mut workers = ["first", "second", "third"].map(start);
    let mut submitter = site.background(
        "submitter",
        &format!(
            "job run --input s3://data/in/ --output s3://data/out --split-size 200KB --slots 1 \
             --reducers 3 --mapper {} --reducer {}",
            gated("map"),
            gated("reduce"),
        ),
    );
    site.wait_for_files("map-", 4);
    workers[0].kill();
    submitter.kill();
    site.nodes.servers.kill(0);
    site.run("touch open-map");

    site.wait_for_files("reduce-", 2);
    site.nodes.servers.start(0);
    underpin_e2e::cluster::caught_up(&site.nodes.servers);
    site.run("fails 1 underpin fs cat s3://data/out/part-00000");
    workers[1].kill();
    site.nodes.servers.kill(1);
    site.run("touch open-reduce");

    let job = site.finished_job(1);
    assert!(
        job["state"] == "succeeded" && ends(&job, "lost") + ends(&job, "superseded") >= 3,
        "{job}"
    );
    site.run("parts s3://data/out | sort | cmp - <(sort all)");
    site.run("[ $(underpin fs ls -r s3://data/out | wc -l) = 4 ]");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_stuck_attempt_is_overtaken_and_the_history_survives_a_restore() {
    let site = Site::start(1);
    let _workers = ["first", "second"].map(|name| site.background(name, "worker --slots 1"));
    let id = site.run(
        r#"underpin job run --detach --input s3://data/in/ --output s3://data/out \
           --split-size 200KB --reducers 0 \
           --mapper 'if mkdir "$TMPDIR/once" 2>/dev/null; then sleep 500; fi; cat'"#,
    );
    let job = site.finished_job(id.trim().parse().unwrap());
    assert!(job["state"] == "succeeded" && ends(&job, "done") > 4, "{job}");
    site.run("parts s3://data/out | cmp - all; underpin backup saved");

    let restored = FileServers::start(1, "");
    succeed(restored.underpin().args(["restore", "--merge"]).arg(site.folder.join("saved")));
    let shown = succeed(restored.underpin().args(["job", "show", "1", "--json"]));
    assert_eq!(serde_json::from_str::<Value>(&shown).unwrap()["ended"], job["ended"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_fs_copies_moves_and_deletes() {
    Site::start(1).run(
        r#"
        head -c 9000000 /dev/urandom > in/large; : > in/empty
        underpin fs cp in/large s3://data/in/; underpin fs cp in/empty s3://data/in/
        underpin fs mb s3://other
        underpin fs cp -r s3://data/in s3://other/copy
        underpin fs mv -r s3://other/copy s3://other/moved
        underpin fs mv -r s3://other/moved back
        diff -r in back
        underpin fs rb s3://other
        [ "$(underpin fs ls)" = s3://data/ ]
        [ "$(underpin fs ls s3://data/in | grep -c folder)" = 1 ]
        underpin fs du s3://data --json |
            grep "\"bytes\":$(find in -type f -exec cat {} + | wc -c),"

        echo outside | underpin fs cp - s3://data/odd/../escape
        fails 2 underpin fs cp -r s3://data/odd target
        fails 1 underpin fs cat s3://data/in/none
        echo kept | underpin fs cp - s3://data/in2
        underpin fs rm -r s3://data/in s3://data/odd
        [ "$(underpin fs ls -r s3://data | grep -o 's3:.*')" = s3://data/in2 ]
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_buckets_and_topics_are_inputs() {
    Site::start(1).run(
        r#"
        underpin kv set 'user:1' $'two\nlines'; underpin kv set 'user:2' '{"a": "\""}'
        underpin kv set other x
        underpin job run sort --input kv://0/user: --output s3://data/keys
        parts s3://data/keys | cmp - <(printf '%s\t%s\n' user:1 'two\nlines' user:2 '{"a": "\""}')

        underpin topic create events --partitions 1
        seq 0 299 | underpin topic produce events
        underpin job run grep '' --input 'topic://events?from=10&to=250' --output s3://data/events
        parts s3://data/events | cmp - <(seq 10 249)
        fails 1 underpin job run sort --input 'topic://events?from=300' --output s3://data/none
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_a_table_is_read_page_by_page_whatever_its_key() {
    Site::start(1).run(
        r#"
        query() { underpin sql "$1" > /dev/null; }
        query 'CREATE DATABASE shop'
        rows=$(seq 1 200 |
            awk '{printf "%s(%d, \"o'\''\\\\%d\", NULL)", (NR > 1 ? "," : ""), $1 % 3, $1}')
        seq 1 200 | awk '{printf "%d\to'\''\\\\%d\t\\N\n", $1 % 3, $1}' | sort > expected
        number=0
        for shape in 'b VARCHAR(9), c INT, PRIMARY KEY (a, b)' \
            'b VARBINARY(9) PRIMARY KEY, c INT' 'b TEXT, c INT'; do
            table=t$((number += 1))
            query "CREATE TABLE shop.$table (a BIGINT, $shape)"
            query "INSERT INTO shop.$table VALUES $rows"
            underpin job run sort --input sql://shop/$table --output s3://data/$table
            parts s3://data/$table | diff - expected
        done
        fails 1 underpin job run sort --input sql://shop/none --output s3://data/none
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_the_tab_shows_attempts_and_cancels() {
    let site = Site::start(1);
    site.run(
        r#"
        run() { underpin job run --input s3://data/in/plain --attempts 1 "$@"; }
        fails 1 run --output s3://data/a --mapper 'echo "<img src=x>" >&2; exit 3'
        run sort --output s3://data/b --detach
        "#,
    );
    let mut python = Command::new(place::python());
    python.current_dir(env!("CARGO_MANIFEST_DIR")).env("PYTHONPATH", "browser");
    succeed(python.args(["-B", "mapreduce/tab.py", &site.nodes.servers.http(0).to_string()]));
}

/// Python with the engines and the package of this repository.
fn with_engines(site: &Site, script: &str) {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let engines = place::target().join("engines");
    let path = format!("{root}/sdk/python/src:{}", engines.display());
    let python = || {
        let mut python = Command::new(place::python());
        python.env("PYTHONPATH", &path);
        python
    };
    let check = python().args(["-c", "import distributed, pyarrow, pyspark"]).output();
    if !check.unwrap().status.success() {
        let pins = ["dask[distributed]==2026.11.0", "pyspark==4.3.0", "pyarrow==27.0.0"];
        succeed(python().args(["-m", "pip", "install", "-q", "--target"]).arg(engines).args(pins));
    }
    let mut shell = site.shell(script);
    shell.env("PYTHONPATH", &path).env("PYTHONDONTWRITEBYTECODE", "1").env("ROOT", root);
    shell.env("UNDERPIN_PYTHON", place::python()).env("SPARK_LOCAL_IP", "127.0.0.1");
    shell.env("UNDERPIN_HTTP", format!("http://{}", site.nodes.servers.http(0)));
    succeed(shell.env("PORT", place::ports(1).to_string()));
}

#[test]
#[ignore = "deep tier"]
fn deep_dask_and_spark_write_the_same_parts() {
    with_engines(
        &Site::start(1),
        r#"
        trap 'kill -KILL $(jobs -p)' EXIT
        dask=("$UNDERPIN_PYTHON" -m dask)
        "${dask[@]}" scheduler --host 127.0.0.1 --port $PORT --no-dashboard \
            --dashboard-address 127.0.0.1:0 >dask.log 2>&1 &
        for _ in 1 2; do
            "${dask[@]}" worker 127.0.0.1:$PORT --host 127.0.0.1 --nthreads 1 --no-nanny \
                --no-dashboard >>dask.log 2>&1 &
        done
        same() {
            run() { underpin job run --input s3://data/in/ --split-size 400KB --slots 2 "$@"; }
            run "${@:2}" --output s3://data/builtin/$1
            run "${@:2}" --output s3://data/dask/$1 --engine dask --scheduler tcp://127.0.0.1:$PORT
            run "${@:2}" --output s3://data/spark/$1 --engine spark
        }
        printf '#!/bin/sh\nsed "s/^/$PREFIX/"\n' > map; chmod +x map
        same words wordcount --reducers 3
        same distinct distinct --reducers 3
        same found grep 'word7 |bad'
        same joined join --right s3://data/in/twice.gz
        same streamed --file map --env PREFIX=p --mapper ./map \
            --combiner 'uniq' --reducer 'cut -f1 | uniq' --reducers 2
        underpin fs cp -r s3://data/ got
        diff -r got/builtin got/dask
        diff -r got/builtin got/spark

        for engine in dask spark; do
            fails 1 underpin job run --engine $engine --slots 1 --input s3://data/in/plain \
                --output s3://data/out --mapper 'echo "cannot $ACTION" >&2; exit 7' \
                --env ACTION=parse
            grep 'exited with code 7' error; grep 'cannot parse' error
            fails 1 underpin fs ls -r s3://data/out
        done
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_dask_and_spark_read_and_write_stored_data() {
    let pytest = r#""$UNDERPIN_PYTHON" -m pytest -q --tb=short -p no:cacheprovider"#;
    with_engines(&Site::start(1), &format!(r#"{pytest} "$ROOT/sdk/python/tests/jobs""#));
}
