//! Failed and silent tasks on Dask and Spark.

use super::{Site, with_engines};

#[test]
#[ignore = "deep tier"]
fn deep_dask_and_spark_retry_tasks_and_end_silent_ones() {
    let script = r#"
        cat > flaky <<'END'
#!/bin/sh
echo >> "$COUNT-$1"
case $(wc -l < "$COUNT-$1") in
1) echo partial; exit 3;;
2) sleep 1000 & echo $! > "$COUNT-$1.pid"; wait;;
*) for _ in 1 2 3 4 5 6 7; do echo reporter:status:busy >&2; sleep 0.5; done; cat;;
esac
END
        chmod +x flaky
        printf 'a%.0s' $(seq 60) | underpin fs cp - s3://data/slow
        for engine in dask spark; do
            run() { underpin job run --engine $engine --slots 1 --task-timeout 3 "$@"; }
            flaky() { run --input s3://data/in/plain --output s3://data/$1 --file flaky \
                --env "COUNT=$PWD/$1" --mapper './flaky map' --reducer './flaky reduce' "${@:2}"; }
            flaky $engine
            parts s3://data/$engine | sort | cmp - <(sort in/plain)
            [ $(cat $engine-map $engine-reduce | wc -l) = 6 ]
            [ -z "$(grep -s 'S (sleeping)' /proc/$(cat $engine-map.pid)/status)" ]
            fails 1 flaky $engine-twice --attempts 2
            grep -e --task-timeout error
            [ $(wc -l < $engine-twice-map) = 2 ]
            fails 1 run grep '(a+)+b' --attempts 1 --input s3://data/slow --output s3://data/out
            grep -e --task-timeout error
        done
    "#;
    with_engines(&Site::start(1), script);
}
