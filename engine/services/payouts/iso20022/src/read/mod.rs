//! Single-pass parser for messages of any version.

mod payments;
mod report;
mod responses;
mod statements;
mod values;
mod xml;

pub use report::{AccountReport, Remittance, read_statements};

use crate::{Body, Fault, Message};
use holdfast_xml::decode_lenient;
use xml::{Element, Retention};

/// Maps the child element of `Document` to its message name. The oldest versions use the message name as the element
/// name.
const MESSAGES: [(&str, &str); 10] = [
    ("CstmrCdtTrfInitn", "pain.001"),
    ("CstmrPmtStsRpt", "pain.002"),
    ("FIToFIPmtStsRpt", "pacs.002"),
    ("PmtRtr", "pacs.004"),
    ("FIToFICstmrCdtTrf", "pacs.008"),
    ("RsltnOfInvstgtn", "camt.029"),
    ("BkToCstmrAcctRpt", "camt.052"),
    ("BkToCstmrStmt", "camt.053"),
    ("BkToCstmrDbtCdtNtfctn", "camt.054"),
    ("FIToFIPmtCxlReq", "camt.056"),
];

/// Returns true if the bytes start like XML, in UTF-8 or UTF-16.
pub fn is_xml(bytes: &[u8]) -> bool {
    let start = decode_lenient(&bytes[..bytes.len().min(1024)]);
    start.trim_start().starts_with('<')
}

/// Parses a message, with or without an enclosing envelope.
///
/// # Errors
/// Rejects the whole message if it is malformed, or if a count, sum or balance is wrong.
pub fn read(bytes: &[u8]) -> Result<Message, Fault> {
    let mut reading = Reading::default();
    xml::parse(bytes, |element| reading.visit(element))?;
    reading.message.ok_or_else(|| Fault {
        line: 1,
        path: String::new(),
        rule: if bytes.trim_ascii().is_empty() {
            "the file is empty".into()
        } else {
            let names = MESSAGES.map(|(_, name)| name).join(", ");
            format!("the file holds none of the messages {names}")
        },
    })
}

/// Lists all values of a message with their paths, in document order. An attribute follows its element, as `Amt/@Ccy`.
///
/// # Errors
/// Fails if the XML is malformed. Counts and sums are not checked.
pub fn fields(bytes: &[u8]) -> Result<Vec<(String, String)>, Fault> {
    let mut fields = Vec::new();
    xml::parse(bytes, |element| {
        if element.last_child().is_none() {
            let path = element.path();
            fields.push((path.clone(), element.content().to_owned()));
            for (name, value) in element.attributes() {
                fields.push((format!("{path}/@{name}"), value.to_owned()));
            }
        }
        Ok(Retention::Drop)
    })?;
    Ok(fields)
}

fn message_name(element: Element) -> Option<&'static str> {
    let tag = element.name();
    let is_it = |(root, name): &(&str, &str)| tag == *root || tag.starts_with(name);
    MESSAGES.into_iter().find(is_it).map(|(_, name)| name)
}

/// The parser for one message type.
trait Collector {
    /// Handles a closed element at most four levels below the message element. Drops repeatable elements once they are
    /// parsed.
    fn visit(&mut self, element: Element, message: Element) -> Result<Retention, Fault>;

    /// Validates the totals and returns the parsed body.
    fn finish(&mut self, message: Element) -> Result<Body, Fault>;
}

fn collector(name: &str) -> Box<dyn Collector> {
    match name {
        "pain.001" | "pacs.008" => Box::<payments::Payments>::default(),
        "pacs.004" => Box::<payments::Returns>::default(),
        "pain.002" | "pacs.002" => Box::<responses::Statuses>::default(),
        "camt.056" => Box::<responses::Recalls>::default(),
        "camt.029" => Box::<responses::Resolutions>::default(),
        _ => Box::<statements::Statements>::default(),
    }
}

#[derive(Default)]
struct Reading {
    /// The depth, name and collector of the current message element. Set once its first child is closed.
    current: Option<(usize, &'static str, Box<dyn Collector>)>,
    message: Option<Message>,
}

impl Reading {
    fn visit(&mut self, element: Element) -> Result<Retention, Fault> {
        if self.current.is_none() {
            let mut lineage = element.lineage();
            let Some((root, name)) =
                lineage.find_map(|ancestor| Some((ancestor, message_name(ancestor)?)))
            else {
                return Ok(Retention::Keep);
            };
            if self.message.is_some() {
                return Err(root.fault("the file holds a second message"));
            }
            self.current = Some((root.depth(), name, collector(name)));
        }
        let Some((depth, name, collector)) = &mut self.current else {
            return Ok(Retention::Keep);
        };
        match element.depth() - *depth {
            0 => {
                let id = element.need(&["GrpHdr/MsgId", "Assgnmt/Id"])?;
                self.message = Some(Message {
                    name: (*name).to_owned(),
                    id: id.content().to_owned(),
                    body: collector.finish(element)?,
                });
                self.current = None;
                Ok(Retention::Drop)
            }
            below @ 1..=4 => {
                let message = (0..below).fold(element, |inner, _| inner.parent());
                collector.visit(element, message)
            }
            _ => Ok(Retention::Keep),
        }
    }
}
