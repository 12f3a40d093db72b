//! Recognizes what an entry is about, from names such as `r42` and `transaction 1669` in its text.

use crate::explanation::Explanation;

/// The words after which protocols put the number of something that they agree on, the most specific first.
const SUBJECTS: [&str; 6] = ["transaction ", "saga ", "slot ", "entry ", "range ", "term "];
const ELEMENTS: [&str; 3] = ["add ", "element ", "set/"];
const MAX_NAMES: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mention {
    This,
    /// The text names only others of the same kind, such as another key.
    Other,
    Nothing,
}

/// Names, each split into a stem and the number after it.
#[derive(Clone, Debug, Default)]
pub(super) struct Topic(Vec<(String, String)>);

impl Topic {
    pub(super) fn of(explanation: &Explanation) -> Self {
        match (&explanation.element, &explanation.key) {
            (Some(element), _) => Topic(ELEMENTS.map(|stem| (stem.to_owned(), element.clone())).into()),
            (None, Some(key)) => {
                let (stem, number) = key.split_at(key.trim_end_matches(|c: char| c.is_ascii_digit()).len());
                Topic(vec![(stem.to_owned(), number.to_owned())])
            }
            (None, None) => Self::subject_in(&explanation.sentence.to_lowercase()),
        }
    }

    /// Returns the transaction, slot or the like that `text` names.
    pub(super) fn subject_in(text: &str) -> Self {
        let named = |stem: &&str| {
            Some(((*stem).to_owned(), numbers_after(text, stem).find(|it| !it.is_empty())?.to_owned()))
        };
        Topic(SUBJECTS.iter().find_map(named).into_iter().collect())
    }

    /// Returns the values that `text` gives to this key, such as `r42 = 1`.
    pub(super) fn values_in(&self, text: &str) -> Self {
        let mut values = Vec::new();
        for stem in self.0.iter().map(|(stem, number)| format!("{stem}{number} = ")) {
            let numbers = numbers_after(text, &stem).filter(|it| !it.is_empty()).take(MAX_NAMES);
            values.extend(numbers.map(|number| (stem.clone(), number.to_owned())));
        }
        Topic(values)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_in(&self, text: &str) -> bool {
        self.mention("", text) == Mention::This
    }

    /// A message's type is searched too, because it is the stem in `add 7`.
    pub(super) fn mention(&self, message_type: &str, text: &str) -> Mention {
        let mut mention = Mention::Nothing;
        for (stem, number) in &self.0 {
            let first = (stem.strip_suffix(' ') == Some(message_type)).then(|| number_at(text));
            for found in first.into_iter().chain(numbers_after(text, stem)) {
                if found == number {
                    return Mention::This;
                } else if !found.is_empty() {
                    mention = Mention::Other;
                }
            }
        }
        mention
    }
}

/// Returns the number at the start of `text`, which may have parts as in `1.2.57`.
fn number_at(text: &str) -> &str {
    let end = text.bytes().take_while(|byte| byte.is_ascii_digit() || *byte == b'.').count();
    text[..end].trim_end_matches('.')
}

/// Returns the number after each word that begins with `stem` and has no further letters.
fn numbers_after<'a>(text: &'a str, stem: &'a str) -> impl Iterator<Item = &'a str> {
    text.match_indices(stem).filter_map(move |(at, _)| {
        let rest = &text[at + stem.len()..];
        let number = number_at(rest);
        let is_word = !text[..at].ends_with(char::is_alphanumeric)
            && !rest[number.len()..].starts_with(char::is_alphabetic);
        is_word.then_some(number)
    })
}
