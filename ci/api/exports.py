"""Finds what the workspace's crates export by reading their sources, which takes no build."""

import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from stored import INTERNAL_CRATES

COMMENT_OR_TOKEN = re.compile(
    r"""//[^\n]*|/\*.*?\*/|(b?r(\#*)".*?"\2|"(?:\\.|[^"\\])*"|'(?:\\.[^']*|[^'\\])'|\w+|::|->|\S)""", re.DOTALL
)
NOT_IN_A_LIBRARY = re.compile(r"\[cfg\((any\(|all\()?(test|doc|doctest)\b")
CLOSING = {"(": ")", "[": "]", "{": "}"}
KEYWORDS = ("mod", "use", "struct", "enum", "trait", "impl", "type", "fn", "static", "const")


@dataclass
class Item:
    """A declaration, or one name of a `use`. `inside` has the items of a module, or the members of a type."""

    kind: str
    name: str
    is_public: bool
    attributes: str = ""
    module: "Item | None" = None
    path: list[str] = field(default_factory=list)
    inside: list["Item"] = field(default_factory=list)

    @property
    def is_hidden(self) -> bool:
        return "doc(hidden)" in self.attributes

    @property
    def crate(self) -> str:
        return self.module.crate if self.module else self.name


@dataclass
class Group:
    """The tokens between two brackets."""

    bracket: str
    tokens: list["str | Group"]


Tokens = list[str | Group]


def tokenize(file: Path) -> Tokens:
    stack = [Group("", [])]
    for token in filter(None, (match[1] for match in COMMENT_OR_TOKEN.finditer(file.read_text()))):
        if token in CLOSING.values():
            stack.pop()
        elif token in CLOSING:
            stack[-1].tokens.append(group := Group(token, []))
            stack.append(group)
        else:
            stack[-1].tokens.append(token)
    return stack[0].tokens


def text(token: str | Group) -> str:
    return (
        token if isinstance(token, str) else token.bracket + "".join(map(text, token.tokens)) + CLOSING[token.bracket]
    )


def statements(tokens: Tokens, separator: str) -> Iterator[tuple[str, Tokens]]:
    """Yields the attributes and the tokens of each item, field or variant."""
    attributes = ""
    current: Tokens = []
    for token in [*tokens, separator]:
        if isinstance(token, Group) and current in (["#"], ["#", "!"]):
            attributes, current = attributes + text(token) * (current == ["#"]), []
            continue
        current += [token] * (token != separator)
        has_ended = separator == ";" and isinstance(token, Group) and token.bracket == "{"
        if token == separator or has_ended:
            if current and not NOT_IN_A_LIBRARY.search(attributes):
                yield attributes, current
            attributes, current = "", []


def imports(tokens: Tokens, prefix: list[str]) -> Iterator[tuple[str, list[str]]]:
    """Yields each name of a `use` with its path. The name of a glob is `*`."""
    for _, tree in statements(tokens, ","):
        words = [word for word in tree if isinstance(word, str) and word != "::"]
        path = prefix + (words[:-2] if "as" in words else words)
        if isinstance(tree[-1], Group):
            yield from imports(tree[-1].tokens, path)
        else:
            target = path[:-1] if path[-1] in ("*", "self") else path
            yield (target[-1] if words[-1] == "self" else words[-1]), target


def without_generics(tokens: Tokens) -> list[str]:
    depth, words = 0, []
    for word in (token for token in tokens if isinstance(token, str)):
        depth += word == "<"
        words += [word] * (depth == 0 and word != "::")
        depth -= word == ">"
    return words[: words.index("where")] if "where" in words else words


def items(tokens: Tokens, module: Item, folder: Path) -> Iterator[Item]:
    """Yields the items of a module, a trait or an `impl`. `folder` has the files of the submodules."""
    for attributes, words in statements(tokens, ";"):
        last = words[-1]
        body = last.tokens if isinstance(last, Group) and last.bracket == "{" else None
        if body and words[-2:-1] == ["!"]:
            # The macros of this workspace take whole declarations.
            yield from items(body, module, folder)
            continue
        kind = next((str(word) for word in words if word in KEYWORDS), None)
        if not kind:
            continue
        rest = words[words.index(kind) + 1 :]
        if kind == "const" and "fn" in rest[:2]:
            kind, rest = "fn", rest[rest.index("fn") + 1 :]
        is_public = words[0] == "pub" and isinstance(words[1], str)
        item = Item(kind, text(rest[0]), is_public, attributes, module)
        if kind == "use":
            yield from (Item(kind, name, is_public, attributes, module, path) for name, path in imports(rest, []))
            continue
        if kind == "mod":
            if body is None:
                file = folder / f"{item.name}.rs"
                # The files for different architectures export the same names. Their paths start beside this file.
                if named := re.search(r'path="(.*?)"', attributes):
                    file = folder.parent / named[1]
                body = tokenize(file if file.exists() else folder / item.name / "mod.rs")
            item.inside = list(items(body, item, folder / item.name))
        elif kind == "impl":
            item.name, item.path = "", without_generics(rest)
            item.inside = list(items(body or [], module, folder))
        elif kind == "trait":
            item.inside = [Item(it.kind, it.name, True, it.attributes) for it in items(body or [], module, folder)]
        elif kind == "enum":
            item.inside = [Item("variant", text(it[0]), True, notes) for notes, it in statements(body or [], ",")]
        elif kind == "struct":
            fields = [(notes, it[1]) for notes, it in statements(body or [], ",") if it[0] == "pub"]
            item.inside = [Item("field", name, True, notes) for notes, name in fields if isinstance(name, str)]
        yield item


class Workspace:
    def __init__(self, root: Path) -> None:
        self.crates: dict[str, Item] = {}
        for member in tomllib.loads((root / "Cargo.toml").read_text())["workspace"]["members"]:
            name = tomllib.loads((root / member / "Cargo.toml").read_text())["package"]["name"].replace("-", "_")
            crate = self.crates[name] = Item("mod", name, True)
            crate.inside = list(items(tokenize(root / member / "src/lib.rs"), crate, root / member / "src"))
        for crate in self.crates.values():
            self.attach_methods(crate)

    def attach_methods(self, module: Item) -> None:
        for item in module.inside:
            if item.kind == "mod":
                self.attach_methods(item)
            elif item.kind == "impl" and "for" not in item.path and not item.is_hidden:
                for owner in self.resolve(module, item.path):
                    owner.inside += item.inside * (owner.kind in ("struct", "enum"))

    def resolve(self, module: Item, path: list[str], under_way: tuple[int, ...] = ()) -> list[Item]:
        """Returns the declarations that a path names. A module and a function can share a name."""
        found = [module]
        for position, name in enumerate(path):
            modules = [item for item in found if item.kind == "mod"]
            found = [item for module in modules for item in self.look_up(module, name, under_way)]
            if position == 0 and name in self.crates and not any(item.kind == "mod" for item in found):
                found = [self.crates[name]]
        return found

    def look_up(self, module: Item, name: str, under_way: tuple[int, ...]) -> list[Item]:
        if name in ("self", "super", "crate"):
            if name == "self" or not module.module:
                return [module]
            return [module.module] if name == "super" else self.look_up(module.module, name, under_way)
        found: list[Item] = []
        for item in [it for it in module.inside if it.name == name] or [it for it in module.inside if it.name == "*"]:
            if item.kind != "use":
                found.append(item)
            elif id(item) not in under_way:
                found += self.resolve(module, item.path + [name] * (item.name == "*"), (*under_way, id(item)))
        return found

    def exports(self, module: Item, prefix: str, is_hidden: bool = False) -> Iterator[tuple[str, Item, bool]]:
        """Yields each path below a module, with its declaration and whether the path is hidden."""
        for entry in (entry for entry in module.inside if entry.is_public):
            declarations = self.resolve(module, entry.path, (id(entry),)) if entry.kind == "use" else [entry]
            # The declaration is unknown if it is in another workspace, or in the body of a macro.
            for item in [it for it in declarations if it.is_public or entry.name == "*"] or [entry]:
                path = prefix if entry.name == "*" else f"{prefix}::{entry.name}"
                hidden = is_hidden or entry.is_hidden or item.is_hidden
                yield path, item, hidden
                # The modules of another crate are listed with that crate, if its own paths are offered.
                if item.kind == "mod" and item.crate in (prefix.partition("::")[0], *INTERNAL_CRATES):
                    yield from self.exports(item, path, hidden)
