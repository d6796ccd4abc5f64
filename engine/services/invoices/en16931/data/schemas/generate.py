"""Derives the tables in this folder from the official XML Schemas.

Usage: generate.py DATA, where DATA has the folders en16931/xsd and factur-x/xsd. src/schema.rs describes the format.
"""

import sys
import textwrap
from pathlib import Path
from xml.etree import ElementTree

XSD = "{http://www.w3.org/2001/XMLSchema}"
PREFIXES = {
    "CommonAggregateComponents-2": "cac",
    "CommonBasicComponents-2": "cbc",
    "CommonExtensionComponents-2": "ext",
    "CrossIndustryInvoice:100": "rsm",
    "ReusableAggregateBusinessInformationEntity:100": "ram",
    "QualifiedDataType:100": "qdt",
    "UnqualifiedDataType:100": "udt",
}
VALUES = {"decimal", "date", "time", "dateTime", "boolean", "base64Binary"}
COUNTS = {("1", "1"): "", ("0", "1"): "?", ("0", "unbounded"): "*", ("1", "unbounded"): "+"}

Name = tuple[str, str]


class Table:
    """The types that can occur below some root elements."""

    def __init__(self, files: list[Path]) -> None:
        self.globals: dict[tuple[bool, Name], ElementTree.Element] = {}
        self.scopes: dict[ElementTree.Element, dict[str, str]] = {}
        self.names: dict[ElementTree.Element, str] = {}
        self.lines: dict[str, str] = {}
        for file in files:
            scope = dict(pair for _, pair in ElementTree.iterparse(file, ["start-ns"]))
            root = ElementTree.parse(file).getroot()
            scope["target"] = root.get("targetNamespace", "")
            self.scopes.update((node, scope) for node in root.iter())
            for node in root:
                self.globals[node.tag == XSD + "element", (scope["target"], node.get("name", ""))] = node

    def resolve(self, node: ElementTree.Element, attribute: str) -> Name:
        prefix, _, name = node.attrib[attribute].rpartition(":")
        return self.scopes[node][prefix], name

    def value(self, node: ElementTree.Element) -> tuple[str, str, dict[str, str]]:
        """Returns the name of the type that a simple type derives from, its kind of value, and its attributes."""
        derivation = next(part for part in node.iter() if "base" in part.attrib)
        base = self.resolve(derivation, "base")
        if (False, base) in self.globals:
            label, kind, attributes = self.value(self.globals[False, base])
        else:
            label, kind, attributes = node.get("name", ""), base[1] if base[1] in VALUES else "text", {}
        for attribute in derivation.iter(XSD + "attribute"):
            attributes[attribute.attrib["name"]] = "" if attribute.get("use") == "required" else "?"
        return label.removesuffix("Type"), kind, attributes

    def type_of(self, element: ElementTree.Element) -> str:
        """Adds the type of an element, and returns its name in the table."""
        if "type" in element.attrib:
            name = self.resolve(element, "type")
            node = self.globals.get((False, name))
            if node is None:
                return self.simple(name[1], name[1] if name[1] in VALUES else "text")
        else:
            name, node = ("", element.attrib["name"]), element.findall(XSD + "complexType")[0]
        if node in self.names:
            return self.names[node]

        label = name[1].removesuffix("Type")
        groups = [part for part in node if part.tag in (XSD + "sequence", XSD + "choice")]
        if not groups and node.find(".//*[@base]") is not None:
            base_label, kind, attributes = self.value(node)
            line = " ".join([kind, *(f"@{key}{count}" for key, count in attributes.items())])
            return self.simple((base_label or label) if attributes else kind, line)

        label = self.names[node] = self.reserve(label)
        parts = [part for group in groups for part in group if part.tag != XSD + "annotation"]
        if any(part.tag == XSD + "any" for part in parts):
            self.lines[label] = "any"
        else:
            kind = groups[0].tag.removeprefix(XSD) if groups else "sequence"
            self.lines[label] = " ".join([kind, *map(self.child, parts)])
        return label

    def reserve(self, label: str) -> str:
        while label in self.lines:
            label += "_"
        self.lines[label] = ""
        return label

    def simple(self, label: str, line: str) -> str:
        known = [name for name, other in self.lines.items() if other == line]
        label = known[0] if known else self.reserve(label)
        self.lines[label] = line
        return label

    def child(self, node: ElementTree.Element) -> str:
        bounds = node.get("minOccurs", "1"), node.get("maxOccurs", "1")
        count = COUNTS.get(bounds, f"{{{bounds[0]},{bounds[1]}}}")
        if "ref" in node.attrib:
            node = self.globals[True, self.resolve(node, "ref")]
        prefix = next(short for end, short in PREFIXES.items() if self.scopes[node]["target"].endswith(":" + end))
        name, label = node.attrib["name"], self.type_of(node)
        return f"{prefix}:{name}{count}" + ("" if label == name else f"={label}")

    def write(self, name: str, title: str, roots: list[str]) -> None:
        for (is_element, (_, root)), node in self.globals.items():
            if is_element and root in roots:
                self.type_of(node)
        lines = [textwrap.fill(f"{label} {line}", 120, subsequent_indent="  ") for label, line in self.lines.items()]
        text = "\n".join([f"# The structure of {title}. Written by generate.py.", *lines, ""])
        (Path(__file__).parent / f"{name}.txt").write_text(text, encoding="utf-8")


def main(data: Path) -> None:
    def table(folder: str) -> Table:
        return Table(sorted((data / folder).rglob("*.xsd")))

    table("en16931/xsd/ubl").write("ubl", "UBL 2.1", ["Invoice", "CreditNote"])
    table("en16931/xsd/cii").write("cii", "CII D16B", ["CrossIndustryInvoice"])
    for profile in ["minimum", "basicwl", "basic", "en16931", "extended"]:
        title = f"Factur-X 1.09 {profile.upper()}"
        table(f"factur-x/xsd/{profile}").write(f"factur-x-{profile}", title, ["CrossIndustryInvoice"])


if __name__ == "__main__":
    main(Path(sys.argv[1]))
