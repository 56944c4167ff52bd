//! Scripts that mean harm, or are merely wrong: whatever they do, the process goes on, the next
//! script finds everything as it should be, and an answer says what happened.

use base::{Bytes, Random};
use underpin_lua::{Abort, Engine, Host, Limits, Mode, Value, refusal};

/// Answers `ABORT`, `PANIC`, `LIST` and `ECHO`.
#[derive(Default)]
struct Desk {
    calls: u32,
}

impl Host for Desk {
    fn call(&mut self, arguments: &[Bytes], _: Mode) -> Result<Value, Abort> {
        self.calls += 1;
        match &*arguments[0] {
            b"ABORT" => Err(Abort),
            b"PANIC" => panic!("the host is broken"),
            b"LIST" => Ok(Value::List(vec![Value::Bulk(Bytes::from("item")); 100])),
            b"ECHO" => Ok(Value::Bulk(arguments[1].clone())),
            _ => Ok(Value::error(refusal::UNKNOWN)),
        }
    }
}

fn run(engine: &mut Engine, script: &str) -> Result<Value, Abort> {
    engine.run(&Bytes::copy_from_slice(script.as_bytes()), &[], &[], false, &mut Desk::default())
}

/// The text of the failure that a script must end in.
fn failure(engine: &mut Engine, script: &str) -> String {
    match run(engine, script) {
        Ok(Value::Error(text)) => String::from_utf8_lossy(&text).into_owned(),
        other => panic!("{script}: {other:?}"),
    }
}

fn small() -> Engine {
    Engine::new(Limits { steps: 1_000_000, memory: 8 << 20, ..Limits::default() })
}

#[test]
fn endless_scripts_end_and_cannot_catch_it() {
    let mut engine = small();
    for script in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() return 1 end) end",
        "while true do xpcall(error, function() while true do end end) end",
        "while true do coroutine.wrap(function() while true do end end)() end",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "local c = coroutine.create(function() while true do pcall(coroutine.yield) end end)
         while true do coroutine.resume(c) end",
        "while true do pcall(string.gsub, 'a', 'a', function() while true do end end) end",
        "local t = setmetatable({}, {__index = function() while true do end end})
         while true do pcall(function() return t.x end) end",
        "return load(function() return 'x ' end)",
        "local function f() return f() end f()",
        "return ('a'):rep(100000):find('.-.-.-b')",
        "return ('a'):rep(100000):match('.-.-.-b', 1, true)",
        "return ('a'):rep(100000):gsub('a-a-a-b', '')",
        "for _ in ('a'):rep(100000):gmatch('a*a*a*b') do end",
        "return ('a'):rep(30):find(('a?'):rep(30) .. ('a'):rep(30))",
        "while true do pcall(string.find, ('a'):rep(10000), 'a-b') end",
    ] {
        let text = failure(&mut engine, script);
        let place = " script: ";
        assert!(
            text.starts_with("ERR Script killed: it took more than 1000000 steps")
                || text.contains("not enough memory"),
            "{script}: {text}"
        );
        assert!(text.contains(place) || text.contains("memory"), "{text}");
    }
    assert_eq!(run(&mut engine, "return 1"), Ok(Value::Integer(1)));
}

#[test]
fn slow_scripts_end_by_the_clock() {
    struct Clock(std::cell::Cell<u64>);
    impl Host for Clock {
        fn call(&mut self, _: &[Bytes], _: Mode) -> Result<Value, Abort> {
            Err(Abort)
        }
        fn now_ms(&self) -> u64 {
            self.0.set(self.0.get() + 10);
            self.0.get()
        }
    }
    let mut engine = Engine::new(Limits { time_ms: 100, ..Limits::default() });
    let script = Bytes::from("while true do end");
    let answer = engine.run(&script, &[], &[], false, &mut Clock(Default::default()));
    let Ok(Value::Error(text)) = answer else { panic!("{answer:?}") };
    assert!(text.starts_with(b"ERR Script killed: it took more than 100 ms script: "), "{text:?}");
}

#[test]
fn an_abort_passes_every_way_to_catch_errors() {
    let mut engine = small();
    for script in [
        "redis.call('ABORT')",
        "redis.pcall('ABORT')",
        "pcall(redis.call, 'ABORT') return 1",
        "pcall(pcall, redis.call, 'ABORT') return 1",
        "xpcall(function() redis.call('ABORT') end, function() return 'x' end) return 1",
        "coroutine.resume(coroutine.create(function() redis.call('ABORT') end)) return 1",
        "pcall(coroutine.wrap(function() redis.call('ABORT') end)) return 1",
        "pcall(string.gsub, 'a', 'a', function() redis.call('ABORT') end) return 1",
        "pcall(table.sort, {1, 2, 3}, function() redis.call('ABORT') end) return 1",
        "load(function() redis.call('ABORT') end) return 1",
    ] {
        assert_eq!(run(&mut engine, script), Err(Abort), "{script}");
    }
    let mut desk = Desk::default();
    let script = Bytes::from("pcall(redis.call, 'ABORT') redis.call('ECHO', 1)");
    assert_eq!(engine.run(&script, &[], &[], false, &mut desk), Err(Abort));
    assert_eq!(desk.calls, 1);
}

#[test]
fn an_aborted_script_meets_the_same_random_numbers_again() {
    let mut engine = small();
    let draw = "return tostring(math.random())";
    let first = run(&mut engine, draw);
    assert_eq!(run(&mut engine, "math.random() redis.call('ABORT')"), Err(Abort));
    assert_eq!(run(&mut engine, "math.random() redis.call('ABORT')"), Err(Abort));
    let mut other = small();
    assert_eq!(run(&mut other, draw), first);
    assert_eq!(run(&mut other, draw), run(&mut engine, draw));
}

#[test]
fn a_panic_of_the_host_goes_on_and_leaves_the_engine_whole() {
    let mut engine = small();
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        run(&mut engine, "pcall(redis.call, 'PANIC') return 1")
    }));
    assert!(panic.is_err());
    assert_eq!(run(&mut engine, "return 1"), Ok(Value::Integer(1)));
}

#[test]
fn memory_has_an_end() {
    let mut engine = small();
    for script in [
        "local s = 'x' while true do s = s .. s end",
        "local t = {} while true do t[#t + 1] = {} end",
        "return string.rep('x', 2000000000)",
        "return ('x'):rep(100000000):upper()",
        "local s = ('x'):rep(1000000) local t = {} for i = 1, 1000 do t[i] = s .. i end",
        "return cmsgpack.unpack(('\\144'):rep(4000000))",
        "return cjson.decode('[' .. ('[],'):rep(2000000) .. '1]')",
        "return table.concat({('x'):rep(5000000), ('y'):rep(5000000)})",
        "local t = {} for i = 1, 10 do t[i] = t end return cmsgpack.pack(t)",
        "local t = {} for i = 1, 10 do t[i] = t end return t",
        "return many",
        "return cjson.encode(many)",
        "return cmsgpack.pack(many)",
        "return struct.pack(('c0'):rep(200), unpack(many, 1, 200))",
        "return redis.call('ECHO', unpack(many, 1, 200))",
    ] {
        // One text in many places.
        let many = "local s = ('x'):rep(1000000) local many = {} for i = 1, 200 do many[i] = s end";
        let text = failure(&mut engine, &format!("{many} {script}"));
        assert!(text.contains("not enough memory"), "{script}: {text}");
        assert_eq!(run(&mut engine, "return #('x'):rep(1000000)"), Ok(Value::Integer(1_000_000)));
    }
}

/// Has memory run out after every number of bytes, so that errors are raised at every place.
#[test]
fn memory_may_end_anywhere() {
    let script = "
        local sum = 0
        for i = 1, 3 do
          local list = redis.call('LIST')
          sum = sum + #list
          local text = cjson.encode({list = list, name = redis.call('ECHO', 'x' .. i)})
          local copy = cmsgpack.unpack(cmsgpack.pack(cjson.decode(text)))
          sum = sum + #copy.list
          pcall(redis.call, 'NOPE')
          pcall(function() error(redis.error_reply('A b')) end)
          for word in ('a b c'):gmatch('%a') do sum = sum + #struct.pack('s', word) end
          coroutine.wrap(function() coroutine.yield(loadstring('return 1')()) end)()
        end
        return {sum, KEYS, {map = {a = ARGV}}}";
    let script = Bytes::from(script);
    let words: Vec<Bytes> = (0..20).map(|word| Bytes::from(format!("word {word}"))).collect();
    let mut whole = 0;
    for step in 0..600 {
        let limits = Limits { memory: step * 150, ..Limits::default() };
        let mut engine = Engine::new(limits);
        for _ in 0..2 {
            match engine.run(&script, &words, &words, false, &mut Desk::default()) {
                Ok(Value::List(values)) => whole += usize::from(values[0] == Value::Integer(618)),
                Ok(Value::Error(text)) => {
                    let text = String::from_utf8_lossy(&text).into_owned();
                    assert!(text.contains("memory") || text.contains("ERR"), "{text}");
                }
                other => panic!("{other:?}"),
            }
        }
    }
    assert!(whole > 0, "no limit was enough");
}

#[test]
fn depth_has_an_end() {
    let mut engine = Engine::new(Limits::default());
    for script in [
        "local function f() return 1 + f() end return f()",
        "local function f() local ok, e = pcall(f) error(e, 0) end f()",
        "local function f() return (('x'):gsub('x', f)) end return f()",
        "local function f() return coroutine.wrap(f)() end return f()",
        "local function f() local ok, e = coroutine.resume(coroutine.create(f)) error(e, 0) end f()",
        "local function f() return coroutine.wrap(function() return ('x'):gsub('x', f) end)() end f()",
        "local t = {} setmetatable(t, {__index = function(t, k) return t[k + 1] end}) return t[1]",
        "local function f() table.sort({1, 2, 3}, f) end f()",
        "local function f() return load(f) and 1 end error(f() or 'x')",
        "return loadstring('return ' .. ('('):rep(100000) .. '1')() ",
        "return ('x'):rep(100000):find(('x?'):rep(100000))",
        "return ('x'):rep(100000):find(('x-'):rep(100000) .. 'y')",
        "return cjson.decode(('['):rep(100000))",
        "local t = {} for i = 1, 5000 do t = {t} end return cjson.encode(t)",
        "local t = {} t[1], t[2] = t, t return cjson.encode(t)",
        "cjson.decode_max_depth(1000000) return cjson.decode(('['):rep(100000))",
        "cjson.encode_max_depth(1000000) local t = {} t[1] = t return cjson.encode(t)",
        "return cmsgpack.unpack(('\\145'):rep(100000))",
    ] {
        let text = failure(&mut engine, script);
        assert!(text.starts_with("ERR "), "{script}: {text}");
    }
    let mut value = run(&mut engine, "local t = {} t[1] = t return t").unwrap();
    let mut depth = 0;
    while let Value::List(mut values) = value {
        value = values.pop().unwrap();
        depth += 1;
    }
    assert_eq!((depth, value), (200, Value::error("ERR reached lua stack limit")));
}

#[test]
fn scripts_leave_nothing_behind() {
    let mut engine = small();
    for script in [
        "redis.call = nil",
        "rawset(_G, 'x', 1)",
        "rawset(redis, 'call', nil)",
        "rawset(getmetatable('').__index, 'upper', nil)",
        "getmetatable('').__index = nil",
        "table.insert(string, 1)",
        "table.setn(string, 1)",
        "setmetatable(_G, nil)",
        "setmetatable(redis, {})",
        "for k in pairs(_G) do _G[k] = nil end",
        "local _, t = pairs(string) t.upper = nil",
        "local n, t = pairs(string) rawset(t, 'upper', nil)",
        "getmetatable(_G).__index = nil",
        "getmetatable(redis).__index = nil",
        "debug.sethook()",
        "coroutine.wrap(function() x = 1 end)()",
        "loadstring('x = 1')()",
        "loadstring('string = 1')()",
        "math.random = nil",
        "cjson.new().encode = nil",
        "return getfenv(1)",
    ] {
        failure(&mut engine, script);
    }
    let refused = run(&mut engine, "cjson.encode_number_precision(3)");
    assert!(matches!(refused, Ok(Value::Error(text)) if text.starts_with(b"ERR This script only")));
    let script = "KEYS[1] = 5 ARGV.x = 1 cjson.encode_max_depth(1) cjson.encode(1) \
                  collectgarbage('stop') redis.setresp(3)";
    assert_eq!(run(&mut engine, script), Ok(Value::Nil));
    let script =
        "return {#KEYS, ARGV.x or 0, cjson.encode({{('x'):upper()}}), true, redis.call('ECHO', 1)}";
    let bulk = |text: &'static str| Value::Bulk(Bytes::from(text));
    let expected =
        vec![Value::Integer(0), Value::Integer(0), bulk("[[\"X\"]]"), Value::Integer(1), bulk("1")];
    assert_eq!(run(&mut engine, script), Ok(Value::List(expected)));
}

#[test]
fn compiled_code_is_refused() {
    let mut engine = small();
    let loading = "return loadstring(string.dump(function() return 1 end)) == nil";
    assert_eq!(run(&mut engine, loading), Ok(Value::Integer(1)));
    let text = failure(&mut engine, "\u{1b}Lua");
    assert!(text.starts_with("ERR Error compiling script"), "{text}");
}

/// The deepest things that scripts may do, one inside the other, on a thread with the usual stack.
#[test]
fn depths_add_up() {
    let mut engine = Engine::new(Limits::default());
    let script = "
        local deepest = 0
        local text = ('['):rep(1000) .. (']'):rep(1000)
        local function down(n)
          local ok = pcall(function()
            cmsgpack.unpack(('\\145'):rep(499) .. '\\1')
            cjson.encode(cjson.decode(text))
            deepest = n
            coroutine.wrap(function() return (('x'):gsub('x', function() down(n + 1) end)) end)()
          end)
        end
        down(1)
        return deepest";
    let Ok(Value::Integer(deepest)) = run(&mut engine, script) else { panic!("no answer") };
    assert!(deepest > 10, "{deepest}");
}

/// Every reader of bytes gets texts that nobody would write, and some that are nearly right.
#[test]
fn arbitrary_bytes_do_no_harm() {
    let mut engine = small();
    let mut random = Random::new(7);
    let script = Bytes::from(
        "local function try(f, ...) local ok, a = pcall(f, ...) return ok and a or nil end
         local text, format = ARGV[1], ARGV[2]
         local value = try(cjson.decode, text)
         if value then try(cjson.encode, value) try(cmsgpack.pack, value) end
         try(cmsgpack.unpack, text) try(cmsgpack.unpack_limit, text, 3, 2)
         try(struct.unpack, format, text) try(struct.size, format) try(struct.pack, format, 1, 'abc', 3, 4)
         try(loadstring, text) try(string.find, text, format) try(string.format, format, 1, 2)
         return 1",
    );
    let json = b"{}[]\",:0123456789.eE+-truefalsenul\\u \xff";
    let formats = b"bBhHlLTiIcsxfd0123456789!<> %([])^$*+-?.aw";
    for _ in 0..3000 {
        let mut text = |letters: &[u8]| -> Bytes {
            let length = random.below(40);
            let byte = |_| match random.below(letters.len() as u64 + 8) as usize {
                place if place < letters.len() => letters[place],
                _ => random.below(256) as u8,
            };
            (0..length).map(byte).collect()
        };
        let arguments = [text(json), text(formats)];
        let answer = engine.run(&script, &[], &arguments, false, &mut Desk::default());
        assert_eq!(answer, Ok(Value::Integer(1)), "{arguments:?}");
        let _ = engine.run(&arguments[0], &[], &[], false, &mut Desk::default());
        let _ = engine.load_library(&arguments[0]);
    }
}

#[test]
fn an_engine_moves_between_threads() {
    fn moves<T: Send>(_: &T) {}
    moves(&small());
}
