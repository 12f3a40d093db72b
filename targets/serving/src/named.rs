//! Parses and formats enums that are command-line values.

/// Implements `ALL`, `Display` and `FromStr` for a fieldless enum from one table of names. The parse
/// error lists the valid names.
///
/// ```
/// #[derive(Clone, Copy, Debug, PartialEq)]
/// enum Colour { Red, Blue }
/// serving::named!(Colour, "colour", "red" => Red, "blue" => Blue);
/// assert_eq!("blue".parse(), Ok(Colour::Blue));
/// let error = "green".parse::<Colour>().unwrap_err();
/// assert_eq!(error, r#"unknown colour "green"; expected one of: red, blue"#);
/// ```
#[macro_export]
macro_rules! named {
    ($type:ident, $what:literal, $($name:literal => $variant:ident),+ $(,)?) => {
        impl $type {
            /// All variants with their names.
            pub const ALL: &[(&str, $type)] = &[$(($name, $type::$variant)),+];
        }

        impl ::std::fmt::Display for $type {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                let name = Self::ALL.iter().find(|(_, value)| value == self).map_or("?", |(name, _)| name);
                f.pad(name)
            }
        }

        impl ::std::str::FromStr for $type {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                let found = Self::ALL.iter().find(|(name, _)| *name == text).map(|(_, value)| *value);
                found.ok_or_else(|| {
                    let names: Vec<&str> = Self::ALL.iter().map(|(name, _)| *name).collect();
                    format!("unknown {} {text:?}; expected one of: {}", $what, names.join(", "))
                })
            }
        }
    };
}
