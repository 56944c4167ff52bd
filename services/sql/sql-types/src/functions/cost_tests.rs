//! Calls every function with long and costly arguments, and counts its work and its allocations.
//!
//! The strings are far shorter than `max_allowed_packet` allows, and the budget is scaled with them.

#![allow(unsafe_code)]

use super::{Argument, Cast, DEFINITIONS, Function};
use crate::work::spend;
use crate::{Charset, Collation, Context, Json, Result, Type, Value};
use resources::{Interrupt, Request, Resources, compute};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Poll, Waker};

const LONG: usize = 16 << 10;
const BUDGET: usize = 4 * LONG;
/// A buffer may have twice the room that is charged for it, and small values are not charged.
const ALLOCATED_MAX: usize = 2 * BUDGET + 6 * LONG;
/// The compiler of regular expressions has a table of this size, whatever the pattern is.
const COMPILER_BYTES: usize = 320 << 10;
/// The most work for a byte of a call that takes linear time.
const BYTE_WORK_MAX: u64 = 1000;

#[test]
#[ignore = "deep tier"]
fn deep_every_function_can_be_interrupted_and_stays_within_its_memory() {
    let mut faults = Vec::new();
    let definitions = DEFINITIONS.iter().map(|(&name, &it)| (it.names, (name, it)));
    for (name, definition) in BTreeMap::from_iter(definitions).into_values() {
        for count in [definition.least, definition.most.min(definition.least + 2)] {
            for mut row in rows(count) {
                // Long patterns have tests of their own, since they are slow to compile.
                if definition.names.starts_with("regexp") && row[1].string_bytes() > 60 {
                    row[1] = Value::string(row[1].to_bytes(&Context::default()).slice(..60));
                }
                let resolve = || resolve(name, &row);
                faults.extend(
                    examine(&resolve, &row).map(|it| format!("{name}{}: {it}", show(&row))),
                );
            }
            if definition.least == definition.most {
                break;
            }
        }
    }
    let texts = [Some(Charset::Latin1), Some(Charset::Ascii)].map(|set| Cast::Char(None, set));
    let others =
        [Cast::Signed, Cast::Decimal(65, 30), Cast::DateTime(6), Cast::Time(6), Cast::Json];
    for cast in texts.into_iter().chain(others).chain([Cast::Binary(Some(1 << 20))]) {
        for row in rows(1) {
            let resolve = || Function::cast(&type_of(&row[0]), cast, &Context::default());
            faults
                .extend(examine(&resolve, &row).map(|it| format!("{cast:?}{}: {it}", show(&row))));
        }
    }
    assert!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
}

/// Each of these would take from seconds to days.
#[test]
fn the_costliest_calls_stop_when_they_are_killed() {
    let text = |unit: &str, count| Value::from(unit.repeat(count));
    let around = |before: &str, unit: &str, count, after: &str| {
        Value::from(format!("{before}{}{after}", unit.repeat(count)))
    };
    let document = |text: Value| Value::from(Json::parse(text.as_str().unwrap()).unwrap());
    let many = |first: Value, others: &[Value]| [vec![first], vec![others; 2000].concat()].concat();
    let objects = document(around("[", r#"{"a":1},"#, 9000, r#"{"a":2}]"#));
    let mut random = base::random::Random::new(5);
    let noise: String = (0..40_000).map(|_| *random.pick(&['a', 'b']).unwrap()).collect();
    for (name, row) in [
        ("like", vec![text("a", 40_000), around("%", "a_", 10_000, "b%")]),
        ("locate", vec![around("", "é", 10_000, "b"), text("è", 20_000)]),
        ("find_in_set", vec![text("\0", 40_000), text("a,", 20_000)]),
        ("regexp_like", vec![noise.into(), "a[ab]{900}c".into()]),
        ("regexp_replace", vec![text("a", 40_000), "a*b|a".into(), "".into()]),
        ("regexp_substr", vec![text("é", 20_000), r"(é{200})*\bx".into()]),
        ("regexp_instr", vec![around("", "a", 40, "c"), "(a*)*b|a+c".into()]),
        ("json_contains", vec![objects.clone(), document(around("[", r#"{"a":2},"#, 9000, "{}]"))]),
        ("json_extract", vec![objects.clone(), around("$", "**[0]", 2000, "")]),
        (
            "json_contains_path",
            [vec![objects.clone(), "all".into()], vec!["$**.b".into(); 2000]].concat(),
        ),
        ("json_array_insert", many(objects, &["$[0]".into(), Value::Int(1)])),
    ] {
        let function = resolve(name, &row).unwrap();
        // The pattern is compiled first, so that it is the search that is interrupted.
        if name.starts_with("regexp") {
            function.call(&[&["".into()], &row[1..]].concat(), &Context::default()).unwrap();
        }
        let (result, work) = killed_after(interval(), || function.call(&row, &Context::default()));
        assert_eq!(result.map_err(|error| error.code).err(), Some(1317), "{name}");
        assert!(work < 50 * interval(), "{name} has gone on for {work}");
    }
}

#[test]
fn like_takes_linear_time_without_an_underscore() {
    for ending in ["b", "b%"] {
        let row = ["a".repeat(100_000).into(), format!("%{}{ending}", "a".repeat(10_000)).into()];
        let (result, work) = counted(|| resolve("like", &row)?.call(&row, &Context::default()));
        assert_eq!(result, Ok(Value::Int(0)));
        assert!(work < 20 * 100_000, "{work}");
    }
}

#[test]
fn a_long_result_is_null_before_it_is_built() {
    let mut cx = Context::default();
    cx.max_allowed_packet = LONG;
    let (long, count) = (Value::from("'".repeat(LONG)), Value::Int(1 << 30));
    for (name, row) in [
        ("repeat", vec![long.clone(), count.clone()]),
        ("space", vec![count.clone()]),
        ("lpad", vec![long.clone(), count, long.clone()]),
        ("concat", vec![long.clone(); 60]),
        ("concat_ws", vec![long.clone(), "a".into(), "b".into()]),
        ("export_set", vec![Value::Int(5), long.clone(), long.clone()]),
        ("replace", vec![long.clone(), "'".into(), long.clone()]),
        ("quote", vec![long.clone()]),
        ("to_base64", vec![long.clone()]),
    ] {
        let function = resolve(name, &row).unwrap();
        let (result, allocated) = allocating(|| function.call(&row, &cx));
        assert_eq!(result, Ok(Value::Null), "{name}");
        assert_eq!(cx.take_warnings()[0].error.code, 1301, "{name}");
        assert!(allocated < LONG / 2, "{name} has allocated {allocated}");
    }
    // MySQL has a value for both.
    let call = |name, row: &[Value]| resolve(name, row).unwrap().call(row, &cx);
    assert!(!call("json_array", &[long.clone(), long.clone()]).unwrap().is_null());
    assert_eq!(call("hex", &[long]).unwrap_err().code, 3170);
}

#[test]
fn a_pattern_that_is_too_large_is_refused() {
    for pattern in [r"\w".repeat(1000), "a".repeat(200_000), "(a{1000}){1000}".to_owned()] {
        let row = ["a".into(), pattern.into()];
        let result = resolve("regexp", &row).unwrap().call(&row, &Context::default());
        assert_eq!(result.unwrap_err().code, 3700);
    }
}

#[test]
fn a_long_result_is_charged_while_it_lives() {
    let (node, row) = (Resources::new(1 << 30, 1), ["a".into(), Value::Int(1 << 20)]);
    let (request, cx) = (request(&node), Context::default());
    let long = within(&request, || resolve("repeat", &row)?.call(&row, &cx)).unwrap();
    let row = [long, Value::Int(1)];
    let _short = within(&request, || resolve("left", &row)?.call(&row, &cx)).unwrap();
    assert_eq!(node.running()[0].memory_bytes, 1 << 20);
    drop(row);
    assert_eq!(node.running()[0].memory_bytes, 0);
}

/// Makes a call with a small budget. If it reports work of its own, it is also killed halfway.
fn examine(resolve: &dyn Fn() -> Result<Function>, row: &[Value]) -> Option<String> {
    let (function, node) = (resolve().ok()?, Resources::new(BUDGET, 1));
    let mut cx = Context::default();
    cx.max_allowed_packet = 8 * LONG;
    let limited = || within(&request(&node), || allocating(|| function.call(row, &cx)));
    let ((mut result, allocated), mut work) = counted(limited);
    let is_regexp =
        DEFINITIONS.get(function.site.name).is_some_and(|it| it.names.contains("regexp"));
    let allocated_max = ALLOCATED_MAX + if is_regexp { COMPILER_BYTES } else { 0 };
    // The first call may have loaded a table.
    if allocated > allocated_max && limited().1 > allocated_max {
        return Some(format!("it has allocated {allocated} bytes"));
    } else if node.usage().out_of_memory > 0 {
        if !has_code(&result, 1041) {
            return Some("it has ignored a lack of memory".into());
        }
        (result, work) = counted(|| function.call(row, &cx));
    }
    let bytes = row.iter().map(Value::size).sum::<usize>() as u64;
    // A short search for a pattern reports the work of its worst case.
    if result.as_ref().is_ok_and(|it| it.string_bytes() > cx.max_allowed_packet) {
        return Some("its result exceeds max_allowed_packet".into());
    } else if work > BYTE_WORK_MAX * (bytes + LONG as u64) && !is_regexp {
        return Some(format!("its work of {work} is not linear"));
    } else if result.is_err() || work < 2 * bytes + 1000 {
        return None;
    }
    let function = resolve().ok()?;
    let (killed, _) = killed_after(work / 2, || function.call(row, &cx).and_then(|_| spend(0)));
    (!has_code(&killed, 1317)).then(|| "it has ignored a kill".into())
}

fn has_code<T>(result: &Result<T>, code: u16) -> bool {
    result.as_ref().is_err_and(|error| error.code == code)
}

/// Arguments of which all are long, or only one.
fn rows(count: usize) -> Vec<Vec<Value>> {
    let repeated = |unit: &str| unit.repeat(LONG / unit.len());
    let numbers = format!("[{}1]", repeated("1,"));
    let members = (0..LONG / 12).map(|at| format!(r#""{at}":["a"]"#)).collect::<Vec<_>>();
    let mut long: Vec<Value> =
        ["a", "1", "1.", "a,", "\u{FDFA}", "\u{1}", "%T"].map(|unit| repeated(unit).into()).into();
    long.extend([
        Value::Binary(vec![0x80; LONG].into()),
        Json::Array(vec![Json::Int(1); LONG / size_of::<Json>()]).into(),
        numbers.into(),
        format!("{{{}}}", members.join(",")).into(),
    ]);
    let mut rows = Vec::new();
    for value in &long[..if count == 0 { 1 } else { long.len() }] {
        rows.push(vec![value.clone(); count]);
        let short = [Value::from("a"), "$**[*]".into(), Value::Int(1 << 16), "DAY_HOUR".into()];
        for other in short.iter().filter(|_| count > 1) {
            rows.push([vec![value.clone()], vec![other.clone(); count - 1]].concat());
        }
        for first in ["a", "2020-01-01"].iter().filter(|_| count > 1) {
            rows.push([vec![Value::from(*first)], vec![value.clone(); count - 1]].concat());
        }
    }
    rows.push(vec![Value::Int(1 << 20); count]);
    rows
}

fn show(row: &[Value]) -> String {
    let start = |value: &Value| format!("{:.6}", value.to_text(&Context::default()));
    format!("{:?}", Vec::from_iter(row.iter().map(start)))
}

fn type_of(value: &Value) -> Type {
    Type::of(value, Collation::DEFAULT)
}

fn resolve(name: &str, row: &[Value]) -> Result<Function> {
    let arguments = Vec::from_iter(row.iter().map(|value| Argument::from(type_of(value))));
    Function::resolve(name, &arguments, &Context::default())
}

fn request(node: &Resources) -> Request {
    let request = node.client("sql", ([127, 0, 0, 1], 1).into()).begin("");
    request.set_user(b"user");
    request
}

fn within<T>(request: &Request, call: impl FnOnce() -> T) -> T {
    let work = pin!(async { call() });
    let mut context = std::task::Context::from_waker(Waker::noop());
    let Poll::Ready(result) = pin!(request.scope(work)).poll(&mut context) else { unreachable!() };
    result
}

fn counted<T>(call: impl FnOnce() -> T) -> (T, u64) {
    let before = compute::spent();
    (call(), compute::spent() - before)
}

/// The work between two looks at a request.
fn interval() -> u64 {
    let request = request(&Resources::default());
    request.interrupt(Interrupt::Killed);
    spend(1 << 30).unwrap();
    within(&request, || counted(|| while spend(1000).is_ok() {}).1)
}

/// Makes a call in a killed request, which finds that out after at most so much work.
fn killed_after<T>(work: u64, call: impl FnOnce() -> T) -> (T, u64) {
    let (request, interval) = (request(&Resources::default()), interval());
    request.interrupt(Interrupt::Killed);
    spend(1 << 30).and(spend(interval.saturating_sub(work) as usize)).unwrap();
    within(&request, || counted(call))
}

/// Also returns the most bytes that the call has held at once.
fn allocating<T>(call: impl FnOnce() -> T) -> (T, usize) {
    HELD.set((0, 0));
    (call(), HELD.get().1 as usize)
}

thread_local! {
    /// The bytes that this thread holds, and their peak.
    static HELD: Cell<(isize, isize)> = const { Cell::new((0, 0)) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn count(bytes: isize) {
    let (held, peak) = HELD.get();
    HELD.set((held + bytes, peak.max(held + bytes)));
}

// SAFETY: every call goes to the system's allocator unchanged, and counting allocates nothing.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: see above.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: see above.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size as isize - layout.size() as isize);
        // SAFETY: see above.
        unsafe { System.realloc(block, layout, size) }
    }
}
