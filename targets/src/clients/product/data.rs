//! The signs by which the data of a product is recognized among the files of a project.

use super::Product;

/// One way to recognize the data of a server.
#[derive(Clone, Copy)]
pub enum DataSign {
    /// A file in a directory that the server needs whole or empty.
    Marker(&'static str),
    /// A directory that the server creates.
    Directory {
        /// Its name.
        name: &'static str,
        /// An entry that confirms it. It is empty if the name is enough.
        entry: &'static str,
    },
    /// The end of the name of a file.
    Ending(&'static str),
    /// The start of a line in a `.conf` file in which the server keeps its state.
    StateLine(&'static str),
    /// A variable with the path of the data.
    Variable(&'static str),
}

/// Returns the signs of all products.
pub fn data_signs() -> impl Iterator<Item = DataSign> {
    Product::all().flat_map(|product| product.data).copied()
}
