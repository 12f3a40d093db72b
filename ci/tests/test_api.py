"""Tests which exports a release offers: those that ci/api/pin.py stores, and those that ci/api/growth.py reports."""

import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "api"))

from exports import Workspace
from growth import problems
from probes import offered_probes


def documentation(name, tree):
    """Returns rustdoc's JSON for a tree of modules. A leaf is a constant, or re-exports the path that it has."""
    doc = {"index": {}, "paths": {}}

    def add(path, node):
        if isinstance(node, dict):
            inner = {"module": {"items": [add([*path, name], child) for name, child in node.items()]}}
        elif node:
            doc["paths"][node] = {"path": node.split("::")}
            inner = {"use": {"id": node, "name": path[-1], "is_glob": False}}
        else:
            inner = {"constant": {"type": {"primitive": "u8"}}}
        number = len(doc["index"])
        doc["index"][str(number)] = {"id": number, "name": path[-1], "inner": inner}
        doc["paths"][str(number)] = {"path": path}
        return number

    doc["root"] = add([name], tree)
    return doc


class Probes(unittest.TestCase):
    def test_internal_modules_and_the_paths_of_internal_crates_are_left_out(self):
        harness = {"OWN": None, "nodes": "machines::nodes", "internal": {"SECRET": None, "agent": "machines::agent"}}
        machines = {"nodes": {"MOST": None, "internal": {"SECRET": None}}, "agent": {"SECRET": None}}
        probes = offered_probes([documentation("harness", harness), documentation("machines", machines)])
        expected = [
            "use harness::OWN;",
            "fn probe() { let _: &u8 = &harness::OWN; }",
            "use harness::nodes;",
            "use harness::nodes::MOST;",
            "fn probe() { let _: &u8 = &harness::nodes::MOST; }",
        ]
        self.assertEqual(probes, expected)


RELEASED = {"store::Old", "store::Old::kept", "store::nodes"}
LIBRARY = """
mod private { pub struct Unreachable; pub struct Old { pub kept: u8, hidden: u8 } }
pub use private::Old;
pub use machines::nodes;
"""


class Growth(unittest.TestCase):
    def found(self, source, listed=(), nodes=""):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "Cargo.toml").write_text('workspace.members = ["store", "machines"]')
        for name, text in {
            "store": LIBRARY + source,
            "machines": f"pub fn own() {{}} pub mod nodes {{ {nodes} }}",
        }.items():
            (root / name / "src").mkdir(parents=True)
            (root / name / "Cargo.toml").write_text(f'package.name = "{name}"')
            (root / name / "src/lib.rs").write_text(text)
        return [problem.partition(";")[0] for problem in problems(Workspace(root), RELEASED, set(listed))]

    def test_what_users_cannot_reach_or_are_not_offered_passes(self):
        for source in (
            "",
            "pub(crate) fn new() {}",
            "#[doc(hidden)] pub mod internal { pub struct New; }",
            "impl Old { #[doc(hidden)] pub fn new() {} fn private() {} }",
            "#[cfg(test)] pub mod tests {}",
            "// pub fn comment() {}\nconst TEXT: (&str, char) = (\"} pub fn text() {\", '}');",
        ):
            self.assertEqual(self.found(source), [], source)

    def test_a_new_export_is_reported_unless_it_is_listed(self):
        for source, path in (
            ("pub const fn new<'a>(_: &'a u8) -> u8 { 0 }", "store::new"),
            ("impl<T: Copy> crate::private::Old<T> { pub async fn new() {} }", "store::Old::new"),
            ("mod inner { pub const A: u8 = 0; } pub use self::{inner::A as B};", "store::B"),
            ("mod inner { pub trait New {} } pub use inner::*;", "store::New"),
        ):
            self.assertEqual(self.found(source), [f"{path} is new"])
            self.assertEqual(self.found(source, [path]), [])
        self.assertEqual(self.found("", nodes="pub fn new() {}"), ["store::nodes::new is new"])

    def test_a_new_type_must_be_non_exhaustive(self):
        expected = ["store::New is new, so it must be #[non_exhaustive]"]
        self.assertEqual(self.found("pub enum New { A }", ["store::New"]), expected)
        self.assertEqual(self.found("#[non_exhaustive] pub enum New { A }", ["store::New"]), [])

    def test_a_new_name_of_a_released_item_is_listed_once(self):
        source = "pub use private::Old as Renamed; pub mod moved { pub use crate::Old; }"
        self.assertEqual(self.found(source, ["store::Renamed", "store::moved"]), [])

    def test_the_list_has_no_stale_entries(self):
        self.assertEqual(self.found("", ["store::Old"]), ["store::Old is no longer a new export"])
