//! Escapes, shortens and wraps untrusted text for display.

pub(crate) mod stable;
pub(crate) mod words;

pub(crate) use model::text::{colors, natural_key, stack_trace, visible_command};
pub use model::text::{columns, escape_html, fill, shorten, visible, visible_lines, wrap, wrap_command};
