"""Reports public Rust items that were removed or changed incompatibly.

Usage: public_api.py OLD_DOC_DIR NEW_DOC_DIR

Each directory holds the rustdoc JSON of all library crates. Items are matched by importable path, through re-exports
and type aliases, so moving or renaming an item is compatible as long as its old path still leads to it.

Not compared: lifetime parameters, values of constants and discriminants, macro rules, auto traits of opaque return
types, and items that have no importable path. Hidden items count, because renamed items keep hidden aliases.
rustdoc lists no auto traits for a hidden type, so do not hide a released one.

Exit code: 0 if compatible, 1 if not, 2 for unusable input.
"""

import argparse
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from rustdoc import UNNAMEABLE, InputError, Item, Json, Name, Printer, Workspace, parameters_of, untag

TYPES = {"struct", "enum", "union", "trait"}
UNSTABLE_TRAITS = {
    "core::clone::TrivialClone",
    "core::marker::Freeze",
    "core::marker::StructuralPartialEq",
    "core::marker::UnsafeUnpin",
}


@dataclass
class Contract:
    """What users of an item rely on."""

    signature: str
    provides: set[str] = field(default_factory=set)  # May grow.
    requires: set[str] = field(default_factory=set)  # May shrink.
    members: set[str] | None = None  # What users must list in full to match, construct or implement the item.

    def add_generics(self, printer: Printer, generics: Json) -> None:
        for predicate in printer.predicates(generics):
            (self.provides if predicate.endswith("?core::marker::Sized") else self.requires).add(predicate)
        for parameter in parameters_of(generics):
            if default := printer.default(parameter):
                self.provides.add(f"default {printer.bindings[parameter['name']]} = {default}")


Contracts = Iterator[tuple[Name, Contract]]


def assign_names(old: Workspace, new: Workspace) -> None:
    """Gives an old and a new type the same name if one importable path leads to both."""

    def preference(name: Name) -> tuple[bool, int, Name]:
        return not name[0].startswith(f"{old.paths[name].crate}::"), name[0].count("::"), name

    for name in sorted(old.paths.keys() & new.paths.keys(), key=preference):
        if old.paths[name].kind in TYPES and new.paths[name].kind in TYPES:
            old.names.setdefault(old.paths[name], new.names.setdefault(new.paths[name], name[0]))
    for (path, _), item in new.paths.items():
        if item.kind in TYPES:
            new.names.setdefault(item, path)


def describe(item: Item, printer: Printer) -> Contract:
    """Describes an item without its members."""
    body, contract, parameters = item.body, Contract(item.kind), ""
    if generics := isinstance(body, dict) and body.get("generics"):
        printer = printer.enter(generics)
        parameters = printer.parameters(generics)
        contract.add_generics(printer, generics)
    match item.kind:
        case "function":
            contract.signature = printer.function(body, parameters)
            contract.provides |= {"const"} if body["header"]["is_const"] else set()
            contract.requires |= {"unsafe"} if body["header"]["is_unsafe"] else set()
        case "constant" | "assoc_const" | "static":
            keyword = "const" if item.kind != "static" else "static mut" if body["is_mutable"] else "static"
            contract.signature = f"{keyword} {printer.type(body['type'])}".replace("&'static ", "&")
        case "type_alias" | "assoc_type":
            contract.signature = f"type{parameters}" + (f" = {printer.type(body['type'])}" if body["type"] else "")
        case "trait":
            contract.signature = f"{'unsafe ' if body['is_unsafe'] else ''}trait{parameters}"
            contract.provides |= {"dyn compatibility"} if body["is_dyn_compatible"] else set()
        case _:
            contract.signature += parameters
    if item.kind in ("trait", "assoc_type") and body["bounds"]:
        contract.signature += ": " + " + ".join(printer.bounds(body["bounds"]))
    return contract


def fields(path: str, item: Item, contract: Contract, printer: Printer) -> Contracts:
    """Describes the fields of a struct, union or variant, and completes its `contract`."""
    shape, body = ("plain", item.body) if item.kind == "union" else untag(item.body["kind"])
    if isinstance(body, dict):
        ids, has_private = body["fields"], body["has_stripped_fields"]
    else:
        ids, has_private = body or [], None in (body or [])
    public = printer.workspace.children(item, ids)
    if not has_private and not item.non_exhaustive and item.kind != "union":
        contract.members = {f"field {member.name}" for member in public}
        if not isinstance(body, dict):
            contract.provides.add("tuple constructor" if shape == "tuple" else "unit constructor")
    for member in public:
        yield (f"{path}::{member.name}", "field"), Contract(printer.type(member.body))


def trait_items(path: str, trait: Item, contract: Contract, printer: Printer) -> Contracts:
    """Describes the items of a trait, and completes its `contract`."""
    contract.members = set()
    for item in printer.workspace.children(trait, trait.body["items"]):
        if not item.body[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[item.kind]]:
            contract.members.add(f"required item {item.name}")
        member = describe(item, printer)
        # Tighter bounds break callers, and looser ones break implementations.
        member.provides = member.requires = member.provides | member.requires
        yield (f"{path}::{item.name}", "member"), member


def type_definition(path: str, item: Item, workspace: Workspace) -> Contracts:
    printer = Printer(workspace, item.crate)
    contract = describe(item, printer)
    printer = printer.enter(item.body["generics"])
    if item.kind != "trait":
        printer = printer.bind({"Self": path + printer.parameters(item.body["generics"])})
    if item.kind == "enum":
        variants = workspace.children(item, item.body["variants"])
        if not item.non_exhaustive and not item.body["has_stripped_variants"]:
            contract.members = {f"variant {variant.name}" for variant in variants}
        for variant in variants:
            member = Contract("variant")
            yield from fields(f"{path}::{variant.name}", variant, member, printer)
            yield (f"{path}::{variant.name}", "member"), member
    else:
        yield from (trait_items if item.kind == "trait" else fields)(path, item, contract, printer)
    yield (path, "definition"), contract


def implementation(item: Item, workspace: Workspace) -> Contracts:
    generics = item.body["generics"]
    printer = Printer(workspace, item.crate).enter(generics)
    path = printer.type(item.body["for"])
    printer = printer.bind({"Self": path})
    trait = item.body["trait"] and printer.path(item.body["trait"])
    if item.body["is_negative"] or trait in UNSTABLE_TRAITS or not printer.mentioned <= workspace.names.keys():
        return
    if trait:
        path, contract = f"<{path} as {trait}>", Contract("impl")
        contract.add_generics(printer, generics)
        yield (path, "impl"), contract
    for member in workspace.children(item, item.body["items"]):
        if member.kind == "assoc_type" or not trait:
            contract = describe(member, printer)
            contract.add_generics(printer, generics)
            yield (f"{path}::{member.name}", "member"), contract


def contracts(workspace: Workspace) -> Contracts:
    """Describes every importable path, and the members of each type once, under its assigned name."""
    for name, item in workspace.paths.items():
        if item.body is None:
            yield name, Contract(f"{item.kind} {item.path}")
        elif item.kind in TYPES:
            yield name, Contract(f"type {workspace.names.get(item, item.name)}")
        else:
            yield name, describe(item, Printer(workspace, item.crate))
    for item in workspace.items.values():
        if item.kind == "impl":
            yield from implementation(item, workspace)
        elif item in workspace.names:
            yield from type_definition(workspace.names[item], item, workspace)


def is_same_signature(old: str, new: str) -> bool:
    """Compares signatures. A type of ours that had no importable path may gain one."""
    any_type = rf"(?:{UNNAMEABLE}|(?!(?:core|alloc|std)::)\w+(?:::\w+)+)"
    return old == new or re.fullmatch(any_type.join(map(re.escape, old.split(UNNAMEABLE))), new) is not None


def differences(old: Contract, new: Contract) -> Iterator[str]:
    if not is_same_signature(old.signature, new.signature):
        yield f"changed\n    old: {old.signature}\n    new: {new.signature}"
        return
    yield from (f"lost {feature}" for feature in sorted(old.provides - new.provides))
    yield from (f"now requires {bound}" for bound in sorted(new.requires - old.requires))
    if old.members is not None:
        if new.members is None:
            yield "no longer exhaustive (non_exhaustive, or has private members)"
        else:
            yield from (f"new {member}" for member in sorted(new.members - old.members))


def is_covered_by_generic(path: str, new: dict[Name, Contract]) -> bool:
    """Returns whether `<X as Trait<A>>` follows from a generic `<X as Trait<T0>>`, because `A` satisfies its bounds."""
    parts = re.fullmatch(r"(<.+ as [\w:]+)<(.+)>>", path)
    generic = parts and new.get((f"{parts[1]}<T0>>", "impl"))
    if not parts or not generic:
        return False
    return all((f"<{parts[2]} as {bound.removeprefix('T0: ')}>", "impl") in new for bound in generic.requires)


def compare(old: Workspace, new: Workspace) -> tuple[int, list[str]]:
    """Returns the number of compared items, and the incompatible changes."""
    assign_names(old, new)
    before, after = dict(contracts(old)), dict(contracts(new))
    removed = {path for path, namespace in before.keys() - after.keys() if namespace not in ("value", "macro")}
    findings = []
    for (path, namespace), contract in sorted(before.items()):
        if successor := after.get((path, namespace)):
            findings += [f"{path}: {difference}" for difference in differences(contract, successor)]
        elif path.rpartition("::")[0] not in removed and not is_covered_by_generic(path, after):
            findings.append(f"{path}: removed")
    return len(before), findings


def main() -> int:
    parser = argparse.ArgumentParser(description="Reports incompatible changes of public Rust items.")
    parser.add_argument("old", type=Path, metavar="OLD_DOC_DIR")
    parser.add_argument("new", type=Path, metavar="NEW_DOC_DIR")
    arguments = parser.parse_args()
    try:
        old = Workspace(arguments.old)
        count, findings = compare(old, Workspace(arguments.new))
    except InputError as error:
        print(f"public API: {error}", file=sys.stderr)
        return 2
    for finding in findings:
        print(finding)
    print(f"public API: {count} items of {len(old.roots)} crates compared, {len(findings)} incompatible changes")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
