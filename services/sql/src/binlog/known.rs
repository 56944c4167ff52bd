//! The functions with which a MySQL server computes the same default or generated column as this
//! one. The values of a column with any other are checked, or are logged.

use super::repeatable;
use sql_query::BoundCall;
use sql_types::Kind;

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
    json_merge_preserve,json_merge,json_merge_patch,point";

/// What may give the calls of a column's expression another result on a MySQL server.
pub fn dependency(calls: &[BoundCall]) -> Option<String> {
    let setting = |call: &BoundCall| match (&*call.name, &call.arguments[..]) {
        ("/", _) => Some("div_precision_increment"),
        ("week", [_]) => Some("default_week_format"),
        ("extract", [unit, _]) if unit.constant.as_ref()?.as_str() == Some("WEEK") => {
            Some("default_week_format")
        }
        // The expression has not kept the settings that these had when it was defined.
        ("cast", [_, to]) if to.ty.is_text() => Some("character_set_connection"),
        ("cast", [_, to]) if to.ty.kind == Kind::Double => Some("REAL_AS_FLOAT"),
        _ => None,
    };
    calls.iter().find_map(setting).map(String::from).or_else(|| other_call(calls))
}

fn other_call(calls: &[BoundCall]) -> Option<String> {
    let other = calls.iter().find(|call| !FUNCTIONS.split(',').any(|it| it == call.name));
    let other = other.map(|call| format!("the server's own {}()", call.name.to_uppercase()));
    other.or_else(|| calls.iter().find_map(repeatable::dependency))
}
