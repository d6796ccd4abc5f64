//! Encodes an email with a text part, an HTML part and one attachment (RFC 5322, 2045, 2047). The output is ASCII with
//! short lines.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_host::UnixTime;
use holdfast_paper::Letter;

/// The input bytes per Base64 line, and the maximum per encoded word in a header.
const LINE_BYTES: usize = 57;
const WORD_BYTES: usize = 39;

/// An email to encode.
pub(super) struct Message<'a> {
    /// The message id. It is the same for every attempt, so that mail clients can discard duplicates.
    pub id: &'a str,
    pub time: UnixTime,
    /// The sender's name and address.
    pub from: (&'a str, &'a str),
    pub to: &'a [String],
    pub letter: &'a Letter,
    /// The name, the media type and the bytes of the attachment.
    pub file: (&'a str, &'a str, &'a [u8]),
}

/// Encodes a text for a header, unless it is plain and short.
fn header_text(text: &str) -> String {
    let text = text.replace(char::is_control, " ");
    if text.len() < 60
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b" -/".contains(&byte))
    {
        return text;
    }
    let mut rest = text.as_str();
    let mut words = Vec::new();
    while !rest.is_empty() {
        let (word, more) = rest.split_at(rest.floor_char_boundary(WORD_BYTES));
        words.push(format!("=?utf-8?B?{}?=", BASE64.encode(word)));
        rest = more;
    }
    words.join("\r\n ")
}

fn part(headers: &str, bytes: &[u8]) -> String {
    let lines: String = bytes
        .chunks(LINE_BYTES)
        .map(|line| BASE64.encode(line) + "\r\n")
        .collect();
    format!("Content-Type: {headers}\r\nContent-Transfer-Encoding: base64\r\n\r\n{lines}")
}

/// Joins two parts. Base64 has no `_`, so no part contains the boundary.
fn multipart(kind: &str, [first, second]: [String; 2]) -> String {
    format!(
        "Content-Type: multipart/{kind}; boundary=\"=_{kind}\"\r\n\r\n--=_{kind}\r\n{first}--=_{kind}\r\n{second}--=_{kind}--\r\n"
    )
}

impl Message<'_> {
    /// Encodes the message. No line begins with a dot, so SMTP dot-stuffing is unnecessary.
    pub fn write(&self) -> String {
        let (name, from) = self.from;
        let (file, media, bytes) = self.file;
        let text = part(
            "text/plain; charset=utf-8",
            self.letter.text.replace('\n', "\r\n").as_bytes(),
        );
        let html = part("text/html; charset=utf-8", self.letter.html.as_bytes());
        let file = part(
            &format!(
                "{media}; name=\"{file}\"\r\nContent-Disposition: attachment; filename=\"{file}\""
            ),
            bytes,
        );
        let to: Vec<String> = self
            .to
            .iter()
            .map(|address| format!("<{address}>"))
            .collect();
        let headers = [
            (
                "Date",
                holdfast_api::http_date(self.time).replace("GMT", "+0000"),
            ),
            ("From", format!("{} <{from}>", header_text(name))),
            ("To", to.join(",\r\n ")),
            ("Subject", header_text(&self.letter.subject)),
            (
                "Message-ID",
                format!(
                    "<{}@{}>",
                    self.id,
                    from.rsplit('@').next().unwrap_or_default()
                ),
            ),
            ("Auto-Submitted", "auto-generated".to_owned()),
            ("MIME-Version", "1.0".to_owned()),
        ];
        let headers: String = headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}\r\n"))
            .collect();
        headers + &multipart("mixed", [multipart("alternative", [text, html]), file])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_inject_headers_or_the_smtp_terminator() {
        let hostile = format!("{}\r\nBcc: x@example.org\r\n.\r\n", "ü".repeat(300));
        let letter = Letter {
            subject: hostile.clone(),
            text: hostile.clone(),
            html: hostile.clone(),
        };
        let message = Message {
            id: "mail_1",
            time: UnixTime::from_nanos(0),
            from: (&hostile, "a@example.org"),
            to: &["b@example.org".to_owned()],
            letter: &letter,
            file: ("a.pdf", "application/pdf", hostile.as_bytes()),
        };
        let written = message.write();
        let is_harmless = |line: &str| {
            line.is_ascii()
                && line.len() <= 90
                && !line.starts_with('.')
                && !line.starts_with("Bcc")
        };
        assert!(written.split("\r\n").all(is_harmless), "{written}");
    }
}
