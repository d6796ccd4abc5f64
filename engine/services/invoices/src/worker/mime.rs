//! Encodes an email with a text part, an HTML part and one attachment (RFC 5322, 2045, 2047). The output is ASCII with
//! short lines.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_host::UnixTime;
use holdfast_paper::Letter;
use mail_builder::{
    MessageBuilder,
    headers::{content_type::ContentType, raw::Raw},
    mime::MimePart,
};

/// The input bytes per Base64 line.
const LINE_BYTES: usize = 57;

/// An email to encode.
pub struct Message<'a> {
    /// The message id. It is the same for every attempt, so that mail clients can discard duplicates.
    pub id: &'a str,
    /// The time of sending.
    pub time: UnixTime,
    /// The sender's name.
    pub sender_name: &'a str,
    /// The sender's address.
    pub sender_address: &'a str,
    /// The recipients' addresses.
    pub to: &'a [String],
    /// The subject and the body.
    pub letter: &'a Letter,
    /// The invoice.
    pub attachment: Attachment<'a>,
}

/// A file in an email.
pub struct Attachment<'a> {
    /// The file name.
    pub name: &'a str,
    /// The media type.
    pub media_type: &'a str,
    /// The content.
    pub bytes: &'a [u8],
}

/// Returns a part in Base64, even for text, so that it contains neither a boundary nor a line that begins with a dot.
fn part<'a>(content_type: ContentType<'a>, bytes: &[u8]) -> MimePart<'a> {
    let lines = Vec::from_iter(bytes.chunks(LINE_BYTES).map(|line| BASE64.encode(line)));
    MimePart::new(content_type, lines.join("\r\n").into_bytes()).transfer_encoding("base64")
}

fn text_part(media_type: &'static str, text: &str) -> MimePart<'static> {
    let content_type = ContentType::new(media_type).attribute("charset", "utf-8");
    part(content_type, text.as_bytes())
}

/// Joins parts. Base64 has no `_`, so no part contains the boundary.
fn multipart<'a>(subtype: &str, parts: Vec<MimePart<'a>>) -> MimePart<'a> {
    let content_type = ContentType::new(format!("multipart/{subtype}"));
    MimePart::new(
        content_type.attribute("boundary", format!("=_{subtype}")),
        parts,
    )
}

impl Message<'_> {
    /// Encodes the message. No line begins with a dot, so SMTP dot-stuffing is unnecessary.
    pub fn write(&self) -> String {
        let text = text_part("text/plain", &self.letter.text.replace('\n', "\r\n"));
        let html = text_part("text/html", &self.letter.html);
        let Attachment {
            name,
            media_type,
            bytes,
        } = self.attachment;
        let file =
            part(ContentType::new(media_type).attribute("name", name), bytes).attachment(name);
        let body = multipart(
            "mixed",
            vec![multipart("alternative", vec![text, html]), file],
        );

        // The builder reads the system's clock unless it is given the date, the message id and every boundary.
        let sender_name = self.sender_name.replace(char::is_control, " ");
        let domain = self.sender_address.rsplit('@').next().unwrap_or_default();
        let builder = MessageBuilder::new()
            .date(self.time.as_nanos() / 1_000_000_000)
            .from((sender_name.as_str(), self.sender_address))
            .to(Vec::from_iter(self.to.iter().map(String::as_str)))
            .subject(self.letter.subject.replace(char::is_control, " "))
            .message_id(format!("{}@{domain}", self.id))
            .header("Auto-Submitted", Raw::new("auto-generated"))
            .body(body);
        builder
            .write_to_string()
            .expect("every part and header is text")
    }
}
