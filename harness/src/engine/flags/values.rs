//! Converts parsed arguments back to the text that produces them.

use std::path::PathBuf;
use std::time::Duration;

use machines::agent::HostClockUse;
use machines::backend::ssh::SshHost;
use network::Partition;

use super::args::Concurrency;
use crate::compat::backend::BackendKind;
use crate::faults::Trigger;
use crate::faults::profile::Profile;

/// The values of each argument, by field name. Clap uses the same name as the argument's ID.
pub(super) type FieldValues = Vec<(&'static str, Vec<String>)>;

/// Returns the [`FieldValues`] of a struct. It fails to compile unless every field is listed or skipped.
macro_rules! field_values {
    ($value:expr, $name:ident { $($field:ident),* $(,)? } $(skip { $($skipped:ident),* })?) => {{
        let $name { $($field,)* $($($skipped: _,)*)? } = $value;
        vec![$((stringify!($field), $crate::engine::flags::values::ToValues::to_values($field))),*]
    }};
}
pub(super) use field_values;

/// The inverse of a value parser.
pub(super) trait ToValues {
    /// Returns one string for each occurrence of the argument.
    fn to_values(&self) -> Vec<String>;
}

impl<T: ToValues> ToValues for Option<T> {
    fn to_values(&self) -> Vec<String> {
        self.iter().flat_map(T::to_values).collect()
    }
}

impl<T: ToValues> ToValues for Vec<T> {
    fn to_values(&self) -> Vec<String> {
        self.iter().flat_map(T::to_values).collect()
    }
}

macro_rules! single_value {
    ($($type:ty),* => |$value:ident| $text:expr) => {$(
        impl ToValues for $type {
            fn to_values(&self) -> Vec<String> {
                let $value = self;
                vec![$text.to_string()]
            }
        }
    )*};
}

single_value!(String, bool, u32, u64, usize, f64, Partition, Trigger => |value| value);
single_value!(BackendKind, HostClockUse, Profile => |value| value.name());
single_value!(PathBuf => |path| path.display());
single_value!(SshHost => |host| host.typed());
single_value!(Concurrency => |concurrency| match concurrency {
    Concurrency::Clients(count) => count.to_string(),
    Concurrency::PerNode(count) => format!("{count}n"),
});
single_value!(Duration => |duration| match duration.subsec_nanos() {
    0 if duration.as_secs() > 60 && duration.as_secs().is_multiple_of(60) => format!("{}m", duration.as_secs() / 60),
    0 => format!("{}s", duration.as_secs()),
    _ => format!("{}ms", duration.as_nanos() as f64 / 1e6),
});
