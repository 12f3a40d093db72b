//! The names that follow a `$` in a string, for both options and values.

/// The values that every file has, in the order of their indices.
pub(super) const PREDEFINED: [&str; 5] = ["null", "unique", "client", "process", "node"];

/// A part of a string: plain text, `$$` or `${name}`.
pub(super) enum Piece<'a> {
    Text(&'a str),
    Dollar,
    Name(&'a str),
}

pub(super) fn pieces(mut text: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    while let Some((before, after)) = text.split_once('$') {
        let (piece, rest) =
            match (after.strip_prefix('$'), after.strip_prefix('{').map(|it| it.split_once('}'))) {
                (Some(rest), _) => (Piece::Dollar, rest),
                (_, Some(Some((name, rest)))) => (Piece::Name(name), rest),
                (_, Some(None)) => break,
                (_, None) => (Piece::Text("$"), after),
            };
        pieces.extend([Piece::Text(before), piece]);
        text = rest;
    }
    pieces.push(Piece::Text(text));
    pieces
}
