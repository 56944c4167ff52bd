//! Jobs with TLS and users, on a terminal, near their data, and at their limits.

use super::Site;
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::place::{self, Folder};

#[test]
#[ignore = "deep tier"]
fn deep_zstd_inputs_are_unpacked_and_a_truncated_one_fails_the_job() {
    succeed(
        Site::start(1)
            .shell(
                r#"
        pack() { "$PYTHON" -c 'import sys, zstandard
sys.stdout.buffer.write(zstandard.compress(sys.stdin.buffer.read(), 19))'; }
        { pack < all; pack < packed; } | underpin fs cp - s3://data/zstd/frames.zst
        printf 'no newline' | pack | underpin fs cp - s3://data/zstd/short.zstd
        : | pack | underpin fs cp - s3://data/zstd/empty.zst
        underpin job run sort --input s3://data/zstd/ --output s3://data/sorted --reducers 2
        parts s3://data/sorted | cmp - <(echo 'no newline' | sort - all packed)

        pack < all | head -c -5 | underpin fs cp - s3://data/cut.zst
        gzip < all | head -c -5 | underpin fs cp - s3://data/cut.gz
        for name in cut.zst cut.gz; do
            fails 1 underpin job run --mapper cat --input s3://data/$name --output s3://data/out
            grep "s3://data/$name" error
        done
        "#,
            )
            .env("PYTHON", place::python()),
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_a_terminal_shows_three_progress_bars() {
    Site::start(1).run(
        r#"
        : > shown
        after() { echo "until grep -aq '$1 of 2 tasks' '$TMPDIR/shown'; do sleep 0.1; done; cat"; }
        MAP=$(after 0) REDUCE=$(after 2) TERM=xterm script -qefc 'stty cols 80 rows 24
            "$BIN" job run --input s3://data/in/plain --output s3://data/out --split-size 500KB \
                --mapper "$MAP" --reducer "$REDUCE" --attempts 1' shown < /dev/null > /dev/null
        grep -a 'map .*100 % 2 of 2 tasks' shown
        grep -a 'shuffle .* % ' shown
        grep -a 'reduce .* 0 % 0 of 1 tasks' shown
        grep -a 'job 1 succeeded' shown
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_users_with_only_the_documented_rules_run_jobs_over_tls() {
    let (mut site, port) = (Site::start(1), place::ports(2));
    site.nodes.servers.tell(0, &["cert", "create", "db1", "127.0.0.1"]);
    site.run(
        r#"
        rules=(+info %S~files:{list,read}:data/in/* %S~files:{list,read,write,delete}:data/alice/*)
        user() { underpin user set "$1" --generate "${@:2}" "${rules[@]}" > "$1.password"; }
        user alice '%S~jobs:submit:data/alice/*'
        user worker '%S~jobs:work:*'
        user bob
        "#,
    );
    let settings = ["certificate=certs/db1.pem".into(), "key=certs/db1.key".into()];
    let ports = [format!("resp=127.0.0.1:{port}"), format!("http=127.0.0.1:{}", port + 1)];
    underpin_e2e::cluster::Cluster::kill(&mut site.nodes.servers, 0);
    let tls = settings.iter().chain(&ports).map(|setting| format!("tls.{setting}"));
    site.nodes.servers = tls.fold(site.nodes.servers, |servers, it| servers.set(&it)).started();
    let mut shell = site.shell(
        r#"
        as() { UNDERPIN_USER=$1 UNDERPIN_PASSWORD=$(<$1.password) "$BIN" "${@:2}" --timeout 60s; }
        run() { as "$1" job run --input s3://data/in/ --split-size 200KB "${@:2}"; }
        # A first login hashes the password, which can time out in a debug build.
        for user in alice bob worker; do
            for _ in $(seq 60); do as $user job list && break; done
        done
        run alice sort --output s3://data/alice/sorted --reducers 2
        parts s3://data/alice/sorted | cmp - <(sort all)

        id=$(run alice --output s3://data/alice/detached --detach --reducers 0 \
            --mapper '[ -z "$UNDERPIN_PASSWORD" ] && cat')
        fails 4 as bob job show $id
        fails 4 as bob job cancel $id
        as worker worker --job $id
        as alice job show $id | grep succeeded
        parts s3://data/alice/detached | cmp - all

        fails 4 run bob sort --output s3://data/alice/other
        fails 4 run alice sort --output s3://data/other
        fails 4 run alice sort --output s3://data/alice/other --input kv://0/
        [ "$(as alice job list | wc -l) $(as bob job list --json)" = '3 []' ]
        "#,
    );
    shell.env("UNDERPIN_ENDPOINT", format!("rediss://127.0.0.1:{port}"));
    succeed(shell.env("UNDERPIN_CA_FILE", site.nodes.servers.home(0).join("certs/ca.pem")));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_worker_first_takes_the_tasks_whose_input_is_on_its_node() {
    let nodes = FileServers::start(3, "redundancy = \"1\"\nrebalance_bytes_per_second = 0");
    let site = Site { nodes, folder: Folder::new("mapreduce") };
    let mut shell = site.shell(
        r#"
        underpin fs mb s3://data
        for name in $(seq 10 49); do
            seq -f "object-$name %g" 3000 | underpin fs cp - s3://data/in/$name
        done
        underpin job run --detach --input s3://data/in/ --output s3://data/out --reducers 0 \
            --split-size 100KB --mapper 'cut -d" " -f1 | uniq | tee -a "$TMPDIR/order"'
        UNDERPIN_ENDPOINT=$NODE underpin worker --job 1 --slots 1
        grep -rhao 'object-[0-9][0-9] 1500' "$VOLUMES" | cut -d' ' -f1 | sort -u > stored
        [ -s stored ] && [ $(wc -l < stored) -lt 40 ]
        head -n $(wc -l < stored) order | diff - stored
        parts s3://data/out | diff - <(seq -f 'object-%g' 10 49)
        "#,
    );
    shell.env("NODE", site.nodes.servers.address(1).to_string());
    succeed(shell.env("VOLUMES", site.nodes.servers.data(1).join("services/files")));
}

/// A small object is stored in its row, so its bytes count towards the transaction that renames it.
#[test]
#[ignore = "deep tier"]
fn deep_the_most_parts_are_published_at_once_also_if_they_are_small() {
    Site::start(1).run(
        r#"
        seq -f '%015.0f' 990000 > numbers
        underpin fs cp numbers s3://data/numbers
        underpin job run grep '' --input s3://data/numbers --output s3://data/out --split-size 16KB
        [ $(underpin fs ls s3://data/out/ | wc -l) -gt 990 ]
        parts s3://data/out | cmp - numbers
        "#,
    );
}
