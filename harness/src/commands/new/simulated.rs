//! The files of a new project whose program runs in the simulator.

use targets::target::is_installed;

use crate::commands::cli::SimulatedLanguage;

/// Embeds a file of `targets/helpers/simulated`.
macro_rules! source {
    ($path:literal) => {
        include_str!(concat!("../../../../targets/helpers/simulated/", $path))
    };
}

struct Project {
    /// Each file's path and content. The user edits the first.
    files: &'static [(&'static str, &'static str)],
    command: &'static [&'static str],
    test: &'static str,
}

impl SimulatedLanguage {
    fn project(self) -> Project {
        match self {
            SimulatedLanguage::Rust => Project {
                files: &[
                    ("src/main.rs", source!("rust/examples/register.rs")),
                    ("tests/register.rs", source!("rust/register_test.rs")),
                    ("Cargo.toml", source!("rust/project.toml")),
                    ("stormglass-simulation/Cargo.toml", source!("rust/Cargo.toml")),
                    ("stormglass-simulation/src/lib.rs", source!("rust/src/lib.rs")),
                    ("stormglass-simulation/src/io.rs", source!("rust/src/io.rs")),
                    ("stormglass-simulation/src/paused.rs", source!("rust/src/paused.rs")),
                    ("stormglass-simulation/src/replay.rs", source!("rust/src/replay.rs")),
                    ("stormglass-simulation/src/steps.rs", source!("rust/src/steps.rs")),
                    (".gitignore", "/runs\n/target\n"),
                ],
                command: &["cargo", "run", "--quiet"],
                test: "cargo test",
            },
            SimulatedLanguage::Go => Project {
                files: &[
                    ("register.go", source!("go/register.go")),
                    ("register_test.go", source!("go/register_test.go")),
                    ("go.mod", source!("go/go.mod")),
                    ("simulation/simulation.go", source!("go/simulation/simulation.go")),
                    (".gitignore", "/runs\n"),
                ],
                command: &["go", "run", "."],
                test: "go test",
            },
            SimulatedLanguage::Python => Project {
                files: &[
                    ("register.py", source!("python/register.py")),
                    ("test_register.py", source!("python/test_register.py")),
                    ("stormglass_simulation.py", source!("python/stormglass_simulation.py")),
                    (".gitignore", "/runs\n__pycache__\n"),
                ],
                command: &["python3", "register.py"],
                test: "python3 -m unittest",
            },
            SimulatedLanguage::Node => Project {
                files: &[
                    ("register.mjs", source!("node/register.mjs")),
                    ("register.test.mjs", source!("node/register.test.mjs")),
                    ("simulation.mjs", source!("node/simulation.mjs")),
                    (".gitignore", "/runs\nnode_modules\n"),
                ],
                command: &["node", "register.mjs"],
                test: "node --test",
            },
        }
    }
}

/// Returns the path and content of each file.
pub(super) fn files(name: &str, language: SimulatedLanguage) -> Vec<(&'static str, String)> {
    let Project { files, command, .. } = language.project();
    let target = source!("target.toml").replace("@name@", name).replace("@command@", &format!("{command:?}"));
    // Cargo refuses a workspace inside another, so the copy of the helper crate joins that of the project.
    let copies = files.iter().map(|(path, text)| (*path, text.replace("] }\n\n[workspace]\n", "] }\n")));
    copies.chain([("target.toml", target)]).collect()
}

pub(super) fn next_steps(dir: &str, language: SimulatedLanguage) -> String {
    let Project { files, command, test } = language.project();
    let mut text = format!(
        "Created {dir} with a replicated register for the simulator. Run it:

  cd {}
  stormglass run target.toml --faults partition,kill --time-limit 10s
  stormglass explore target.toml --seeds 100
  stormglass hunt target.toml --budget 30s
  {test}

Then replace the register in {} by your server (see docs/own/simulation.md).",
        shlex::try_quote(dir).unwrap_or_default(),
        files[0].0,
    );
    if !is_installed(command[0]) {
        text += &format!("\n\n`{}` is not in PATH; install it first.", command[0]);
    }
    text
}
