//! Reads the particulars of evidence from the sentences of versions 0.1 to 0.3, which stored only those.
//!
//! The phrases here are part of that format, and must not follow changes to the checkers' wording.

/// Returns the part of a sentence about lost data that says which replicas have the data.
pub(crate) fn whereabouts(sentence: &str) -> Option<&str> {
    let start =
        sentence.rfind("; the replicas diverge: ").or_else(|| sentence.rfind("; it is lost everywhere: "))?;
    sentence.get(start + "; ".len()..)
}
