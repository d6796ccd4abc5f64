"""Runs the official Schematron of XRechnung and Peppol BIS under Saxon: schematron.py RULES FILE...

Prints a line per file: its name, a tab, and the violated rules as `FLAG ID`, separated by commas.
"""

import shutil
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree
from xml.sax.saxutils import quoteattr

from lxml import etree
from saxonche import PySaxonApiError, PySaxonProcessor

SCH = "{http://purl.oclc.org/dsdl/schematron}"
XSL = "http://www.w3.org/1999/XSL/Transform"
SAXON = PySaxonProcessor(license=False)


def xrechnung(rules, syntax):
    """Returns XRechnung's schema with the Peppol rules that it adopts, merged by KoSIT's own stylesheet."""
    with tempfile.TemporaryDirectory() as work:
        source = shutil.copytree(rules / "xrechnung", Path(work, "src"))
        shutil.copytree(rules / "peppol/sch", Path(work, "build/bis"))
        merge = SAXON.new_xslt30_processor().compile_stylesheet(stylesheet_file=str(source / "xsl/peppol-into-xr.xsl"))
        merge.set_parameter("syntax", SAXON.make_string_value(syntax))
        file = source / f"validation/schematron/{syntax.lower()}/XRechnung-{syntax}-validation.sch"
        schema = etree.fromstring(merge.transform_to_string(source_file=str(file)).encode())
        for include in schema.findall(SCH + "include"):
            schema.replace(include, etree.parse(file.parent / include.get("href")).getroot())
        return schema


def variables(lets):
    return "".join(f'<xsl:variable name="{let.get("name")}" select={quoteattr(let.get("value"))}/>' for let in lets)


def stylesheet(schema):
    """Translates a schema to XSLT. In each pattern, only the first rule that matches a node applies to it."""
    patterns = schema.findall(SCH + "pattern")
    body = [etree.tostring(function, encoding="unicode") for function in schema.findall(f"{{{XSL}}}function")]
    lets = schema.findall(SCH + "let") + schema.findall(f"{SCH}pattern/{SCH}let")
    body.append(variables({let.get("name"): let for let in lets}.values()))
    for number, pattern in enumerate(patterns):
        descend = f'<xsl:apply-templates mode="p{number}" select="@*|*"/>'
        for priority, rule in enumerate(reversed(pattern.findall(SCH + "rule")), 1):
            body.append(f'<xsl:template mode="p{number}" priority="{priority}" match={quoteattr(rule.get("context"))}>')
            body.append(variables(rule.findall(SCH + "let")))
            for check in rule.findall(SCH + "assert"):
                violated = quoteattr(f"not({check.get('test')})")
                body.append(f"<xsl:if test={violated}>{check.get('flag')} {check.get('id')},</xsl:if>")
            body.append(descend + "</xsl:template>")
        body.append(f'<xsl:template mode="p{number}" match="@*|text()"/>')

    names = {"xsl": XSL, "xs": "http://www.w3.org/2001/XMLSchema"}
    names |= {ns.get("prefix"): ns.get("uri") for ns in schema.findall(SCH + "ns")}
    namespaces = " ".join(f"xmlns:{prefix}={quoteattr(uri)}" for prefix, uri in names.items())
    start = "".join(f'<xsl:apply-templates mode="p{number}" select="/"/>' for number in range(len(patterns)))
    return (
        f'<xsl:stylesheet version="2.0" {namespaces}><xsl:output method="text"/>'
        f'<xsl:template match="/">{start}</xsl:template>{"".join(body)}</xsl:stylesheet>'
    )


def main(rules, files):
    compiled = {}
    for file in files:
        root = ElementTree.parse(file).getroot()
        syntax = "CII" if root.tag.endswith("}CrossIndustryInvoice") else "UBL"
        claim = root.findtext("{*}CustomizationID") or root.findtext(
            ".//{*}GuidelineSpecifiedDocumentContextParameter/{*}ID"
        )
        key = ("xrechnung" in claim, syntax)
        if key not in compiled:
            peppol = rules / f"peppol/sch/PEPPOL-EN16931-{syntax}.sch"
            schema = xrechnung(rules, syntax) if "xrechnung" in claim else etree.parse(peppol).getroot()
            compiled[key] = SAXON.new_xslt30_processor().compile_stylesheet(stylesheet_text=stylesheet(schema))

        document = SAXON.parse_xml(xml_file_name=file)
        compiled[key].set_global_context_item(xdm_item=document)
        try:
            violated = compiled[key].transform_to_string(xdm_node=document) or ""
        except PySaxonApiError:
            # For example, a rule computes with a value that is not a number.
            violated = "fatal EVALUATION"
        print(file, violated, sep="\t")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
