//! The ways in which the settings of a server name a login.

use super::settings::ContainerSettings;

/// How many words may lie between a user and its password in a configuration.
pub(crate) const PAIR_DISTANCE: usize = 8;

/// Values for `--opt`, as names and values.
pub(crate) type Options = Vec<(String, String)>;

/// The variables with which an image creates one user.
pub(crate) struct Variables {
    user: &'static [&'static str],
    usual_user: &'static str,
    password: &'static [&'static str],
}

pub(crate) const fn variables(
    user: &'static [&'static str],
    usual_user: &'static str,
    password: &'static [&'static str],
) -> Variables {
    Variables { user, usual_user, password }
}

/// Leaves out the empty values.
pub(crate) fn options(values: &[(&str, &str)]) -> Options {
    let set = values.iter().filter(|(_, value)| !value.is_empty());
    set.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

pub(crate) fn value_of<'a>(options: &'a Options, name: &str) -> Option<&'a str> {
    options.iter().rfind(|(own, _)| own == name).map(|(_, value)| value.as_str())
}

pub(crate) fn login(user: &str, password: &str) -> Options {
    options(&[("user", user), ("password", password)])
}

pub(crate) fn with(mut login: Options, name: &str, value: &str) -> Options {
    login.extend(options(&[(name, value)]));
    login
}

pub(crate) fn in_variables(all: &[Variables], settings: &ContainerSettings) -> Vec<Options> {
    let read = |variables: &Variables| {
        let user = settings.variable(variables.user);
        let password = settings.variable(variables.password);
        let is_set = user.is_some() || password.is_some() && !variables.usual_user.is_empty();
        is_set.then(|| login(user.as_deref().unwrap_or(variables.usual_user), &password.unwrap_or_default()))
    };
    all.iter().filter_map(read).collect()
}

/// Finds users with a password right after them.
pub(crate) fn in_pairs(settings: &ContainerSettings, user: &[&str], password: &[&str]) -> Vec<Options> {
    let passwords = settings.placed(password);
    let with_password = |(at, user): (usize, String)| {
        let (_, password) = passwords.iter().find(|(own, _)| (at..=at + PAIR_DISTANCE).contains(own))?;
        Some(login(&user, password))
    };
    settings.placed(user).into_iter().filter_map(with_password).collect()
}

pub(crate) fn tokens(settings: &ContainerSettings, names: &[&str]) -> Vec<Options> {
    settings.values(names).iter().map(|token| options(&[("token", token)])).collect()
}
