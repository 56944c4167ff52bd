//! The functions, keywords and tables that a logged statement may have. Whatever is not listed here
//! is refused, so a new feature of SQL stays out of statement events until somebody has judged it.
//!
//! [`repeatable`](super::repeatable) then refuses the uses of these parts that may still differ.

use crate::session::Session;
use crate::syntax::cursor::bare_word;
use sql_query::BoundCall;
use sql_query::syntax::{Token, TokenWithSpan, is_reserved};
use sql_types::Argument;

/// By the names of their bound calls. Logarithms, powers and trigonometric functions are missing,
/// because their last digit depends on the server's C library.
const FUNCTIONS: &str = "+,-,*,/,div,%,mod,&,|,^,~,<<,>>,bit_count,\
    =,<>,!=,<,<=,>,>=,<=>,between,in,not,xor,isnull,istrue,isfalse,like,strcmp,nullif,greatest,\
    least,field,interval,case,cast,store,distinct,order,as operand,is utf8,\
    count,min,max,sum,avg,bit_and,bit_or,bit_xor,database,schema,last_insert_id,\
    abs,sign,floor,ceil,ceiling,round,truncate,pi,sqrt,degrees,radians,conv,bin,oct,format,\
    now,current_timestamp,localtime,localtimestamp,utc_timestamp,curdate,current_date,utc_date,\
    curtime,current_time,utc_time,unix_timestamp,from_unixtime,date,time,year,quarter,month,day,\
    dayofmonth,dayofyear,dayofweek,weekday,weekofyear,week,yearweek,to_days,to_seconds,hour,minute,\
    second,microsecond,time_to_sec,extract,dayname,monthname,last_day,from_days,makedate,maketime,\
    sec_to_time,date_format,time_format,str_to_date,get_format,date_add,date_sub,timestampadd,\
    addtime,subtime,timestamp,datediff,timediff,timestampdiff,convert_tz,period_add,period_diff,\
    length,octet_length,bit_length,char_length,character_length,ascii,ord,concat,concat_ws,upper,\
    ucase,lower,lcase,reverse,left,right,substring,substr,mid,substring_index,trim,ltrim,rtrim,\
    lpad,rpad,repeat,space,replace,insert,locate,position,instr,find_in_set,elt,make_set,\
    export_set,char,quote,soundex,regexp,rlike,regexp_like,regexp_instr,regexp_substr,\
    regexp_replace,hex,unhex,to_base64,from_base64,crc32,md5,sha,sha1,sha2,is_uuid,uuid_to_bin,\
    bin_to_uuid,inet_aton,inet_ntoa,inet6_aton,inet6_ntoa,is_ipv4,is_ipv6,is_ipv4_compat,\
    is_ipv4_mapped,json_array,json_object,json_extract,->,->>,json_value,json_value as text,\
    json_value as json,json_unquote,json_quote,json_pretty,json_valid,json_type,json_depth,\
    json_length,json_keys,json_contains,json_contains_path,json_overlaps,member of,json_search,\
    json_set,json_insert,json_replace,json_remove,json_array_append,json_array_insert,\
    json_merge_preserve,json_merge,json_merge_patch";

/// Among the reserved words, with which nearly every clause begins.
const KEYWORDS: &str = "ALL AND AS ASC BETWEEN BIGINT BINARY BLOB BOTH BY CASE CHAR CHARACTER \
    COLLATE CONVERT CROSS CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP DATABASE DAY_HOUR \
    DAY_MICROSECOND DAY_MINUTE DAY_SECOND DEC DECIMAL DEFAULT DELAYED DELETE DESC DISTINCT \
    DISTINCTROW DIV DOUBLE DUAL ELSE EMPTY EXCEPT EXISTS FALSE FLOAT FOR FORCE FROM GROUP GROUPING \
    HAVING HIGH_PRIORITY HOUR_MICROSECOND HOUR_MINUTE HOUR_SECOND IF IGNORE IN INDEX INNER INSERT \
    INT INTEGER INTERSECT INTERVAL INTO IS JOIN JSON_TABLE KEY LATERAL LEADING LEFT LIKE LOCALTIME \
    LOCALTIMESTAMP LOCK LONGTEXT LOW_PRIORITY MINUTE_MICROSECOND MINUTE_SECOND MOD NATURAL NOT \
    NULL OF ON OR ORDER OUTER PARTITION PRECISION PRIMARY REAL RECURSIVE REGEXP REPEAT REPLACE \
    RIGHT RLIKE ROW SCHEMA SECOND_MICROSECOND SELECT SET SMALLINT STRAIGHT_JOIN TABLE THEN TINYINT \
    TRAILING TRUE UNION UNSIGNED UPDATE USE USING UTC_DATE UTC_TIME UTC_TIMESTAMP VALUES VARBINARY \
    VARCHAR WHEN WHERE WITH XOR YEAR_MONTH";

/// The default of `max_sort_length`. A server that groups by sorting may ignore further bytes.
const SORTED_BYTES: u64 = 1024;

/// The first call that is not known to give the same result on another server.
pub fn other_call(calls: &[BoundCall]) -> Option<String> {
    let is_long = |it: &Argument| {
        it.constant.is_none() && it.ty.is_string() && it.ty.max_bytes() > SORTED_BYTES
    };
    calls.iter().find_map(|BoundCall { name, arguments }| match () {
        () if name == "distinct" && arguments.iter().any(is_long) => {
            Some("max_sort_length, since long strings are grouped".into())
        }
        () if FUNCTIONS.split(',').any(|it| it == name) => None,
        () => Some(format!("the server's own {}()", name.to_uppercase())),
    })
}

/// The same for a keyword. After a period, a reserved word is a name.
pub fn other_keyword(tokens: &[TokenWithSpan]) -> Option<String> {
    let is_listed = |word: &str| KEYWORDS.split(' ').any(|it| it.eq_ignore_ascii_case(word));
    let keywords = tokens.windows(2).filter(|pair| pair[0].token != Token::Period);
    let mut words = keywords.filter_map(|pair| bare_word(&pair[1].token));
    let word = words.find(|it| is_reserved(it) && !is_listed(it))?;
    Some(format!("the server's own {}", word.to_uppercase()))
}

/// The same for a table of the statement that the session has last planned. Only the tables and
/// views of the catalog are replicated, unlike `mysql.user` or a topic.
pub fn other_table(session: &Session) -> Option<String> {
    let mut names = session.planning.privileges.iter().map(|(_, name, _)| name);
    let name = names.find(|it| !session.catalog.objects.contains_key(*it));
    let name = name.map(|it| format!("{}.{}", it.database, it.name));
    let name = name.or_else(|| Some(session.planning.topics.first()?.0.clone()))?;
    Some(format!("the server's own rows in {name}"))
}
