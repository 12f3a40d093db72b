//! Reads facts from the evidence of versions 0.1 to 0.3, which had only sentences.

/// Returns the part of a sentence about lost data that says which replicas have the data.
pub fn whereabouts(sentence: &str) -> Option<&str> {
    let start =
        sentence.rfind("; the replicas diverge: ").or_else(|| sentence.rfind("; it is lost everywhere: "))?;
    sentence.get(start + "; ".len()..)
}
