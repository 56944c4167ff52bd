use super::script;
use std::process::{Command, Output};

fn run(script: &str) -> Output {
    Command::new("/bin/sh").args(["-c", script]).output().unwrap()
}

#[test]
fn a_failure_anywhere_in_a_pipe_whose_code_counts_fails_the_command() {
    for (command, position, code) in [
        ("false | grep x | cat", 1, 1),
        ("echo a | (cat; exit 3) | cat", 2, 3),
        ("set -eu; cd . && { false; echo late; } | cat;\n", 1, 1),
        ("false || /none 2>&1 |\n # a | b\n cat # c || true", 1, 127),
        ("grep '(' -E /none | sort", 1, 2),
        ("{ grep x; exit 1; } | cat", 1, 1),
        ("IFS=0123456789; (exit 13) | cat", 1, 13),
        ("{ [ a ] && false; } | cat", 1, 1),
        ("for x in a; do [ a ] && :; false; done | cat", 1, 1),
        ("for x in a; do [ a ] && (exit 2); done | cat", 1, 2),
        ("for x in a; do [ a ] && false; done | cat", 1, 1),
        ("for x in a; do exit 1; [ a ] && echo a; done | cat", 1, 1),
        ("set -e; for x in a; do false; [ a ] && echo a; done | cat", 1, 1),
        ("false | cat && echo a", 1, 1),
        ("true && false | cat &&\n echo a | cat", 1, 1),
        ("(cd .; false | cat)", 1, 1),
        ("{ echo a | (cat; exit 3) | cat; } > /dev/null", 2, 3),
        ("(false | cat) | cat", 1, 1),
        ("for x in 3 0; do (exit $x) | cat; done", 1, 3),
        ("echo a | while read x; do false | cat; done", 1, 1),
        ("if true; then false | cat; else :; fi", 1, 1),
        ("if false; then :; elif (true) then false | cat; fi", 1, 1),
        ("set -eu; false | cat; echo a", 1, 1),
        ("sh -c 'kill -9 $$' | cat", 1, 137),
        ("for x in done; do case $x in a|b) ;; (*) exit $((1<<2));; esac; done | cat", 1, 4),
        ("f() { return 5; }; f \"$(echo ')' | cat)\" `echo \\`echo\\`` ${x:-|} | cat", 1, 5),
        ("case a in a) false | cat;; (b|c) :;; esac", 1, 1),
        ("case b\nin\n a) ;;\n b) echo a; false | cat\nesac", 1, 1),
        ("f() { false | cat; }; f", 1, 1),
        ("f()\n( false | cat )\ng() { f && :; }; g | cat", 1, 1),
        ("f() { false | cat; echo a; }; set -e; f; echo b", 1, 1),
        ("f() { false | cat; }; x=f; $x", 1, 1),
        ("x=$(false | cat) && echo a", 1, 1),
        ("set -o errexit; x=`false | tr '\\t' a`; echo a", 1, 1),
        ("echo \"$(false | cat)$(echo a)\"", 1, 1),
        ("for x in $(false | cat); do :; done", 1, 1),
        ("set -- a; for x do false | cat; done", 1, 1),
        ("false <<-'END' | cat\n\t' $( |\n\tEND", 1, 1),
        ("cat <<END\n\" é $(false | cat)\nEND\n", 1, 1),
        ("false | cat || exit 1; echo a", 1, 1),
        ("false | cat ||\n { echo failed; exit 3; }", 1, 1),
        ("die() { exit 1; }; false | cat || die; echo a", 1, 1),
    ] {
        let output = run(&script(command));
        let expected = format!("command {position} of the pipe exited with code {code}\n");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.ends_with(&expected), "{command}: {stderr}");
    }
}

#[test]
fn every_other_command_does_what_it_does_in_the_shell() {
    for command in [
        "false | cat || true",
        "false | echo a || echo b",
        "false | cat; true",
        "false | cat && echo a || echo b",
        "(false | cat) || true",
        "(false | cat); true",
        "! (false | false)",
        "set -e; if false | cat; then echo a | cat; fi; false | cat || :; echo b",
        "set -e; set +e; false | cat; (set -e); false | cat; echo a",
        "set -e; f() { false | cat; }; f || :; echo a",
        "until false | cat; do :; done",
        "if ! false | cat; then :; else ! false | false; fi",
        "set -e a b; for x do echo $x | cat; echo c | cat; done",
        "case b in (a|b) echo a | cat;; c|d) echo c | cat;; esac",
        "for x in a b\ndo\n echo $x | cat\ndone | cat",
        "{ yes | cat; } | head -n 1",
        "for x in a b; do echo $x | grep a | cat; done",
        "! false | false",
        "false | cat &",
        "if false | cat; then :; fi",
        "{ false || true; } | cat",
        "echo a | (cat; exit 3)",
        "echo a | grep x | LC_ALL=C /bin/grep y | 2>&1 env egrep z | (cd .; grep z) 2>&1 | cat",
        "echo a | diff - /dev/null | wc -l",
        "seq 2 | while read x; do [ $x = 1 ] && echo $x; done | cat",
        "for x in a b; do echo $x | grep -q a &&\n cd . && echo $x\n done | cat",
        "IFS=0; echo a | cat",
        "yes | head -n 1",
        "trap '' PIPE; yes | cat | head -n 1",
        "echo -e 'a\\tb' $'c\\td' {e,f} $# $0 ${BASH_VERSION:+bash} | cat",
        "x=é; echo ${#x} | cat",
        "(exit 3); echo $? | cat",
        "echo 'a|b' \"c|d\" e\\|f g#h \"${x:-\"|\"}\" é\\é | awk -F'|' '{print $2}' >| /dev/stdout",
        "echo a \\\n | while read x; do echo $x | cat; done \\\n | cat",
        "cat <<END | cat\na | b\nEND",
        "cat <<A <<'B' |\na\nA\n$(b | c\nB\ncat | cat",
        "echo `echo a | cat` $(case a in a) echo b | cat;; esac)",
        "x=$(false | cat) || x=a; echo $x",
        "f() { false | cat; }; if f; then echo a; fi",
        "false | cat || exit 0",
        "case a in esac | cat",
        "echo 'a || b",
        "echo a |",
        "",
    ] {
        let (checked, plain) = (run(&script(command)), run(command));
        assert_eq!((checked.status, checked.stdout), (plain.status, plain.stdout), "{command}");
    }
}

#[test]
fn a_command_whose_pipes_cannot_be_checked_is_refused() {
    for command in [
        "echo 'a | b",
        "| cat",
        "echo a | cat |\\\n| echo b | cat",
        "false | cat &> /dev/null",
        "echo `echo \\`false\\` | cat`",
    ] {
        let output = run(&script(command));
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(2) && stderr.contains("cannot be checked"),
            "{command}"
        );
    }
}
