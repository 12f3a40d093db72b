"""Generates one line of Rust for each use that a program can make of the exported items."""

import re
from collections.abc import Iterator

from stored import INTERNAL_CRATES
from syntax import Json, Printer, angled, tagged

# Rustdoc gives the defining module of a foreign item, which is often private. These are public.
PUBLIC_MODULES = {"atomic", "de", "errno", "fd", "mpsc", "oneshot", "signal", "sys", "unistd", "watch"}


def offered_probes(docs: list[Json]) -> list[str]:
    """Returns the probes of all crates. An internal crate is probed only through the paths of the others."""
    public: dict[str, str] = {}
    internal = [doc for doc in docs if doc["index"][str(doc["root"])]["name"] in INTERNAL_CRATES]
    crates = [Crate(doc, public) for doc in docs if doc not in internal]
    entrances = [entrance for crate in crates for entrance in crate.foreign]
    crates += [Crate(doc, public, entrances) for doc in internal]
    return list(dict.fromkeys(" ".join(probe.split()) for crate in crates for probe in crate.probes()))


class Crate:
    """One crate's rustdoc JSON. `public` maps defining paths to exported ones, for all crates.

    `foreign` has the exported and the defining path of each item that this crate re-exports from another.
    `entrances` has such pairs too, and replaces this crate's own paths.
    """

    def __init__(self, doc: Json, public: dict[str, str], entrances: list[tuple[str, list[str]]] | None = None) -> None:
        self.doc = doc
        self.public = public
        self.print = Printer(self.locate)
        root = self.item(doc["root"])
        public[root["name"]] = root["name"]
        self.foreign: list[tuple[str, list[str]]] = []
        self.exports = list(self.walk(root, root["name"]) if entrances is None else self.enter(entrances))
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
            if "internal" in path.split("::"):
                continue
            if use and not item and (defined := self.doc["paths"].get(str(use["id"]))):
                self.foreign.append((path, defined["path"]))
            yield from self.visit(path, item)

    def visit(self, path: str, item: Json) -> Iterator[tuple[str, Json]]:
        yield path, item
        if item and "module" in item["inner"]:
            yield from self.walk(item, path)

    def enter(self, entrances: list[tuple[str, list[str]]]) -> Iterator[tuple[str, Json]]:
        for path, defined in entrances:
            for number, summary in self.doc["paths"].items():
                if summary["path"] == defined and (item := self.item(number)):
                    yield from self.visit(path, item)

    def locate(self, number: int) -> str:
        """Returns the path by which a user names an item, or `_` if there is none."""
        defined = self.doc["paths"].get(str(number), {}).get("path")
        if not defined or defined[0] in self.public:
            return self.public.get("::".join(defined or []), "_")
        crate, *modules, name = defined
        crate = {"core": "std", "alloc": "std", "serde_core": "serde", "clap_builder": "clap"}.get(crate, crate)
        kept = 1 if crate in ("std", "tokio") else 0
        modules = modules[:kept] + [module for module in modules[kept:] if module in PUBLIC_MODULES]
        return "::".join([crate, *{"JoinError": ["task"], "TlsStream": ["client"]}.get(name, modules), name])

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
            elif kind == "type_alias":
                names, where = self.print.generics(inner["generics"])
                expected = self.print.type(inner["type"])
                yield f"fn probe{names}(v: &{path}{names}) {where} {{ let _: &({expected}) = v; }}"
            elif kind == "trait":
                yield from self.uses(path, inner)
            elif kind in ("struct", "enum"):
                yield from self.shape(path, item)
                for number in inner["impls"]:
                    yield from self.members(self.item(number)["inner"]["impl"], inner["generics"])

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
        pattern = "{" + "".join(f"{f['name']}: f_{f['name']}, " for f in fields) + rest + "}"
        if kind == "tuple" and not rest:
            pattern = "(" + ", ".join(f"f_{f['name']}" for f in fields) + ")"
        types = "".join(f"let _: &{self.print.type(f['inner']['struct_field'])} = f_{f['name']}; " for f in fields)
        return f"{path}{pattern} => {{ {types}}}"

    def conformance(self, block: Json, declared: Json) -> Iterator[str]:
        """Requires a type to implement a trait, with the same associated types."""
        owner = self.print.type(block["for"])
        trait = re.sub(r"'de\b|(?<=&) ", "'static", self.print.path(block["trait"]))
        if (
            block["blanket_impl"]
            or block["is_negative"]
            or re.search("Freeze|Unpin|UnwindSafe|Structural|Trivial", trait)
        ):
            return
        # The implementations of `Send` and `Sync` lack the bounds of their type.
        scopes = [block["generics"]] + [declared] * block["is_synthetic"]
        names, where = self.print.generics(*scopes)
        if names:
            has = f"fn has{names[:-1]}, Owner: {trait}>(_: &Owner) {where} {{}}"
            yield f"{has} fn probe{names}(v: &{owner}) {where} {{ has::{angled([*arguments(*scopes), '_'])}(v) }}"
        else:
            yield f"fn probe() where {owner}: {trait} {{}}".replace("'_", "'static")
        for member in map(self.item, block["items"]):
            if associated := member["inner"].get("assoc_type"):
                expected = Printer(self.locate, owner).type(associated["type"])
                path = f"<{owner} as {trait}>::{member['name']}"
                yield f"fn probe{names}(v: &{path}) {where} {{ let _: &{expected} = v; }}"

    def members(self, block: Json, declared: Json) -> Iterator[str]:
        if block["trait"]:
            yield from self.conformance(block, declared)
            return
        owner = self.print.type(block["for"])
        for member in map(self.item, block["items"]):
            path = f"<{owner}>::{member['name']}"
            if function := member["inner"].get("function"):
                yield call(Printer(self.locate, owner), path, function, block["generics"])
            else:
                yield f"fn probe() {{ let _ = {path}; }}"

    def uses(self, path: str, trait: Json) -> Iterator[str]:
        """Calls each method of a trait, and implements it with the required members and each provided one."""
        path += self.print.generics(trait["generics"])[0]
        scope = {
            "params": [{"name": "Inner", "kind": {"type": {"bounds": [{"source": path}]}}}],
            "where_predicates": [],
        }
        required, provided = "", [""]
        assumed = [f"Self: {self.print.bounds(trait['bounds'])}"]
        for member in map(self.item, trait["items"]):
            name, (kind, inner) = member["name"], tagged(member["inner"])
            if kind == "assoc_type":
                required += f"type {name} = <Inner as {path}>::{name}; "
                # The types of a supertrait differ between `Inner` and `Outer`.
                if re.search(f"<Self as (?!{path}>)", bounds := self.print.bounds(inner["bounds"])):
                    assumed.append(f"<Inner as {path}>::{name}: {bounds}")
            elif kind == "assoc_const":
                required += f"const {name}: {self.print.type(inner['type'])} = panic!(); "
            else:
                yield call(Printer(self.locate, "Inner"), f"<Inner as {path}>::{name}", inner, trait["generics"], scope)
                names, where = self.print.generics(inner["generics"])
                inputs = ", ".join(f"{arg}: {self.print.type(part)}" for arg, part in inner["sig"]["inputs"])
                output = self.print.type(inner["sig"]["output"])
                method = f"fn {name}{names}({inputs}) -> {output} {where} {{ loop {{}} }} "
                if inner["has_body"]:
                    provided.append(method)
                else:
                    required += method
        names, where = self.print.generics(trait["generics"], scope)
        head = f"struct Outer<T>(T); impl{names} {path} for Outer<Inner> {', '.join([where, *assumed])}"
        yield from (f"{head} {{ {method}{required} }}" for method in provided)


def arguments(*scopes: Json) -> list[str]:
    """Returns the generic parameters that a caller can name."""
    parameters = ((it["name"], *tagged(it["kind"])) for scope in scopes for it in scope["params"])
    named = (name for name, kind, inner in parameters if kind != "lifetime" and not inner.get("is_synthetic"))
    return list(dict.fromkeys(named))


def call(printer: Printer, path: str, function: Json, *outer: Json) -> str:
    names, where = printer.generics(*outer, function["generics"])
    inputs = [f"a{n}: {printer.type(part)}" for n, (_, part) in enumerate(function["sig"]["inputs"])]
    output = printer.type(function["sig"]["output"])
    output = "_" if re.search(r"\bimpl |!", output) else output
    if generic := angled(arguments(function["generics"])):
        path += f"::{generic}"
    values = ", ".join(f"a{n}" for n in range(len(inputs)))
    before, after = ("async ", ".await") if function["header"]["is_async"] else ("", "")
    before += "unsafe " * function["header"]["is_unsafe"]
    return f"{before}fn probe{names}({', '.join(inputs)}) {where} {{ let _: {output} = {path}({values}){after}; }}"
