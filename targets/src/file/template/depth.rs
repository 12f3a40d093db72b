//! Limits chains such as `1 + 1 + …`, `x | f | f …` and `not not …`. The template engine recurses once for each
//! link of a chain without a limit of its own, and would overflow the stack.

use workloads::internal::{FileError, Text};

const MAX_CHAIN: usize = 500;

pub(super) fn of_template(template: &Text) -> Result<(), FileError> {
    let (text, mut at) = (template.text.as_str(), 0);
    // The number of `elif`s in each open `if`, and their sum.
    let (mut branches, mut all_branches, mut is_raw) = (Vec::new(), 0, false);
    while let Some(start) = text[at..].find('{') {
        at += start + 1;
        let Some((kind, tag)) = text[at..].split_at_checked(1) else { continue };
        let words = tag.trim_start_matches(['-', '+']).trim_start();
        let word = words.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default();
        let (length, chain) = match (kind, word) {
            ("%", "endraw") => {
                is_raw = false;
                continue;
            }
            _ if is_raw => continue,
            ("#", _) => (tag.find("#}").unwrap_or(tag.len()), 0),
            ("{", _) => longest_chain(tag, Some("}}")),
            ("%", _) => {
                match (word, branches.last_mut()) {
                    ("raw", _) => is_raw = true,
                    ("if", _) => branches.push(0),
                    ("elif", Some(count)) => (*count, all_branches) = (*count + 1, all_branches + 1),
                    ("endif", _) => all_branches -= branches.pop().unwrap_or(0),
                    _ => {}
                }
                longest_chain(tag, Some("%}"))
            }
            _ => continue,
        };
        if chain + all_branches > MAX_CHAIN {
            return Err(too_long(template, at));
        }
        at += 1 + length;
    }
    Ok(())
}

pub(super) fn of_expression(expression: &Text) -> Result<(), FileError> {
    match longest_chain(&expression.text, None) {
        (_, ..=MAX_CHAIN) => Ok(()),
        _ => Err(too_long(expression, 0)),
    }
}

fn too_long(text: &Text, at: usize) -> FileError {
    let mut location = text.location.clone();
    location.line += text.text[..at].matches('\n').count();
    location
        .error(format!("more than {MAX_CHAIN} operators, filters or branches in a row; split the expression"))
}

/// Returns the length of the expression that `end` closes, and an upper bound for the depth of its syntax tree.
fn longest_chain(text: &str, end: Option<&str>) -> (usize, usize) {
    let is_word = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_' || !byte.is_ascii();
    let (bytes, mut at) = (text.as_bytes(), 0);
    // The depth of the current item of a list, that of its deepest earlier item, and both for the lists around it.
    let (mut item, mut deepest, mut outer) = (0, 0, Vec::new());
    while let Some(&byte) = bytes.get(at) {
        if outer.is_empty() && end.is_some_and(|end| bytes[at..].starts_with(end.as_bytes())) {
            break;
        }
        let word = bytes[at..].iter().take_while(is_word).count();
        match byte {
            b'"' | b'\'' => {
                at += 1;
                while let Some(inner) = bytes.get(at).filter(|inner| **inner != byte) {
                    at += if *inner == b'\\' { 2 } else { 1 };
                }
            }
            b'(' | b'[' | b'{' => outer.push((std::mem::take(&mut item), std::mem::take(&mut deepest))),
            b')' | b']' | b'}' => {
                let (before, beside) = outer.pop().unwrap_or_default();
                (item, deepest) = (before + item.max(deepest) + 1, beside);
            }
            b',' => deepest = deepest.max(std::mem::take(&mut item)),
            _ if word > 0 => {
                // A keyword may follow a number without a space.
                let keywords = ["not", "and", "or", "if", "is", "in"].map(str::as_bytes);
                let name = &bytes[at..at + word];
                let is_keyword =
                    |keyword: &&[u8]| name == *keyword || byte.is_ascii_digit() && name.ends_with(keyword);
                item += usize::from(keywords.iter().any(is_keyword));
            }
            _ => item += usize::from(!byte.is_ascii_whitespace()),
        }
        at += word.max(1);
    }
    let around: usize = outer.iter().map(|(before, beside)| *before.max(beside)).sum();
    (at.min(bytes.len()), around + item.max(deepest))
}
