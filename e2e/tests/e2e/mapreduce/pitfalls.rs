//! Moves, inputs, pipes and patterns that could give a wrong result without an error.

use super::{Site, with_engines};
use underpin_e2e::files::succeed;
use underpin_e2e::resp::Conn;
use underpin_e2e::{place, wait};

/// Makes `s3://data/odd/`, whose objects are not lines of text.
const FORMATS: &str = r#"
    mkdir odd
    pack() { "$UNDERPIN_PYTHON" -c "import sys, $1
sys.stdout.buffer.write($1.compress(sys.stdin.buffer.read()))" < packed; }
    pack bz2 > odd/text.bz2; pack lzma > odd/text.xz; pack zlib > odd/text.deflate
    gzip < packed > odd/unnamed; tar czf odd/all.tar.gz packed
    iconv -t UTF-16 packed > odd/wide.txt
    underpin fs cp -r odd s3://data/odd
    run() { underpin job run --attempts 1 --slots 1 --engine $engine "$@"; }
    refuses() { fails 1 run wordcount --input s3://data/odd/$1 --output s3://data/out
        grep "odd/$1 holds $2" error; }
    map() { run --input s3://data/in/plain --reducers 0 --output "s3://data/$1" --mapper "$2"; }
"#;

#[test]
fn overlapping_and_colliding_transfers_lose_nothing() {
    Site::start(1).run(
        r#"
        fill() { for key in "${@:2}"; do echo $key | underpin fs cp - s3://$1/$key; done; }
        shows() { rm -rf got; underpin fs cp -r s3://$1 got
            diff <(cd got; grep -r '' . | sort) <(printf './%s\n' "${@:2}"); }
        for bucket in moved copied; do
            underpin fs mb s3://$bucket; fill $bucket data/x data/data/x data/data/data/x
        done
        underpin fs mv -r s3://moved/data s3://moved
        shows moved data/data/x:data/data/data/x data/x:data/data/x x:data/x
        underpin fs cp -r s3://copied/data s3://copied
        shows copied data/data/data/x:data/data/data/x data/data/x:data/data/data/x \
            data/x:data/data/x x:data/x
        fails 2 underpin fs mv -r s3://moved/data s3://moved/data/data

        fill data both/a both/a/b linked/one/x linked/two/x
        fails 2 underpin fs mv -r s3://data/both both
        [ ! -e both ]
        mkdir -p linked/one; ln -s one linked/two
        fails 1 underpin fs mv -r s3://data/linked linked
        left=$(underpin fs ls -r s3://data/linked | grep -o 's3:.*')
        [ "$(underpin fs cat $left | sort - linked/one/x | xargs)" = 'linked/one/x linked/two/x' ]
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_other_formats_and_failures_inside_a_pipe_fail_a_job() {
    let script = r#"
        engine=builtin
        refuses text.bz2 bzip2; refuses text.xz xz; refuses text.deflate zlib
        refuses unnamed gzip; refuses all.tar.gz tar; refuses wide.txt UTF-16
        run grep '' --binary --input s3://data/odd/wide.txt --output s3://data/raw
        parts s3://data/raw | cmp - <(cat odd/wide.txt; echo)

        fails 1 map out '{ head -n 5; exit 1; } | grep k | sort'
        grep 'command 1 of the pipe exited with code 1' error
        map ignored 'false | cat || true'
        map none 'grep absent | cut -f1'
        map first 'sort | head -n 1'
        parts s3://data/first | cmp - <(sort in/plain | sed -n 1p)
    "#;
    let site = Site::start(1);
    succeed(site.shell(&format!("{FORMATS}{script}")).env("UNDERPIN_PYTHON", place::python()));
}

#[test]
fn inputs_that_may_be_misread_get_a_warning_and_have_an_exact_form() {
    let site = Site::start(1);
    let mut conn = Conn::open(site.nodes.servers.address(0), wait::READY).unwrap();
    conn.accepted(&["MSET", "k1", "a\nb\r", "k2", r"a\nb"]);
    conn.accepted(&["HSET", "k3", "field", "value"]);
    site.run(
        r#"
        run() { underpin job run sort --output s3://data/$1 "${@:2}" 2> said; }
        run plain --input kv://0/k
        parts s3://data/plain | cmp - <(printf '%s\t%s\n' k1 $'a\\nb\r' k2 'a\nb')
        grep 'job.skipped_keys is 1' said; grep 'job.ambiguous_lines is 1' said
        run exact --input kv://0/k --escape --hadoop-lines
        parts s3://data/exact | cmp - <(printf '%s\t%s\n' k1 $'a\\nb\r' k2 'a\\nb')
        [ $(grep -c warning said) = 1 ]

        printf '\xef\xbb\xbfa\r\nb\r\rc\na\n\xef\xbb\xbfd\r' > dos
        underpin fs cp dos s3://data/dos
        run kept --input s3://data/dos
        parts s3://data/kept | cmp - <(sort dos)
        grep 'job.lines_with_cr_or_bom is 3' said
        run hadoop --input s3://data/dos --hadoop-lines
        parts s3://data/hadoop | cmp - <(printf '\na\na\nb\nc\n\xef\xbb\xbfd\n')
        [ $(grep -c warning said) = 0 ]
        "#,
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_dask_and_spark_match_and_fail_like_the_built_in_engine() {
    let script = r#"
        printf '%s\n' w1234 w12 'wd]]]]' 'a word' swords x y é É '' $'cr\r' 'q{,2}' > lines
        underpin fs cp lines s3://data/lines
        pattern='w[[:digit:]]{4}|\<word\>|^[x-z&&[^y]]\z|(?iu:^é$)|^\B$|(?mR:r$)'
        pack zstandard | head -c -5 | underpin fs cp - s3://data/cut.zst
        { pack zstandard; pack zstandard; } | underpin fs cp - s3://data/frames.zst
        for engine in builtin dask spark; do
            run grep "$pattern" --input s3://data/lines --output s3://data/$engine
            parts s3://data/$engine | diff - <(printf '%s\n' w1234 'a word' x é É '' $'cr\r')
            refuses text.bz2 bzip2
            fails 1 map out 'false | cat'
            grep 'command 1 of the pipe' error
        done
        engine=dask
        printf '\xef\xbb\xbfb\r\nc\ra\n' | underpin fs cp - s3://data/dos
        run sort --hadoop-lines --input s3://data/dos --output s3://data/hadoop
        [ "$(parts s3://data/hadoop)" = $'a\nb\nc' ]
        fails 2 run grep '(?u)\bé' --input s3://data/lines --output s3://data/out
        fails 1 run sort --input s3://data/cut.zst --output s3://data/out
        grep 'cut.zst is truncated' error
        run sort --input s3://data/frames.zst --output s3://data/frames
        parts s3://data/frames | cmp - <(sort packed packed)
    "#;
    with_engines(&Site::start(1), &format!("{FORMATS}{script}"));
}
