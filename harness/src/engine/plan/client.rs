//! Validates `--client`.

use targets::target::is_installed;

use crate::engine::lookup::PlanError;

/// Splits the command into words as a shell would, without expanding them.
pub(super) fn command(text: &str) -> Result<Vec<String>, PlanError> {
    let bad = |problem: &str| Err(PlanError::Bad(format!("--client: {problem}")));
    let Some(words) = shlex::split(text) else { return bad("a quote is not closed") };
    match words.first() {
        None => bad("the command is empty; write it like --client 'python3 lock.py'"),
        Some(program) if is_installed(program) => Ok(words),
        Some(word) if word.contains('=') => {
            bad("the command does not run in a shell; set variables with `env NAME=VALUE PROGRAM`")
        }
        Some(program) => Err(PlanError::Missing(format!(
            "--client: cannot find `{}`; install it, or give its path, such as ./client",
            results::text::visible(program)
        ))),
    }
}
