//! The calls that give the same result on MariaDB as here. The values of a default or a generated
//! column that has any other are checked against the source's.
//!
//! Each entry was compared on MariaDB 10.11, MySQL 8.4 and Underpin with boundary values. A
//! signature has one word for each argument, and its last word also holds for further arguments.
//! An argument must belong to one of the classes whose letters its word has: see [`is_in`].

use crate::binlog::known::{self, begins};
use sql_query::BoundCall;
use sql_types::{Argument, Kind, Value};

const ANY: &str = "idftbDTo";
const COMPARISONS: &str = "=,<>,<,<=,>,>=,<=>,between,in,nullif";
const SAME: &[(&str, &[&str])] = &[
    (COMPARISONS, &["idftbo", "DSz", "TC"]),
    ("not,xor,isnull,istrue,isfalse,is utf8,count,min,max,distinct,order", &[ANY]),
    ("as operand", &["idft ofT"]),
    ("case", &["idfo", "pb"]),
    ("store", &["idftbDTo idfo", "pv t", "pb b", "idftbD D", "idDTSCH T"]),
    ("cast", &["it i", "df I", "idftbDT df", "pv t", "pb b", "itD D", "DTSC T"]),
    ("+,-,*,/,%,mod", &["idft"]),
    ("abs,sign,floor,ceil,ceiling,sqrt", &["idf"]),
    ("round,truncate", &["idf i"]),
    ("div,sum,avg,sec_to_time", &["id"]),
    ("&,|,^,~,bit_count,bit_or,from_days,inet_ntoa,last_insert_id", &["i"]),
    ("<<,>>", &["i n"]),
    ("greatest,least", &["idf", "DS"]),
    (
        "concat,concat_ws,length,octet_length,char_length,character_length,bit_length,ascii,hex,\
         unhex,upper,ucase,lower,lcase,reverse,trim,ltrim,rtrim,md5,sha,sha1,sha2,crc32,to_base64,\
         from_base64,quote,inet_aton,inet6_aton,like,strcmp,instr,field,database",
        &["pb"],
    ),
    ("locate", &["pb pb -"]),
    ("left,right,substring", &["pb it"]),
    ("substring_index", &["pb t i"]),
    ("replace", &["pb pb k"]),
    ("repeat", &["pb n"]),
    ("lpad,rpad", &["pb n s"]),
    (
        "now,current_timestamp,localtime,localtimestamp,utc_timestamp,curdate,current_date,\
         utc_date,curtime,current_time,utc_time,space",
        &["n"],
    ),
    (
        "date,year,quarter,month,day,dayofmonth,dayofyear,dayofweek,weekday,weekofyear,week,\
         yearweek,to_days,to_seconds,dayname,monthname,last_day",
        &["Dt n"],
    ),
    ("time,hour,minute,second,microsecond", &["DTSC"]),
    ("timestamp", &["Dt -"]),
    ("date_format", &["Dt t"]),
    ("datediff", &["DS"]),
    ("timestampdiff", &["t DS"]),
    ("extract", &["t D"]),
    ("addtime,subtime", &["DT T"]),
    ("unix_timestamp", &["e"]),
    ("from_unixtime", &["u t"]),
];
/// MariaDB gives the decimals that these return other trailing zeros, or the sign of a zero.
const RESCALING: [&str; 7] = ["case", "round", "truncate", "%", "mod", "greatest", "least"];

/// The first of a statement's calls whose result may differ on MariaDB.
pub fn differing_call(calls: &[BoundCall]) -> Option<String> {
    let rescales = calls.iter().any(|call| {
        RESCALING.contains(&&*call.name)
            && call.arguments.iter().any(|it| it.ty.kind == Kind::Decimal)
    });
    let is_same = |call: &BoundCall| {
        let BoundCall { name, arguments } = call;
        let fits = |it: &&str| known::fits(call, it, |class, it| is_in(class, it, rescales));
        let entry = SAME.iter().find(|(names, _)| names.split(',').any(|it| it == name));
        entry.is_some_and(|(names, signatures)| {
            signatures.iter().any(fits)
                && !(*names == COMPARISONS && (rounds_time(arguments) || rounds_text(arguments)))
        })
    };
    let call = calls.iter().find(|call| !is_same(call))?;
    Some(format!("MariaDB's own {}", known::describe(call)))
}

/// MySQL rounds a constant to the digits of the TIME that it is compared with. MariaDB does not.
fn rounds_time(arguments: &[Argument]) -> bool {
    let fractions =
        arguments.iter().filter_map(|it| it.constant.as_ref()?.as_str()?.split_once('.'));
    let digits = fractions.map(|(_, it)| it.trim_end_matches('0').len()).max().unwrap_or(0);
    arguments.iter().any(|it| it.ty.kind == Kind::Time && usize::from(it.ty.scale) < digits)
}

/// MySQL compares a text and an exact number as doubles, and MariaDB as decimals. Both read a
/// constant text as the integer that it is compared with.
fn rounds_text(arguments: &[Argument]) -> bool {
    const DIGITS: usize = 15;
    let is_wide = |Argument { ty, constant }: &Argument| match (ty.kind, constant) {
        (_, Some(Value::Int(number))) => number.unsigned_abs() >= 10_u64.pow(DIGITS as u32),
        (_, Some(Value::UInt(number))) => *number >= 10_u64.pow(DIGITS as u32),
        (Kind::Decimal, _) => ty.length as usize > DIGITS,
        (kind, _) => kind == Kind::BigInt,
    };
    let differs_from = |number: &Argument, Argument { ty, constant }: &Argument| {
        let is_read_as_integer = number.ty.is_integer() && number.constant.is_none();
        let is_long = |it: &Value| it.as_str().is_none_or(|it| it.len() > DIGITS);
        let is_short =
            matches!(ty.kind, Kind::Char | Kind::VarChar) && ty.length as usize <= DIGITS;
        ty.is_string()
            && constant.as_ref().map_or(!is_short, |it| is_long(it) && !is_read_as_integer)
    };
    let mut wide = arguments.iter().filter(|it| is_wide(it));
    wide.any(|number| arguments.iter().any(|it| differs_from(number, it)))
}

/// Whether an argument belongs to a class. `rescales` says that the statement has such a call.
fn is_in(class: char, Argument { ty, constant }: &Argument, rescales: bool) -> bool {
    let text = constant.as_ref().and_then(Value::as_str);
    let number = match constant {
        Some(Value::Int(number)) => Some(*number),
        Some(Value::UInt(number)) => i64::try_from(*number).ok(),
        _ => None,
    };
    let is_small = number.is_some_and(|it| (0..=i64::from(i32::MAX)).contains(&it));
    match class {
        // Never NULL, and a constant that is not empty.
        'k' => !ty.nullable && ty.is_string(),
        's' => text.is_some_and(|it| !it.is_empty()),
        _ if ty.kind == Kind::Null => true,
        'i' => ty.is_integer(),
        'I' => ty.is_integer() && !ty.unsigned,
        'd' => ty.kind == Kind::Decimal,
        'f' => matches!(ty.kind, Kind::Float | Kind::Double),
        't' => ty.is_text(),
        'b' => ty.is_string() && !ty.is_text(),
        'D' => ty.is_temporal() && ty.kind != Kind::Time,
        'T' => ty.kind == Kind::Time,
        'o' => matches!(ty.kind, Kind::Bit | Kind::Year),
        // Both servers print it alike.
        'p' if ty.kind == Kind::Decimal => !rescales,
        'p' => ty.is_text() || ty.is_integer() || ty.is_temporal() || ty.kind == Kind::Year,
        // Constants: valid UTF-8, a count, a date as a number, a date, and a time.
        'v' => matches!(constant, Some(Value::Binary(it)) if str::from_utf8(it).is_ok()),
        'n' => is_small,
        'z' => number.is_some_and(|it| it == 0 || (10_000_101..=99_991_231).contains(&it)),
        'S' => text.is_some_and(known::is_date),
        'C' => text.is_some_and(known::is_time),
        // A time that may be negative or longer than a day.
        'H' => text.map(|it| it.strip_prefix('-').unwrap_or(it)).is_some_and(|it| {
            it.len() >= 8 && (begins(it, "00:00:00.000000") || begins(it, "000:00:00.000000"))
        }),
        // A number and a time that are within the range of MariaDB's Unix times.
        'u' => is_small || ty.is_integer() && ty.range().1 <= i32::MAX.into(),
        'e' => match constant {
            Some(Value::Date(time) | Value::DateTime(time)) => (1971..2038).contains(&time.year),
            _ => ty.kind == Kind::Timestamp,
        },
        _ => false,
    }
}
