//! Embeds every target file in `built-in/`, so that adding the file is enough to add a target.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=built-in");
    let mut files = Vec::new();
    for entry in fs::read_dir("built-in")? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // Editors keep hidden lock files next to the files that they have open.
        if name.ends_with(".toml") && !name.starts_with('.') {
            files.push((name, fs::read_to_string(entry.path())?));
        }
    }
    files.sort();
    fs::write(Path::new(&env::var("OUT_DIR")?).join("built_in.rs"), format!("&{files:?}"))?;
    Ok(())
}
