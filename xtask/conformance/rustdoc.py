"""Reads the rustdoc JSON of a workspace: resolves importable paths across crates, and prints types canonically."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

Json = Any
Name = tuple[str, str]  # A name or path, and its namespace.

UNNAMEABLE = "<unnameable>"
FORMAT_VERSION = 61
NAMESPACES = {
    **dict.fromkeys(("function", "constant", "static"), "value"),
    **dict.fromkeys(("macro", "proc_macro", "proc_attribute", "proc_derive"), "macro"),
}


class InputError(Exception):
    """A directory does not hold usable rustdoc JSON."""


def untag(value: Json) -> tuple[str, Json]:
    """Splits a serialized Rust enum into its variant and content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def namespace(kind: str) -> str:
    return NAMESPACES.get(kind, "type")


@dataclass(eq=False)
class Item:
    """A definition. `body` is None if it is undocumented or outside the workspace."""

    crate: str
    name: str
    kind: str
    path: str
    body: Json = None
    public: bool = True
    non_exhaustive: bool = False


class Workspace:
    def __init__(self, directory: Path) -> None:
        self.roots: dict[str, Item] = {}
        self.items: dict[tuple[str, int], Item] = {}
        self.definitions: dict[Name, Item] = {}
        self.references: dict[tuple[str, int], tuple[str, str]] = {}
        self.names: dict[Item, str] = {}  # The one path by which signatures refer to each importable type.
        self.crates = {file.stem for file in directory.glob("*.json")}
        for file in sorted(directory.glob("*.json")):
            try:
                self.load(json.loads(file.read_bytes()))
            except (OSError, ValueError, KeyError, TypeError) as error:
                raise InputError(f"{file}: {type(error).__name__}: {error}") from error
        if not self.roots:
            raise InputError(f"{directory}: no rustdoc JSON files")
        self.paths = dict(pair for name, root in self.roots.items() for pair in self.walk(name, root, ()))

    def load(self, document: Json) -> None:
        if document["format_version"] != FORMAT_VERSION:
            raise ValueError(f"format version {document['format_version']}, expected {FORMAT_VERSION}")
        crate = document["index"][str(document["root"])]["name"]
        for id, summary in document["paths"].items():
            self.references[crate, int(id)] = "::".join(summary["path"]), summary["kind"]
        for raw in document["index"].values():
            kind, body = untag(raw["inner"])
            if raw["crate_id"] != 0:
                continue
            if kind == "impl" and body["blanket_impl"]:
                trait, _ = self.references.get((crate, body["trait"]["id"]), ("", ""))
                if trait.split("::")[0] not in self.crates:
                    continue
                # rustdoc lists it only for the types that satisfy its bounds.
                body["generics"] = {"params": [], "where_predicates": []}
            path, _ = self.references.get((crate, raw["id"]), ("", ""))
            public, non_exhaustive = raw["visibility"] == "public", "non_exhaustive" in raw["attrs"]
            self.items[crate, raw["id"]] = item = Item(crate, raw["name"], kind, path, body, public, non_exhaustive)
            if path:
                self.definitions[path, namespace(kind)] = item
        self.roots[crate] = self.items[crate, document["root"]]

    def definition(self, path: str, kind: str) -> Item:
        segments = path.split("::")
        return self.definitions.setdefault((path, namespace(kind)), Item(segments[0], segments[-1], kind, path))

    def resolve(self, crate: str, id: int, source: str) -> Item:
        """Finds the definition behind an id of `crate`, which its source code spells `source`."""
        unknown = f"{crate}::{source}", "item"
        return self.items.get((crate, id)) or self.definition(*self.references.get((crate, id), unknown))

    def children(self, parent: Item, ids: list[int]) -> list[Item]:
        return [child for id in ids if (child := self.items.get((parent.crate, id)))]

    def exports(self, module: Item, visiting: tuple[Item, ...] = ()) -> dict[Name, Item]:
        """Returns what `use module::*` imports. Explicit names shadow those from globs."""
        if module in visiting:
            return {}
        if module.body is None:
            return {(f"{{{module.path}::*}}", "type"): module}
        if module.kind == "enum":
            return {(variant.name, "type"): variant for variant in self.children(module, module.body["variants"])}
        named: dict[Name, Item] = {}
        globbed: dict[Name, Item] = {}
        for item in self.children(module, module.body["items"]):
            if not item.public:
                continue
            if item.kind == "use":
                target = self.resolve(item.crate, item.body["id"], item.body["source"])
                if item.body["is_glob"]:
                    globbed |= self.exports(target, (*visiting, module))
                else:
                    named[item.body["name"], namespace(target.kind)] = target
            elif item.kind == "extern_crate":
                named[item.name, "type"] = self.definition(item.body["rename"] or item.name, "module")
            else:
                named[item.name, namespace(item.kind)] = item
        return {name: item for name, item in (globbed | named).items() if name[0] != "_"}

    def walk(self, path: str, item: Item, parents: tuple[Item, ...]) -> Iterator[tuple[Name, Item]]:
        yield (path, namespace(item.kind)), self.unalias(item)
        if item.kind == "module" and item.body and item not in parents:
            for (name, _), child in self.exports(item).items():
                yield from self.walk(f"{path}::{name}", child, (*parents, item))

    def unalias(self, item: Item) -> Item:
        """Follows aliases that only rename, such as `type Old<T> = New<T>`."""
        if item.kind != "type_alias" or not item.body or not (path := item.body["type"].get("resolved_path")):
            return item
        parameters = [parameter["name"] for parameter in parameters_of(item.body["generics"])]
        if Printer(self, item.crate).arguments(path["args"]) != parameters:
            return item
        return self.unalias(self.resolve(item.crate, path["id"], path["path"]))


def parameters_of(generics: Json) -> list[Json]:
    """Returns the type and const parameters, without those that stand for `impl Trait`."""
    kinds = ((parameter, *untag(parameter["kind"])) for parameter in generics["params"])
    return [parameter for parameter, kind, body in kinds if kind != "lifetime" and not body.get("is_synthetic")]


def angled(arguments: list[str]) -> str:
    return f"<{', '.join(arguments)}>" if arguments else ""


@dataclass(frozen=True)
class Printer:
    """Expands aliases and `Self`, numbers generic parameters, and drops lifetimes except in `&'static` and bounds."""

    workspace: Workspace
    crate: str
    bindings: dict[str, str] = field(default_factory=dict)
    mentioned: set[Item] = field(default_factory=set)

    def bind(self, bindings: dict[str, str]) -> Printer:
        return replace(self, bindings=self.bindings | bindings)

    def enter(self, generics: Json) -> Printer:
        first = len(self.bindings.keys() - {"Self"})
        return self.bind({parameter["name"]: f"T{n}" for n, parameter in enumerate(parameters_of(generics), first)})

    def type(self, value: Json) -> str:
        kind, body = untag(value or {"tuple": []})
        match kind:
            case "resolved_path":
                return self.path(body)
            case "generic" | "primitive":
                return self.bindings.get(body, str(body))
            case "tuple":
                return f"({', '.join(map(self.type, body))})"
            case "slice":
                return f"[{self.type(body)}]"
            case "array":
                return f"[{self.type(body['type'])}; {self.bindings.get(body['len'], body['len'])}]"
            case "borrowed_ref":
                lifetime = "'static " if body["lifetime"] == "'static" else ""
                return f"&{lifetime}{'mut ' if body['is_mutable'] else ''}{self.type(body['type'])}"
            case "raw_pointer":
                return f"*{'mut' if body['is_mutable'] else 'const'} {self.type(body['type'])}"
            case "impl_trait":
                return "impl " + " + ".join(self.bounds(body))
            case "dyn_trait":
                return "dyn " + " + ".join(sorted(self.path(bound["trait"]) for bound in body["traits"]))
            case "function_pointer":
                return ("unsafe " if body["header"]["is_unsafe"] else "") + self.function(body)
            case "qualified_path":
                trait = f" as {self.path(body['trait'])}" if body["trait"] else ""
                return f"<{self.type(body['self_type'])}{trait}>::{body['name']}{angled(self.arguments(body['args']))}"
        raise InputError(f"{self.crate}: unknown kind of type: {kind}")

    def term(self, value: Json) -> str:
        kind, body = untag(value)
        return self.type(body) if kind == "type" else self.bindings.get(body["expr"], str(body["expr"]))

    def default(self, parameter: Json) -> str | None:
        kind, body = untag(parameter["kind"])
        return self.type(body["default"]) if kind == "type" and body["default"] else body["default"]

    def path(self, path: Json) -> str:
        item = self.workspace.resolve(self.crate, path["id"], path["path"])
        arguments = self.arguments(path["args"])
        if item.kind == "type_alias" and item.body:
            alias = replace(self, crate=item.crate, bindings={})
            for parameter in parameters_of(item.body["generics"]):
                argument = arguments.pop(0) if arguments else alias.default(parameter)
                alias = alias.bind({parameter["name"]: argument or "_"})
            return alias.type(item.body["type"])
        if item.crate not in self.workspace.roots:
            return item.path + angled(arguments)
        self.mentioned.add(item)
        # Users cannot spell the name of a type that has no importable path, so it may be renamed.
        return self.workspace.names.get(item, UNNAMEABLE) + angled(arguments)

    def arguments(self, arguments: Json) -> list[str]:
        if not arguments:
            return []
        kind, body = untag(arguments)
        if kind == "parenthesized":
            return [f"{self.type({'tuple': body['inputs']})} -> {self.type(body['output'])}"]
        constraints = []
        for constraint in body["constraints"]:
            kind, binding = untag(constraint["binding"])
            text = f" = {self.term(binding)}" if kind == "equality" else f": {' + '.join(self.bounds(binding))}"
            constraints.append(constraint["name"] + text)
        return [self.term(argument) for argument in body["args"] if "lifetime" not in argument] + sorted(constraints)

    def bounds(self, bounds: list[Json]) -> list[str]:
        texts = ["'static"] if {"outlives": "'static"} in bounds else []
        for kind, body in map(untag, bounds):
            if kind == "trait_bound":
                texts.append(("?" if body["modifier"] == "maybe" else "") + self.path(body["trait"]))
        return sorted(texts)

    def predicates(self, generics: Json) -> set[str]:
        """Returns inline bounds and where clauses in the same form."""
        pairs = [({"generic": p["name"]}, untag(p["kind"])[1].get("bounds", [])) for p in parameters_of(generics)]
        clauses = map(untag, generics["where_predicates"])
        pairs += [(body["type"], body["bounds"]) for kind, body in clauses if kind == "bound_predicate"]
        return {f"{self.type(subject)}: {bound}" for subject, bounds in pairs for bound in self.bounds(bounds)}

    def parameters(self, generics: Json) -> str:
        texts = []
        for parameter in parameters_of(generics):
            kind, body = untag(parameter["kind"])
            texts.append(self.bindings[parameter["name"]] + (f": {self.type(body['type'])}" if kind == "const" else ""))
        return angled(texts)

    def function(self, body: Json, parameters: str = "") -> str:
        abi, _ = untag(body["header"]["abi"])
        prefix = ("async " if body["header"]["is_async"] else "") + (f'extern "{abi}" ' if abi != "Rust" else "")
        inputs = [("self: " if name == "self" else "") + self.type(value) for name, value in body["sig"]["inputs"]]
        return f"{prefix}fn{parameters}({', '.join(inputs)}) -> {self.type(body['sig']['output'])}"
