//! Whether an SQL statement seems only to read. A function that is not known to be harmless may write.

use squawk_lexer::{TokenKind, tokenize};

const READING_VERBS: &str = "select with table values fetch";
const WRITING_WORDS: &str = "insert update delete merge into";
/// `FOR UPDATE` and `FOR NO KEY UPDATE` only lock.
const BEFORE_LOCK: &str = "for key";
const KEYWORDS_BEFORE_PARENTHESIS: &str = "all and any array as between by case distinct else except exists filter \
    from group having in index intersect join lateral like limit materialized not offset on or over row select some \
    then union using values when where";
/// With the types that take a length.
const HARMLESS_FUNCTIONS: &str = "abs age array_agg array_length avg bool_and bool_or cardinality cast ceil char \
    char_length character coalesce concat concat_ws convert convert_tz count curdate current_database \
    current_setting current_timestamp date date_add date_format date_part date_sub date_trunc decimal dense_rank \
    extract floor format format_type generate_series greatest group_concat if ifnull json_agg json_array \
    json_arrayagg json_build_array json_build_object json_extract json_object json_unquote jsonb_agg \
    jsonb_build_array jsonb_build_object lag lead least left length lower max md5 min now nullif numeric position \
    rand random rank replace right round row_number row_to_json split_part string_agg substr substring sum \
    timestamp timezone to_char to_json to_jsonb to_regclass to_regtype to_timestamp to_tsquery to_tsvector trim \
    unix_timestamp unnest upper utc_timestamp varchar varying";

/// `list` has its words between spaces. Their case does not matter.
pub(crate) fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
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

/// `statement` has no values any more.
pub(super) fn only_reads(statement: &str) -> bool {
    let words = Vec::from_iter(words(statement));
    let verb = words.iter().find(|word| **word != "(");
    verb.is_none_or(|verb| is_among(verb, READING_VERBS)) && !(1..words.len()).any(|at| may_write(&words, at))
}

fn may_write(words: &[&str], at: usize) -> bool {
    let (word, earlier) = (words[at], words[at - 1]);
    if is_among(word, WRITING_WORDS) {
        return !is_among(earlier, BEFORE_LOCK);
    }
    let is_call =
        words.get(at + 1) == Some(&"(") && word.starts_with(|it: char| it.is_alphabetic() || it == '_');
    // An alias can list its columns.
    let is_alias = is_among(earlier, "as with recursive )");
    is_call
        && !is_alias
        && !is_among(word, KEYWORDS_BEFORE_PARENTHESIS)
        && !is_among(word, HARMLESS_FUNCTIONS)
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
            "select now()",
        ] {
            assert!(only_reads(statement), "{statement}");
        }
        for statement in [
            "select * from grant_bonus(?)",
            "select shop.get_or_create(x) from unnest(?) x",
            "WITH gone AS (DELETE FROM t RETURNING a) SELECT a FROM gone",
            "SELECT a INTO copy FROM t",
            "CALL pay(?)",
        ] {
            assert!(!only_reads(statement), "{statement}");
        }
    }
}
