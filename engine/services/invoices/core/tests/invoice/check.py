"""Checks the invoices in a folder against the XML Schemas and the rules of EN 16931: check.py PUBLIC_DATA FOLDER

Prints nothing if all are valid and break no rule."""
import runpy
import sys
from pathlib import Path

data, folder = map(Path, sys.argv[1:])
files = sorted(str(file) for file in folder.glob("*.xml"))
check_schemas = runpy.run_path(str(data / "iso20022/check-xsd.py"))["main"]
for schemas, suffix in ("en16931/xsd", ".xml"), ("factur-x/xsd/en16931", ".cii.xml"):
    sys.argv[1:] = ["--xsd", str(data / schemas), *(file for file in files if file.endswith(suffix))]
    check_schemas()
runpy.run_path(str(data / "en16931/check-invoice.py"))["main"](files)
