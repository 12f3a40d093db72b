"""Generates one line of Rust for each use that a program can make of the exported items."""

import re
from collections.abc import Iterator

from syntax import Json, Printer, tagged

# Rustdoc gives the defining module of a foreign item, which is often private. These are public.
PUBLIC_MODULES = {"atomic", "de", "errno", "fd", "mpsc", "oneshot", "signal", "sys", "unistd", "watch"}


class Crate:
    """One crate's rustdoc JSON. `public` maps defining paths to exported ones, for all crates."""

    def __init__(self, doc: Json, public: dict[str, str]) -> None:
        self.doc = doc
        self.public = public
        self.print = Printer(self.locate)
        root = self.item(doc["root"])
        self.exports = list(self.walk(root, root["name"]))
        for path, item in self.exports:
            if item and (defined := doc["paths"].get(str(item["id"]))):
                public.setdefault("::".join(defined["path"]), path)

    def item(self, number: int) -> Json:
        return self.doc["index"].get(str(number))

    def walk(self, module: Json, prefix: str) -> Iterator[tuple[str, Json]]:
        for item in map(self.item, module["inner"]["module"]["items"]):
            path = f"{prefix}::{item['name']}"
            if use := item["inner"].get("use"):
                item = self.item(use["id"])
                path = prefix if use["is_glob"] else f"{prefix}::{use['name']}"
            yield path, item
            if item and "module" in item["inner"]:
                yield from self.walk(item, path)

    def locate(self, number: int) -> str:
        defined = self.doc["paths"].get(str(number), {"path": ["private", "Type"]})["path"]
        crate, *modules, name = defined
        crate = {"core": "std", "alloc": "std", "serde_core": "serde", "clap_builder": "clap"}.get(crate, crate)
        modules = ["task"] if name == "JoinError" else modules
        kept = 1 if crate in ("std", "tokio") else 0
        modules = modules[:kept] + [module for module in modules[kept:] if module in PUBLIC_MODULES]
        return self.public.get("::".join(defined), "::".join([crate, *modules, name]))

    def probes(self) -> Iterator[str]:
        seen = set()
        for path, item in self.exports:
            yield f"use {path};"
            if not item or item["id"] in seen:
                continue
            seen.add(item["id"])
            kind, inner = tagged(item["inner"])
            if kind == "function":
                yield call(self.print, path, inner)
            elif kind in ("constant", "static"):
                yield f"fn probe() {{ let _: &{self.print.type(inner['type'])} = &{path}; }}"
            elif kind == "trait":
                yield from self.implementations(path, inner)
            elif kind in ("struct", "enum"):
                yield from self.shape(path, item)
                for number in inner["impls"]:
                    yield from self.members(self.item(number)["inner"]["impl"])

    def shape(self, path: str, item: Json) -> Iterator[str]:
        """Matches a value exhaustively, so that a new field or variant fails like a removed one."""
        kind, inner = tagged(item["inner"])
        if kind == "enum":
            yield f"use {path}::*;"
            arms = [self.arm(f"{path}::{v['name']}", v) for v in map(self.item, inner["variants"])]
            arms += ["_ => {}"] * ("non_exhaustive" in item["attrs"])
        else:
            arms = [self.arm(path, item)]
        names, where = self.print.generics(inner["generics"])
        yield f"fn probe{names}(v: &{path}{names}) {where} {{ match v {{ {' '.join(arms)} }} }}"

    def arm(self, path: str, item: Json) -> str:
        kind, inner = tagged(tagged(item["inner"])[1]["kind"])
        if inner is None:
            return f"{path} => {{}}"
        fields = [self.item(n) for n in (inner if kind == "tuple" else inner["fields"]) if n is not None]
        has_private = None in inner if kind == "tuple" else inner["has_stripped_fields"]
        rest = ".." if has_private or "non_exhaustive" in item["attrs"] else ""
        pattern = "{" + "".join(f"{f['name']}: f{f['id']}, " for f in fields) + rest + "}"
        if kind == "tuple" and not rest:
            pattern = "(" + ", ".join(f"f{f['id']}" for f in fields) + ")"
        types = "".join(f"let _: &{self.print.type(f['inner']['struct_field'])} = f{f['id']}; " for f in fields)
        return f"{path}{pattern} => {{ {types}}}"

    def members(self, block: Json) -> Iterator[str]:
        owner = self.print.type(block["for"])
        if block["trait"]:
            trait = re.sub(r"'de\b|(?<=&) ", "'static", self.print.path(block["trait"]))
            is_marker = re.search("Freeze|Unpin|UnwindSafe|Structural", trait)
            if not (block["blanket_impl"] or block["is_negative"] or is_marker):
                names, where = self.print.generics(block["generics"])
                yield f"fn has<T: {trait}>() {{}} fn probe{names}() {where} {{ has::<{owner}>() }}"
            return
        for member in map(self.item, block["items"]):
            path = f"<{owner}>::{member['name']}"
            if function := member["inner"].get("function"):
                yield call(Printer(self.locate, owner), path, function, block["generics"])
            else:
                yield f"fn probe() {{ let _ = {path}; }}"

    def implementations(self, path: str, trait: Json) -> Iterator[str]:
        """Implements a trait with its required members alone, and with each provided one added."""
        required, provided = "", [""]
        for member in map(self.item, trait["items"]):
            name, (kind, inner) = member["name"], tagged(member["inner"])
            if kind == "assoc_type":
                required += f"type {name} = Inner::{name}; "
            elif kind == "assoc_const":
                required += f"const {name}: {self.print.type(inner['type'])} = Inner::{name}; "
            else:
                names, where = self.print.generics(inner["generics"])
                inputs = ", ".join(f"{arg}: {self.print.type(part)}" for arg, part in inner["sig"]["inputs"])
                output = self.print.type(inner["sig"]["output"])
                method = f"fn {name}{names}({inputs}) -> {output} {where} {{ loop {{}} }} "
                if inner["has_body"]:
                    provided.append(method)
                else:
                    required += method
        head = "#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)] struct Outer<T>(T);"
        head += f" impl<Inner: {path}> {path} for Outer<Inner>"
        yield from (f"{head} {{ {method}{required} }}" for method in provided)


def call(printer: Printer, path: str, function: Json, *outer: Json) -> str:
    names, where = printer.generics(*outer, function["generics"])
    inputs = [f"a{n}: {printer.type(part)}" for n, (_, part) in enumerate(function["sig"]["inputs"])]
    output = printer.type(function["sig"]["output"])
    output = "_" if re.search(r"\bimpl |!", output) else output
    arguments = ", ".join(f"a{n}" for n in range(len(inputs)))
    result = f"{path}({arguments})" + (".await" if function["header"]["is_async"] else "")
    return f"async unsafe fn probe{names}({', '.join(inputs)}) {where} {{ let _: {output} = {result}; }}"
