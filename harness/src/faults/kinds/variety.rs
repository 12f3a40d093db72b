//! The types in which each class defines its varieties.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

/// A variety of a fault class, such as `strobe` in `clock:strobe`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Variety {
    /// The name after the colon.
    pub name: &'static str,
    /// A short description for `stormglass list faults`.
    pub summary: &'static str,
    /// The unit of the amount after `=`, if the variety takes one.
    pub amount: Option<Unit>,
    /// Whether the variety may be drawn when only its class was requested. This requires that a correct
    /// system tolerates it and that it needs no special setup.
    pub fair: bool,
}

/// The unit of a fault's amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds; written `200ms`, `-5s`, `1h`.
    Time,
    /// A fraction between 0 and 1; written `10%`.
    Share,
    /// Kilobits per second; written `500kbit`, `2mbit`.
    Rate,
    /// Parts per million; written `50000ppm`.
    PartsPerMillion,
    /// A plain number.
    Count,
}

impl Unit {
    /// Parses an amount with its unit suffix.
    pub fn parse(self, text: &str) -> Option<f64> {
        if self == Unit::Time {
            return durations::milliseconds(text);
        }
        let split = text.find(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | '-' | '+'));
        let (number, unit) = text.split_at(split.unwrap_or(text.len()));
        let number: f64 = number.parse().ok().filter(|number: &f64| number.is_finite())?;
        let factor = match (self, unit) {
            (Unit::Rate, "kbit") | (Unit::PartsPerMillion, "ppm") | (Unit::Count, "") => 1.0,
            (Unit::Rate, "mbit") => 1000.0,
            (Unit::Share, "%") => 0.01,
            _ => return None,
        };
        Some(number * factor)
    }

    /// Returns an example of the syntax, for error messages.
    pub const fn example(self) -> &'static str {
        match self {
            Unit::Time => "`200ms` or `5s`",
            Unit::Share => "`10%`",
            Unit::Rate => "`500kbit` or `2mbit`",
            Unit::PartsPerMillion => "`50000ppm`",
            Unit::Count => "a number",
        }
    }

    /// Returns whether `amount` is in the valid range.
    pub fn allows(self, amount: f64) -> bool {
        const DAY_MS: f64 = 86_400_000.0;
        match self {
            Unit::Time => amount != 0.0 && amount.abs() <= 36_500.0 * DAY_MS,
            Unit::Share => amount > 0.0 && amount <= 1.0,
            Unit::Rate => (1.0..=10_000_000.0).contains(&amount),
            Unit::PartsPerMillion => amount != 0.0 && amount.abs() <= 10_000_000.0,
            Unit::Count => (1.0..=1_000_000_000.0).contains(&amount),
        }
    }
}

/// One row of a class's table: a variety and the effect that it has.
pub(super) struct Definition<E> {
    pub(super) variety: Variety,
    pub(super) effect: E,
}

/// Draws the parameters of a fault, given the amount that the user wrote, if any.
pub(super) type Draw<T> = fn(Option<f64>, &mut ChaCha8Rng) -> T;

impl<E> Definition<E> {
    /// Defines a variety that is also drawn when only its class is requested. Adding or reordering these
    /// changes what every seed draws for the class.
    pub(super) const fn fair(
        name: &'static str,
        summary: &'static str,
        amount: Option<Unit>,
        effect: E,
    ) -> Self {
        Definition { variety: Variety { name, summary, amount, fair: true }, effect }
    }

    /// Defines a variety that is injected only when requested by name.
    pub(super) const fn opt_in(
        name: &'static str,
        summary: &'static str,
        amount: Option<Unit>,
        effect: E,
    ) -> Self {
        Definition { variety: Variety { name, summary, amount, fair: false }, effect }
    }
}

/// Returns the varieties of a table with `N` rows.
pub(super) const fn varieties<E, const N: usize>(table: &[Definition<E>]) -> [Variety; N] {
    let mut varieties = [table[0].variety; N];
    let mut row = 1;
    while row < N {
        varieties[row] = table[row].variety;
        row += 1;
    }
    varieties
}

/// Returns the effect of the named variety. Names are validated during parsing, so an unknown one panics.
pub(super) fn effect<'a, E>(table: &'a [Definition<E>], name: &str) -> &'a E {
    let row = table.iter().find(|row| row.variety.name == current_name(name));
    &row.unwrap_or_else(|| panic!("unknown fault variety `{name}`")).effect
}

/// Former and current names of varieties and patterns.
const RENAMED: [(&str, &str); 3] =
    [("coup", "isolate-leader-kill-rest"), ("foul", "mixed"), ("restore", "rollback")];

pub(crate) fn former_name(name: &str) -> Option<&'static str> {
    RENAMED.iter().find(|(_, current)| *current == name).map(|(former, _)| *former)
}

/// Translates the former name of a variety or pattern. Other names are returned unchanged.
pub(crate) fn current_name(name: &str) -> &str {
    RENAMED.iter().find(|(former, _)| *former == name).map_or(name, |(_, current)| current)
}

/// Draws a number from `min` to `max` so that every order of magnitude is equally likely.
pub(super) fn log_uniform(rng: &mut ChaCha8Rng, min: f64, max: f64) -> f64 {
    (rng.random_range(min.ln()..=max.ln())).exp()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_amounts_with_units() {
        for (unit, text, amount) in [
            (Unit::Time, "200ms", Some(200.0)),
            (Unit::Time, "-5s", Some(-5000.0)),
            (Unit::Time, "5", None),
            (Unit::Share, "12.5%", Some(0.125)),
            (Unit::Share, "0.1", None),
            (Unit::Rate, "2mbit", Some(2000.0)),
            (Unit::PartsPerMillion, "-100ppm", Some(-100.0)),
            (Unit::Count, "64", Some(64.0)),
            (Unit::Count, "", None),
            (Unit::Time, "1h30m", None),
        ] {
            assert_eq!(unit.parse(text), amount, "{text}");
        }
    }
}
