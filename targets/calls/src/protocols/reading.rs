//! Whether a call seems only to read. An SQL function that is not known to be harmless may write.

use squawk_lexer::{TokenKind, tokenize};

/// The first words of the calls that only read, in HTTP, MongoDB and Redis.
const READS: &str = "GET HEAD find getMore count distinct listCollections listIndexes BITCOUNT BITFIELD_RO BITPOS \
    DBSIZE DUMP ECHO EVAL_RO EVALSHA_RO EXISTS FCALL_RO GEODIST GEOPOS GEOSEARCH GETBIT GETRANGE HEXISTS HGET HGETALL \
    HKEYS HLEN HMGET HRANDFIELD HSCAN HSTRLEN HVALS KEYS LINDEX LLEN LPOS LRANGE MGET OBJECT PFCOUNT PTTL SCAN SCARD \
    SDIFF SINTER SISMEMBER SMEMBERS SMISMEMBER SORT_RO SRANDMEMBER SSCAN STRLEN SUNION TIME TTL TYPE WATCH XINFO \
    XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZMSCORE ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE \
    ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE";
const READING_VERBS: &str = "select with table values fetch describe desc explain";
const WRITING_WORDS: &str = "insert update delete merge into";
/// `FOR UPDATE` and `FOR NO KEY UPDATE` only lock.
const BEFORE_LOCK: &str = "for key";
const KEYWORDS_BEFORE_PARENTHESIS: &str = "all and any array as between by case distinct else except exists filter \
    from group having in index intersect join lateral like limit materialized not offset on or over row select some \
    then union using values when where";
/// With the types that take a length.
const HARMLESS_FUNCTIONS: &str = "abs against age avg bool_and bool_or cardinality cast ceil ceiling char \
    char_length character coalesce concat concat_ws convert convert_tz count curdate date datediff day decimal \
    decode dense_rank encode extract field find_in_set first_value floor format format_type from_unixtime \
    generate_series greatest group_concat hex hour if ifnull instr isnull lag last_value lead least left length \
    locate lower lpad ltrim match max md5 min minute mod month now nullif numeric percentile_cont plainto_tsquery \
    position power rand random rank replace right round row_number row_to_json rpad rtrim similarity split_part sqrt \
    stddev string_agg strpos substr substring sum time timestamp timestampdiff timezone trim trunc truncate \
    unix_timestamp unnest upper utc_timestamp varchar variance varying websearch_to_tsquery week year";
/// The families of built-in functions that are harmless too.
const HARMLESS_PREFIXES: &str = "array_ current_ date_ json_ jsonb_ pg_get_ regexp_ st_ to_ ts_";

/// `list` has its words between spaces. Their case does not matter.
pub(crate) fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

pub(crate) fn verb_of(name: &str) -> &str {
    name.split(' ').next().unwrap_or_default()
}

/// Returns whether a call with this name only reads. The name of an SQL statement is too short to tell.
pub(super) fn names_read(name: &str) -> bool {
    is_among(verb_of(name), READS) || name == "CONFIG GET"
}

/// Returns the words and signs of a statement, without its white space and comments.
fn words(statement: &str) -> impl Iterator<Item = &str> {
    let mut rest = statement;
    tokenize(statement).filter_map(move |token| {
        let (text, later) = rest.split_at_checked(token.len as usize)?;
        rest = later;
        let is_blank = matches!(
            token.kind,
            TokenKind::Whitespace | TokenKind::LineComment | TokenKind::BlockComment { .. }
        );
        (!is_blank).then_some(text)
    })
}

pub(super) fn only_reads(statements: &str) -> bool {
    let words = Vec::from_iter(words(statements));
    words.split(|word| *word == ";").all(|words| {
        let verb = words.iter().find(|word| **word != "(");
        verb.is_none_or(|verb| is_among(verb, READING_VERBS))
            && !(1..words.len()).any(|at| may_write(words, at))
    })
}

fn may_write(words: &[&str], at: usize) -> bool {
    let (word, earlier) = (words[at], words[at - 1]);
    if is_among(word, WRITING_WORDS) {
        return !is_among(earlier, BEFORE_LOCK);
    }
    let is_name = word.starts_with(|it: char| it.is_alphabetic() || "_\"".contains(it));
    // An alias can list its columns.
    let is_alias = is_among(earlier, "as with recursive )");
    let is_call = is_name && !is_alias && words.get(at + 1) == Some(&"(");
    is_call && !is_among(word, KEYWORDS_BEFORE_PARENTHESIS) && !is_harmless(word)
}

fn is_harmless(function: &str) -> bool {
    let function = function.to_ascii_lowercase();
    is_among(&function, HARMLESS_FUNCTIONS) || HARMLESS_PREFIXES.split(' ').any(|it| function.starts_with(it))
}

#[cfg(test)]
mod tests {
    use super::only_reads;

    #[test]
    fn a_query_reads_unless_it_changes_rows_or_calls_an_unknown_function() {
        for statement in [
            "SELECT count(*), max(a) FROM t WHERE b IN (?) AND NOT (c) FOR UPDATE",
            "WITH ranges (a) AS (SELECT a FROM pg_range) SELECT * FROM ranges",
            "(select a from t) union (select a from unnest(?) as u(a))",
            "select now(), regexp_replace(\"update\", 'insert;', '') from t; DESCRIBE t;",
        ] {
            assert!(only_reads(statement), "{statement}");
        }
        for statement in [
            "select * from grant_bonus(?)",
            "select shop.get_or_create(x) from unnest(?) x",
            "WITH gone AS (DELETE FROM t RETURNING a) SELECT a FROM gone",
            "SELECT a INTO copy FROM t",
            "CALL pay(?)",
            "SELECT 1; SELECT \"pay\"(1) FROM t",
        ] {
            assert!(!only_reads(statement), "{statement}");
        }
    }
}
