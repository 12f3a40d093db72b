//! The command-line clients that the images of the recognized servers have.

use super::Product;

/// How to use the client of one protocol. The lists are its arguments.
pub struct UsualClient {
    /// The ways to call it, the likeliest first. One with a `$` is a script, which finds the login in the container's
    /// environment, where the usual images take it from.
    pub(crate) calls: &'static [&'static str],
    /// Shows whether a call works.
    pub greeting: &'static [&'static str],
    /// What the answer has unless it is an error. Some clients exit with 0 after one.
    pub proof: &'static str,
    /// Lists the settings, if the greeting does not.
    pub settings: Option<&'static [&'static str]>,
    /// The field with the version, and its product.
    pub versions: &'static [(&'static str, &'static str)],
    /// Succeeds once the server serves, and prints little.
    pub ping: &'static [&'static str],
    /// Stores a mark.
    pub write: &'static [&'static str],
    /// Prints 1 if the server has the mark.
    pub read: &'static [&'static str],
    /// The flag that sets the port of the server, and that of the client.
    pub(crate) port_flags: Option<(&'static str, &'static str)>,
    /// The flag that sets the password of the server, and the variable that gives it to the client.
    pub(crate) password_flag: Option<(&'static str, &'static str)>,
}

/// Returns the client of a protocol, if its images have a usual one.
pub fn usual_client(protocol: &str) -> Option<&'static UsualClient> {
    Product::of(protocol)?.usual_client
}

/// Returns what follows a flag of a server, also inside a script.
fn flag_value<'a>(command: &'a [String], flag: &str) -> Option<&'a str> {
    let mut words = command.iter().flat_map(|word| word.split_whitespace());
    words.find(|word| *word == flag)?;
    Some(words.next()?.trim_matches(['"', '\'']))
}

impl UsualClient {
    /// Returns the commands to try in a container whose server has this command. Arguments can follow each.
    pub fn commands(&self, server: &[String]) -> Vec<Vec<String>> {
        let port = self.port_flags.and_then(|(of_server, of_client)| {
            let port = flag_value(server, of_server).filter(|port| port.parse::<u16>().is_ok())?;
            Some([of_client, port])
        });
        let command = |call: &&str| {
            let mut words = match call.contains('$') {
                true => vec!["sh".to_owned(), "-c".to_owned(), format!("{call} \"$@\""), "sh".to_owned()],
                false => vec![(*call).to_owned()],
            };
            words.extend(port.into_iter().flatten().map(str::to_owned));
            words
        };
        self.calls.iter().map(command).collect()
    }

    /// Returns the variable that gives the client a password which the server's command spells out.
    pub fn password_variable(&self, server: &[String]) -> Option<String> {
        let (flag, variable) = self.password_flag?;
        let password = flag_value(server, flag).filter(|it| !it.starts_with('$'))?;
        Some(format!("{variable}={password}"))
    }

    /// Returns the name of that variable, and a shell command that prints its value from the command of a Docker
    /// container. `server` may be masked.
    pub fn password_lookup(&self, server: &[String], container: &str) -> Option<(&'static str, String)> {
        let (flag, variable) = self.password_flag?;
        flag_value(server, flag)?;
        let arguments = format!(r#"docker inspect -f '{{{{join .Args " "}}}}' {container}"#);
        Some((variable, format!(r#"{arguments} | sed -nE "s/.*{flag} +[\"']?([^ \"']*).*/\1/p""#)))
    }
}
