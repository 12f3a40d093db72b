//! Removes known secrets from the names of calls, since a secret can look like any word of a route.

use crate::watch::Report;

/// A shorter piece of a secret would also match ordinary words.
const MIN_BYTES: usize = 6;
const SEPARATORS: [char; 2] = [' ', '/'];

impl Report {
    /// Puts a star in place of each word or segment with a secret. As a point, the name still matches its call.
    pub fn mask(&mut self, secrets: &[String]) {
        let pieces = secrets.iter().flat_map(|secret| secret.split(SEPARATORS));
        let pieces = Vec::from_iter(pieces.filter(|it| it.len() >= MIN_BYTES).map(str::to_lowercase));
        let counted = self.counts.iter_mut().map(|count| &mut count.call);
        for name in
            counted.chain(self.caught.iter_mut().chain(&mut self.trace).map(|caught| &mut caught.call))
        {
            *name = masked(name, &pieces);
        }
    }
}

fn masked(name: &str, pieces: &[String]) -> String {
    let mut masked = String::new();
    for part in name.split_inclusive(SEPARATORS) {
        let word = part.trim_end_matches(SEPARATORS);
        let lowercase = word.to_lowercase();
        masked.push_str(if pieces.iter().any(|piece| lowercase.contains(piece)) { "*" } else { word });
        masked.push_str(&part[word.len()..]);
    }
    masked
}
