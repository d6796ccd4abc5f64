//! Decodes the frames of one direction of an HTTP/2 connection (RFC 9113). Header blocks stay compressed.

use super::Parsed;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_BYTES: usize = 9;
const FRAME_TYPES: [&str; 10] = [
    "DATA",
    "HEADERS",
    "PRIORITY",
    "RST_STREAM",
    "SETTINGS",
    "PUSH_PROMISE",
    "PING",
    "GOAWAY",
    "WINDOW_UPDATE",
    "CONTINUATION",
];
const END_STREAM: u8 = 1;

#[derive(Default)]
pub(super) struct Parser {
    expects_preface: bool,
}

impl Parser {
    pub(super) fn of_client() -> Parser {
        Parser {
            expects_preface: true,
        }
    }

    pub(super) fn parse(&mut self, bytes: &[u8]) -> Parsed {
        if self.expects_preface {
            return match bytes.get(..PREFACE.len()) {
                None => Parsed::Incomplete,
                Some(PREFACE) => {
                    self.expects_preface = false;
                    Parsed::Consumed(PREFACE.len(), Some("HTTP/2 preface".to_owned()))
                }
                Some(_) => Parsed::Invalid,
            };
        }

        let Some(&[high, middle, low, kind, flags, ref stream @ ..]) =
            bytes.first_chunk::<HEADER_BYTES>()
        else {
            return Parsed::Incomplete;
        };
        let Some(name) = FRAME_TYPES.get(usize::from(kind)) else {
            return Parsed::Invalid;
        };
        let length = HEADER_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize;
        if bytes.len() < length {
            return Parsed::Incomplete;
        }

        let ends_stream = matches!(*name, "DATA" | "HEADERS") && flags & END_STREAM != 0;
        let label = match u32::from_be_bytes(*stream) {
            0 => format!("HTTP/2 {name}"),
            stream if ends_stream => format!("HTTP/2 {name} (end of stream {stream})"),
            stream => format!("HTTP/2 {name} (stream {stream})"),
        };
        Parsed::Consumed(length, Some(label))
    }
}
