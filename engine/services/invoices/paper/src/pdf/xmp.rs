//! The XMP properties of Factur-X.
//!
//! Krilla has no API for custom properties, and a packet may have only one list of extension schemas. This module
//! therefore patches both into the finished file, and updates the values that depend on the packet's size: its stream
//! length and the offsets of later objects.

use super::FILE_NAME;
use holdfast_xml::{Style, Writer};

const NAMESPACE: &str = "urn:factur-x:pdfa:CrossIndustryDocument:invoice:1p0#";
/// The name, value and description of each property.
const PROPERTIES: [[&str; 3]; 4] = [
    [
        "DocumentFileName",
        FILE_NAME,
        "The name of the embedded XML document",
    ],
    ["DocumentType", "INVOICE", "The type of the hybrid document"],
    ["Version", "1.0", "The version of the Factur-X XML schema"],
    [
        "ConformanceLevel",
        "EN 16931",
        "The profile of the embedded XML document",
    ],
];

/// Adds the Factur-X properties to the metadata of a PDF from krilla. Returns `None` if its structure is unexpected.
pub(super) fn declare_factur_x(pdf: &[u8]) -> Option<Vec<u8>> {
    // Only the catalog and the cross-reference table follow the packet, and neither has text from the invoice.
    let packet_start = find_last(pdf, b"<?xpacket begin")?;
    let packet_end = find_last(pdf, b"\nendstream")?;
    let dictionary = find_last(&pdf[..packet_start], b"<<")?;
    let xref = find_last(pdf, b"\nxref\n")? + 1;
    let packet = extend(str::from_utf8(pdf.get(packet_start..packet_end)?).ok()?)?;

    let mut patched = pdf[..dictionary].to_vec();
    let length = packet.len();
    patched.extend(
        format!("<</Length {length}/Type/Metadata/Subtype/XML>>\nstream\n{packet}").bytes(),
    );
    let growth = patched.len().checked_sub(packet_end)?;
    patched.extend(pdf.get(packet_end..xref)?);

    let (table, trailer) = str::from_utf8(&pdf[xref..]).ok()?.split_once("trailer")?;
    for entry in table.split_inclusive('\n') {
        match entry.split_once(" 00000 n") {
            Some((offset, end)) => {
                let offset: usize = offset.parse().ok()?;
                let offset = if offset > packet_start {
                    offset + growth
                } else {
                    offset
                };
                patched.extend(format!("{offset:010} 00000 n{end}").bytes());
            }
            None => patched.extend(entry.bytes()),
        }
    }
    let (trailer, _) = trailer.rsplit_once("startxref")?;
    patched.extend(format!("trailer{trailer}startxref\n{}\n%%EOF\n", xref + growth).bytes());
    Some(patched)
}

/// Adds the properties and their PDF/A extension schema to an XMP packet.
fn extend(packet: &str) -> Option<String> {
    let resource = [("rdf:parseType", "Resource")];
    let mut schema = Writer::new(Style::COMPACT);
    schema.element("rdf:li", &resource, |xml| {
        xml.leaf("pdfaSchema:schema", "Factur-X PDFA Extension Schema");
        xml.leaf("pdfaSchema:namespaceURI", NAMESPACE);
        xml.leaf("pdfaSchema:prefix", "fx");
        xml.group("pdfaSchema:property/rdf:Seq", |xml| {
            for [name, _, description] in PROPERTIES {
                xml.element("rdf:li", &resource, |xml| {
                    xml.leaf("pdfaProperty:name", name);
                    xml.leaf("pdfaProperty:valueType", "Text");
                    xml.leaf("pdfaProperty:category", "external");
                    xml.leaf("pdfaProperty:description", description);
                });
            }
        });
    });

    let mut values = Writer::new(Style::COMPACT);
    let attributes = [("rdf:about", ""), ("xmlns:fx", NAMESPACE)];
    values.element("rdf:Description", &attributes, |xml| {
        for [name, value, _] in PROPERTIES {
            xml.leaf(&format!("fx:{name}"), value);
        }
    });

    let packet = insert_before(
        packet,
        "</rdf:Bag></pdfaExtension:schemas>",
        schema.as_str(),
    )?;
    insert_before(&packet, "</rdf:RDF>", values.as_str())
}

fn insert_before(text: &str, marker: &str, addition: &str) -> Option<String> {
    let (before, after) = text.split_at(text.find(marker)?);
    Some([before, addition, after].concat())
}

fn find_last(bytes: &[u8], marker: &[u8]) -> Option<usize> {
    bytes
        .windows(marker.len())
        .rposition(|window| window == marker)
}
