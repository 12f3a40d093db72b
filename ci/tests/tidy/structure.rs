//! The order of imports within crates.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use super::imports::{Crate, Graph, Module, between_siblings, cycles};
use super::root;

/// The modules of `checkers/src`. Each imports only those before it.
const CHECKERS_LAYERS: &[&str] = &[
    "basics",
    "record",
    "formats",
    "verdicts",
    "checking",
    "transactions",
    "invariants",
    "objects",
    "registry",
    "internal",
    "compat",
];

/// The modules of `results/src`, in the order in which data flows. Each imports only those before it.
const RESULTS_LAYERS: &[&str] =
    &["text", "record", "evidence", "judgement", "account", "outputs", "collections", "internal", "compat"];

/// The modules of `harness/src`, above the crate `machines`. Each imports only those before it.
const HARNESS_LAYERS: &[&str] = &["recorder", "faults", "engine", "drivers", "commands", "compat"];

/// The modules of `targets/src`. Each imports only those before it.
const TARGETS_LAYERS: &[&str] = &[
    "types",
    "io",
    "clients",
    "existing_servers",
    "adapter",
    "client_program",
    "systems",
    "file",
    "built_in",
    "internal",
    "compat",
];

/// The files of a cycle can be understood only together.
const MAX_FILE_CYCLES: usize = 2;

/// Returns the directory and the modules of each library of the workspace.
fn crates() -> Vec<(PathBuf, Crate)> {
    let manifest = std::fs::read_to_string(root().join("Cargo.toml")).expect("a manifest");
    let (_, members) = manifest.split_once("\nmembers = [").expect("members");
    let members = members.split(']').next().unwrap_or_default().split('"').skip(1).step_by(2);
    members
        .map(|dir| Path::new(dir).join("src"))
        .map(|src| (src.clone(), Crate::read(&root().join(src))))
        .collect()
}

/// Lists the imports that form a cycle.
fn describe(src: &Path, graph: &Graph, cycle: &BTreeSet<&Module>) -> String {
    let mut text = format!("\nin {}:\n", src.display());
    for from in cycle {
        for (to, name) in graph[*from].iter().filter(|(to, _)| cycle.contains(to)) {
            let _ = writeln!(text, "  {} -> {}: {name}", from.join("/"), to.join("/"));
        }
    }
    text
}

/// Asserts that each module of the crate in `src` is in one of `layers`, and imports no later one.
fn check_layers(src: &str, layers: &[&str]) {
    let library = Crate::read(&root().join(src));
    let layer = |path: &Module| layers.iter().position(|name| path.first().is_some_and(|it| it == name));
    let mut checked = 0;
    let mut wrong = Vec::new();
    for (module, file) in library.files.iter().filter(|(module, _)| !module.is_empty()) {
        let own = layer(module).unwrap_or_else(|| panic!("{} is in no layer", file.path.display()));
        for path in library.paths_in(module) {
            checked += 1;
            // A path in no layer is a released one, which `compat` provides.
            if layer(&path).unwrap_or(layers.len() - 1) > own {
                wrong.push(format!("{} imports {}", file.path.display(), path.join("::")));
            }
        }
    }
    assert!(checked > 1000, "this test no longer finds the imports");
    assert!(wrong.is_empty(), "move the item to a lower layer, or pass it in:\n{}", wrong.join("\n"));
}

#[test]
fn each_layer_of_the_checkers_imports_only_those_before_it() {
    check_layers("checkers/src", CHECKERS_LAYERS);
}

#[test]
fn each_layer_of_the_results_imports_only_those_before_it() {
    check_layers("results/src", RESULTS_LAYERS);
}

#[test]
fn the_results_have_few_entries_and_no_cycle() {
    let src = Path::new("results/src");
    assert!(root().join(src).read_dir().expect("the sources").count() <= 12, "put the file into a layer");
    let graph = Crate::read(&root().join(src)).imports();
    let found: String = cycles(&graph).iter().map(|cycle| describe(src, &graph, cycle)).collect();
    assert!(found.is_empty(), "move what the files of a cycle share into a file below them:\n{found}");
}

#[test]
fn each_layer_of_the_harness_imports_only_those_before_it() {
    check_layers("harness/src", HARNESS_LAYERS);
}

#[test]
fn each_layer_of_the_targets_imports_only_those_before_it() {
    check_layers("targets/src", TARGETS_LAYERS);
}

#[test]
fn no_folders_import_each_other() {
    let mut found = String::new();
    for (src, library) in crates() {
        let graph = between_siblings(&library.imports());
        for cycle in cycles(&graph) {
            if cycle.iter().filter(|module| library.is_folder(module)).count() >= 2 {
                found += &describe(&src, &graph, &cycle);
            }
        }
    }
    assert!(found.is_empty(), "move what these folders share below both:\n{found}");
}

#[test]
fn few_files_import_each_other() {
    let mut found = Vec::new();
    for (src, library) in crates() {
        let graph = library.imports();
        found.extend(cycles(&graph).iter().map(|cycle| describe(&src, &graph, cycle)));
    }
    println!("{} cycles between files:\n{}", found.len(), found.concat());
    assert!(found.len() <= MAX_FILE_CYCLES, "move what the files of a cycle share into a file below them");
}
