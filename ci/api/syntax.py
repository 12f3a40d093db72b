"""Turns the types and signatures of rustdoc's JSON back into Rust source."""

from collections.abc import Callable, Iterable
from typing import Any

Json = Any


def tagged(value: Json) -> tuple[str, Json]:
    """Returns the variant and the content of a serialized Rust enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return f"<{text}>" if text else ""


class Printer:
    """`locate` maps the id of an item to a path by which another crate can name it."""

    def __init__(self, locate: Callable[[int], str], self_type: str = "Self") -> None:
        self.locate = locate
        self.self_type = self_type

    def type(self, value: Json) -> str:
        kind, inner = tagged(value or {"tuple": []})
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic" | "primitive" | "lifetime":
                return {"Self": self.self_type, "never": "!"}.get(inner, str(inner))
            case "type":
                return self.type(inner)
            case "const":
                return str(inner["expr"])
            case "tuple":
                return "(" + "".join(f"{self.type(part)}," for part in inner) + ")"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                mutable = "mut" if inner["is_mutable"] else ""
                return f"&{inner['lifetime'] or ''} {mutable} ({self.type(inner['type'])})"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = [self.path(bound["trait"]) for bound in inner["traits"]]
                return "dyn " + " + ".join(filter(None, [*traits, inner["lifetime"]]))
            case "function_pointer":
                inputs = ", ".join(self.type(part) for _, part in inner["sig"]["inputs"])
                return f"fn({inputs}) -> {self.type(inner['sig']['output'])}"
            case "qualified_path":
                return f"<{self.type(inner['self_type'])} as {self.path(inner['trait'])}>::{inner['name']}"
        return "_"

    def path(self, path: Json) -> str:
        name = self.locate(path["id"])
        if not path["args"] or name == "_":
            return name
        kind, inner = tagged(path["args"])
        if kind == "parenthesized":
            return f"{name}({', '.join(map(self.type, inner['inputs']))}) -> {self.type(inner['output'])}"
        equalities = [f"{c['name']} = {self.type(c['binding'].get('equality'))}" for c in inner["constraints"]]
        return name + angled([*map(self.type, inner["args"]), *equalities])

    def bounds(self, bounds: Json) -> str:
        """Besides rustdoc's kinds of bounds, it accepts `source` for one that is already Rust."""
        parts = []
        for kind, inner in map(tagged, bounds):
            if kind == "trait_bound":
                parts.append(("?" if inner["modifier"] == "maybe" else "") + self.path(inner["trait"]))
            elif kind in ("outlives", "source"):
                parts.append(inner)
        return " + ".join(parts)

    def generics(self, *scopes: Json) -> tuple[str, str]:
        """Returns the parameter list and the `where` clause of nested scopes."""
        names, clauses = [], []
        for scope in scopes:
            for parameter in scope["params"]:
                kind, inner = tagged(parameter["kind"])
                if kind == "const":
                    names.append(f"const {parameter['name']}: {self.type(inner['type'])}")
                elif not inner.get("is_synthetic"):
                    names.append(parameter["name"])
                    if inner.get("bounds"):
                        clauses.append(f"{parameter['name']}: {self.bounds(inner['bounds'])}")
            for kind, inner in map(tagged, scope["where_predicates"]):
                if kind == "bound_predicate":
                    clauses.append(f"{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
                elif kind == "lifetime_predicate":
                    clauses.append(f"{inner['lifetime']}: {' + '.join(inner['outlives'])}")
        names.sort(key=lambda name: not name.startswith("'"))
        return angled(dict.fromkeys(names)), "where " * bool(clauses) + ", ".join(dict.fromkeys(clauses))
