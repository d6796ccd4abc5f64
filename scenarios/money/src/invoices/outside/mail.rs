//! A mail server (RFC 5321) that requires authentication (RFC 4954).

use super::Outside;
use crate::invoices::check::{Check, Violation, ensure};
use data_encoding::BASE64;
use holdfast_host::Stream;
use std::io;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

pub const USER: &str = "billing";
pub const PASSWORD: &str = "mail password";
pub const SENDER: &str = "billing@seller.example";

pub struct Message {
    id: String,
    pub to: Vec<String>,
    pub subject: String,
    pub text: String,
    /// The number of the attached document.
    pub number: String,
}

fn decode(base64: &str) -> String {
    let bytes = BASE64.decode(base64.replace("\r\n", "").as_bytes());
    String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
}

/// Decodes an encoded word (RFC 2047).
fn decode_word(word: &str) -> String {
    let word = word.strip_suffix("?=").unwrap_or(word);
    let Some((_, text)) = word.split_once("?Q?") else {
        return decode(word.split_once("?B?").unwrap_or_default().1);
    };

    let text = text.replace('_', " ");
    let mut chunks = text.split('=');
    let mut bytes = Vec::from(chunks.next().unwrap_or_default());
    for chunk in chunks {
        let (hex, rest) = chunk.split_at(2);
        bytes.push(u8::from_str_radix(hex, 16).expect("two hex digits"));
        bytes.extend(rest.bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the text between the first `start` and the next `end`, or an empty string.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let found = text
        .split_once(start)
        .and_then(|(_, rest)| rest.split_once(end));
    found.map_or("", |(inner, _)| inner)
}

/// Parses a message, and checks that its headers agree with its envelope.
fn parse(data: &str, to: Vec<String>) -> Check<Message> {
    let head = data.split("\r\n\r\n").next().unwrap_or_default();
    let head = format!("\r\n{}\r\n", head.replace("\r\n ", " "));
    let header = |name: &str| between(&head, &format!("\r\n{name}: "), "\r\n");
    let is_complete = header("From").contains(SENDER)
        && to.iter().all(|address| header("To").contains(address))
        && ["Date", "Message-ID", "MIME-Version"]
            .iter()
            .all(|name| !header(name).is_empty());
    ensure(is_complete, "mail", || {
        format!("expected the headers of a mail from {SENDER} to {to:?}, got {head:?}")
    })?;

    let subject = match header("Subject") {
        encoded if encoded.starts_with("=?") => encoded.split(' ').map(decode_word).collect(),
        plain => plain.to_owned(),
    };
    let part = |media: &str| {
        decode(between(
            data.split_once(media).unwrap_or_default().1,
            "\r\n\r\n",
            "--",
        ))
    };
    let attachment = part("Content-Type: application/xml");
    let document = between(
        &attachment,
        "<rsm:ExchangedDocument>",
        "</rsm:ExchangedDocument>",
    );
    Ok(Message {
        id: header("Message-ID").to_owned(),
        to,
        subject,
        text: part("Content-Type: text/plain"),
        number: between(document, "<ram:ID>", "<").to_owned(),
    })
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Connected,
    Greeted,
    User,
    Password,
    Authenticated,
    Recipients,
    Data,
    Done,
}

struct Session {
    stage: Stage,
    offers_plain: bool,
    /// The number of commands that succeed before one fails temporarily, if any does.
    fails_after: Option<u64>,
    to: Vec<String>,
    data: String,
}

impl Outside {
    pub(super) async fn serve_mail(&self, stream: Stream) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        if self.fails() {
            let reply = *self.rng().pick(&["421 busy\r\n", "554 no service\r\n"]);
            return stream.write_all(reply.as_bytes()).await;
        }
        stream.write_all(b"220-outside\r\n220 ready\r\n").await?;

        let offers_plain = self.rng().chance(0.5);
        let is_failing = self.world.now() < self.world.horizon() && self.rng().chance(0.25);
        let fails_after = is_failing.then(|| self.rng().range(0, 7));
        let mut session = Session {
            stage: Stage::Connected,
            offers_plain,
            fails_after,
            to: Vec::new(),
            data: String::new(),
        };
        let mut line = String::new();
        while stream.read_line(&mut line).await? > 0 && line.ends_with('\n') {
            match self.reply(&mut session, &line) {
                Ok("") => {}
                // The mail was accepted, but the client never learns it.
                Ok("250 accepted") if self.fails() => break,
                Ok(reply) => stream.write_all(format!("{reply}\r\n").as_bytes()).await?,
                Err(Violation(property, message)) => self.world.fail(property, message, None),
            }
            line.clear();
        }
        Ok(())
    }

    fn reply(&self, session: &mut Session, line: &str) -> Check<&'static str> {
        ensure(
            line.ends_with("\r\n") && line.is_ascii() && line.len() <= 1_000,
            "mail",
            || format!("expected at most 998 ASCII characters and CRLF, got {line:?}"),
        )?;
        let command = line.trim_end();
        let fails = session.fails_after == Some(0);
        session.fails_after = session.fails_after.and_then(|count| count.checked_sub(1));
        let (stage, reply) = match (session.stage, command) {
            (Stage::Data, ".") if self.fails() => (Stage::Done, "451 try again"),
            (Stage::Data, ".") => {
                let message = parse(&session.data, std::mem::take(&mut session.to))?;
                let mails = &mut self.state().mails;
                if mails.iter().all(|known| known.id != message.id) {
                    mails.push(message);
                }
                (Stage::Done, "250 accepted")
            }
            (Stage::Data, _) => {
                session.data.push_str(line);
                (Stage::Data, "")
            }
            (_, "QUIT") => (Stage::Done, "221 bye"),
            (Stage::User | Stage::Password, _) if fails => (Stage::Done, "535 locked for now"),
            _ if fails => {
                let replies = ["451 try again", "530 authentication required"];
                (Stage::Done, *self.rng().pick(&replies))
            }
            (Stage::Connected, _) if command.starts_with("EHLO ") && session.offers_plain => (
                Stage::Greeted,
                "250-outside\r\n250-AUTH PLAIN\r\n250 8BITMIME",
            ),
            (Stage::Connected, _) if command.starts_with("EHLO ") => {
                // `smtp_plain` overrides the offer of TLS.
                (
                    Stage::Greeted,
                    "250-outside\r\n250-STARTTLS\r\n250 AUTH LOGIN",
                )
            }
            (Stage::Greeted, "AUTH LOGIN") if !session.offers_plain => {
                (Stage::User, "334 VXNlcm5hbWU6")
            }
            (Stage::Greeted, _)
                if session.offers_plain
                    && command.strip_prefix("AUTH PLAIN ").map(decode)
                        == Some(format!("\0{USER}\0{PASSWORD}")) =>
            {
                (Stage::Authenticated, "235 authenticated")
            }
            (Stage::User, _) if decode(command) == USER => (Stage::Password, "334 UGFzc3dvcmQ6"),
            (Stage::Password, _) if decode(command) == PASSWORD => {
                (Stage::Authenticated, "235 authenticated")
            }
            (Stage::Authenticated, _) if self.fails() => {
                (Stage::Done, "550 the sender is blocked for now")
            }
            (Stage::Authenticated, _) if command == format!("MAIL FROM:<{SENDER}>") => {
                (Stage::Recipients, "250 ok")
            }
            (Stage::Recipients, _) if command.starts_with("RCPT TO:<unknown@") => {
                (Stage::Recipients, "550 no such mailbox")
            }
            (Stage::Recipients, _) if command.starts_with("RCPT TO:<") => {
                session.to.push(between(command, "<", ">").to_owned());
                (Stage::Recipients, "250 ok")
            }
            (Stage::Recipients, "DATA") if !session.to.is_empty() => (Stage::Data, "354 go on"),
            (stage, _) => {
                return Err(Violation(
                    "mail",
                    format!(
                        "expected a valid SMTP command in the stage {stage:?}, got {command:?}"
                    ),
                ));
            }
        };
        session.stage = stage;
        Ok(reply)
    }
}
