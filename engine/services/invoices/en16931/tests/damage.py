"""Damages the official examples at random and records the verdict of the official rules on each result.

Usage: damage.py DATA FOLDER SEED COUNT. Writes FOLDER/N.xml and prints one line for each document, with tabs between:
the file, "valid" or "invalid" by the XML Schema, and the broken rules or "stopped" if Saxon could not run them.
"""
import copy
import importlib.util
import random
import re
import sys
from decimal import Decimal
from pathlib import Path

from lxml import etree
from saxonche import PySaxonApiError, PySaxonProcessor

SCH = "{http://purl.oclc.org/dsdl/schematron}"
CATEGORIES = ["S", "Z", "E", "AE", "K", "G", "O", "L", "M", "B"]
WORDS = CATEGORIES + "VAT vat GST true false 0 1 30 58 50 130 916 102 VA FC SEPA IT SS AN EL EUR 2.1 381 0088".split()
WORDS += ["", " ", "word", "12,50", "#AAI#note", "#QQQ#note", "vatex-eu-o", "12345678901", "2015-02-30", "20151301"]
STEPS = ["0.001", "0.005", "0.01", "0.4", "0.5", "0.99", "1", "1.01", "100"]
# Parts that the examples have seldom or never: the parent's name, then paths below it with their values.
RARE = """
Invoice cac:PaymentMeans/cac:CardAccount/cbc:PrimaryAccountNumberID=12345678901 cbc:TaxPointDate=2015-01-09
Invoice cac:InvoicePeriod/cbc:DescriptionCode=35 cbc:Note=#QQQ#note cbc:Note=#AAI#note cbc:TaxCurrencyCode=SEK
InvoicePeriod cbc:DescriptionCode=35 cbc:StartDate=2099-01-01 cbc:EndDate=2001-01-01+02:00
AdditionalDocumentReference cbc:DocumentTypeCode=130 cbc:DocumentTypeCode=50 cbc:ID/@schemeID=AAA cbc:ID/@name=a
LegalMonetaryTotal cbc:PayableRoundingAmount=0.004 cbc:PayableRoundingAmount=0.50
AllowanceCharge cbc:BaseAmount=1.001
PartyIdentification cbc:ID/@schemeID=SEPA
DeliveryLocation cbc:ID/@schemeID=GLN
ApplicableTradeTax ram:DueDateTypeCode=5 ram:DueDateTypeCode=29 ram:TaxPointDate/udt:DateString=20150109
CategoryTradeTax ram:ExemptionReasonCode=VATEX-EU-O
SpecifiedTradeSettlementPaymentMeans ram:ApplicableTradeSettlementFinancialCard/ram:ID=12345678901 ram:Information=a
SpecifiedTradeSettlementHeaderMonetarySummation ram:RoundingAmount=0.004 ram:RoundingAmount=0.50
SpecifiedTradeAllowanceCharge ram:BasisAmount=1.001
AdditionalReferencedDocument ram:TypeCode=50 ram:TypeCode=130 ram:FormattedIssueDateTime/qdt:DateTimeString=20150109
DefinedTradeContact ram:DepartmentName=a
PayeeTradeParty ram:ID=a ram:GlobalID=a
"""
NUMBER = re.compile(r"-?\d+(\.\d+)?")


def local(element):
    return etree.QName(element).localname


class Syntax:
    """The examples, the official rules and the schemas of one syntax."""

    def __init__(self, data, name, saxon, stylesheet):
        parser = etree.XMLParser(remove_comments=True, remove_pis=True)
        files = sorted((data / "examples" / name).iterdir())
        self.examples = [etree.parse(file, parser).getroot() for file in files if file.stat().st_size < 50_000]
        # Examples with many kinds of elements come up more often.
        self.weights = [len({element.tag for element in example.iter()}) ** 3 for example in self.examples]
        rules = data / "rules" / f"{name}.sch"
        self.rules = saxon.new_xslt30_processor().compile_stylesheet(stylesheet_text=stylesheet(rules))
        schematron = etree.parse(rules)
        self.prefixes = {ns.get("prefix"): ns.get("uri") for ns in schematron.iter(SCH + "ns")}
        self.paths = [paths for test in schematron.iter(SCH + "assert") if (paths := self.paths_of(test))]
        self.schemas = {}
        for file in sorted((data / "xsd" / name).rglob("*.xsd")):
            if root := re.match(r"(?:UBL-)?(Invoice|CreditNote|CrossIndustryInvoice)(-2\.1|_100pD16B)\.xsd", file.name):
                self.schemas[root[1]] = etree.XMLSchema(file=str(file))

    @staticmethod
    def paths_of(assertion):
        """Returns the paths that an assertion reads, each with the path of the element that it starts from."""
        step = r"(?:[a-z]{2,3}:[A-Z]\w+|@\w+)"
        context = re.sub(r"\[.*?\]", "", assertion.getparent().get("context").split("|")[0])
        if suffix := re.search(r"ends-with\(name\(\), '(\w+)'", assertion.getparent().get("context")):
            context = "any:" + suffix[1]
        test = assertion.get("test").replace("|cac:CreditNoteLine)", "")
        return [(re.findall(step, context), path.split("/")) for path in re.findall(f"{step}(?:/{step})*", test)]

    def tag(self, step):
        prefix, name = step.split(":")
        return f"{{{self.prefixes[prefix]}}}{name}"


class Damage:
    """One example and the ways to change it."""

    def __init__(self, syntax, rng):
        self.syntax, self.rng = syntax, rng
        self.root = self.focus = copy.deepcopy(rng.choices(syntax.examples, syntax.weights)[0])
        if rng.random() < 0.5:
            self.focus = self.pick(lambda element: len(element) > 1)

    def pick(self, test=lambda element: True, root=None):
        """Returns a random element, below the focus if possible. Each name is equally likely."""
        by_name = {}
        for element in (self.focus if root is None else root).iterdescendants():
            if test(element):
                by_name.setdefault((element.getparent().tag, element.tag), []).append(element)
        if not by_name and root is None:
            return self.pick(test, self.root)
        return self.rng.choice(self.rng.choice(list(by_name.values()))) if by_name else etree.Element("nothing")

    def remove(self):
        element = self.pick()
        element.getparent().remove(element)

    def double(self):
        element = self.pick()
        element.addnext(copy.deepcopy(element))

    def empty(self):
        self.pick().clear()

    def reword(self):
        self.pick(lambda element: not len(element)).text = self.rng.choice(WORDS)

    def pad(self):
        element = self.pick(lambda element: not len(element) and len(element.text or "") < 12)
        element.text = self.rng.choice([" {}", "{} ", "\n{}\n"]).format(element.text or "")

    def swap(self):
        element = self.pick(lambda element: not len(element))
        element.text = self.pick(lambda other: other.tag == element.tag).text

    def renumber(self):
        element = self.pick(lambda e: local(e).endswith(("Amount", "Percent")) and NUMBER.fullmatch(e.text or ""))
        value, step = Decimal(element.text or 0), Decimal(self.rng.choice(STEPS))
        zero = Decimal(self.rng.choice(["0", "-0", "-0.0", "-0.00"]))
        element.text = f"{self.rng.choice([value + step, value + step, value - step, -value, step, zero]):f}"

    def attribute(self):
        element = self.pick(lambda element: element.attrib)
        for name in element.keys():
            if self.rng.random() < 0.5:
                del element.attrib[name]
            else:
                element.set(name, self.rng.choice(WORDS))

    def recategorize(self):
        codes = [e for e in self.root.iter("{*}ID", "{*}CategoryCode") if e.text in CATEGORIES]
        new, share = self.rng.choice(CATEGORIES), self.rng.choice([0.3, 1])
        for code in codes:
            if self.rng.random() < share:
                code.text = new
        if self.rng.random() < 0.3:
            self.anonymize()

    def anonymize(self):
        for element in list(self.root.iter("{*}PartyTaxScheme", "{*}SpecifiedTaxRegistration")):
            if self.rng.random() < 0.8:
                element.getparent().remove(element)

    def graft(self):
        """Copies an element from another example."""
        element = self.pick(root=self.rng.choice(self.syntax.examples))
        self.pick(lambda parent: parent.tag == element.getparent().tag).append(copy.deepcopy(element))

    def provoke(self):
        """Adds paths that official assertions read, which are mostly forbidden ones."""
        for paths in self.rng.sample(self.syntax.paths, self.rng.choice([1, 1, 10])):
            context, path = self.rng.choice(paths)
            if context and context[-1].startswith("any:"):
                parent = self.pick(lambda element: local(element).endswith(context[-1][4:]))
            elif context and self.syntax.tag(context[-1]) != self.root.tag and context != ["ubl:Invoice"]:
                parent = self.pick(lambda element: element.tag == self.syntax.tag(context[-1]))
            else:
                parent = self.root
            for _ in range(self.rng.choice([1, 1, 2])):
                self.extend(parent, path)

    def enrich(self):
        """Sets some rare parts."""
        for name, *settings in map(str.split, RARE.strip().splitlines()):
            for parent in self.rng.sample(parents := list(self.root.iter("{*}" + name)), min(2, len(parents))):
                path, value = self.rng.choice(settings).split("=")
                if self.rng.random() < 0.4 and path[:3] in self.syntax.prefixes:
                    self.put(parent, path.split("/"), value)

    def put(self, element, path, value):
        for step in path:
            if step.startswith("@"):
                return element.set(step[1:], value)
            child = element.find(self.syntax.tag(step))
            element = etree.SubElement(element, self.syntax.tag(step)) if child is None else child
        element.text = value

    def extend(self, element, path):
        for number, step in enumerate(path, 1):
            if step.startswith("@"):
                return element.set(step[1:], self.rng.choice(WORDS))
            child = element.find(self.syntax.tag(step)) if number < len(path) else None
            if child is None:
                child = etree.SubElement(element, self.syntax.tag(step))
                child.text = "2015-01-09" if step.endswith("Date") else "1"
            element = child

    def apply(self):
        ways = [self.remove, self.renumber, self.provoke] * 3 + [self.recategorize, self.reword, self.attribute] * 2
        ways += [self.double, self.empty, self.pad, self.swap, self.anonymize, self.graft, self.enrich]
        for way in self.rng.choices(ways, k=self.rng.choice([1, 1, 2, 3, 5])):
            way()
        return etree.tostring(self.root, encoding="unicode")


def main(data, folder, seed, count):
    spec = importlib.util.spec_from_file_location("checker", data / "check-invoice.py")
    checker = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(checker)
    saxon, rng = PySaxonProcessor(license=False), random.Random(seed)
    syntaxes = [Syntax(data, name, saxon, checker.stylesheet) for name in ("ubl", "cii")]
    for number in range(count):
        syntax = syntaxes[number % 2]
        damage = Damage(syntax, rng)
        text = damage.apply()
        file = folder / f"{number}.xml"
        file.write_text(text, encoding="utf-8")
        try:
            output = syntax.rules.transform_to_string(xdm_node=saxon.parse_xml(xml_text=text)) or ""
            broken = ",".join(sorted({line.strip() for line in output.splitlines() if line.strip()}))
        except PySaxonApiError:
            broken = "stopped"
        is_valid = syntax.schemas[local(damage.root)].validate(damage.root)
        print(file, "valid" if is_valid else "invalid", broken, sep="\t")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4]))
