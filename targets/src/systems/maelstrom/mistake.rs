//! How a program broke the protocol.

/// A mistake that ends the run. Its first two texts complete the sentence "the program …".
#[derive(Clone, Debug)]
pub struct Mistake {
    /// What the program did.
    pub what: String,
    /// The same with the details of this run, such as the line that the program wrote.
    pub text: String,
    /// What to change.
    pub remedy: String,
}

impl Mistake {
    pub(super) fn new(what: &str, remedy: &str) -> Self {
        Mistake { what: what.to_owned(), text: what.to_owned(), remedy: remedy.to_owned() }
    }

    pub(super) fn showing(self, details: &str) -> Self {
        Mistake { text: format!("{}: {details}", self.what), ..self }
    }
}
