//! The grammar of DHT messages, written from BEPs 3, 5, 44 and 51 without the engine's decoder.

use holdfast_kademlia::krpc::DATAGRAM_LIMIT_BYTES;

/// A bencoded value (BEP 3). Dictionary keys may be in any order, since deployed clients do not all sort them.
#[derive(Clone, Debug, PartialEq)]
pub enum Term {
    /// An integer of any size, as its digits.
    Integer(String),
    Bytes(Vec<u8>),
    List(Vec<Term>),
    Dictionary(Vec<(Vec<u8>, Term)>),
    /// Bytes that are encoded as they are. The parser never returns this.
    Verbatim(Vec<u8>),
}

impl Term {
    /// Parses exactly one value.
    pub fn parse(mut input: &[u8]) -> Option<Term> {
        let term = Term::parse_next(&mut input)?;
        input.is_empty().then_some(term)
    }

    fn parse_next(input: &mut &[u8]) -> Option<Term> {
        if input.first()?.is_ascii_digit() {
            let length: usize = parse_number(input, b':')?.parse().ok()?;
            return Some(Term::Bytes(input.split_off(..length)?.to_vec()));
        }
        let kind = *input.split_off_first()?;
        if kind == b'i' {
            return parse_number(input, b'e').map(Term::Integer);
        }
        let mut terms = Vec::new();
        let mut entries = Vec::new();
        while *input.first()? != b'e' {
            match (kind, Term::parse_next(input)?) {
                (b'l', term) => terms.push(term),
                (b'd', Term::Bytes(key)) => entries.push((key, Term::parse_next(input)?)),
                _ => return None,
            }
        }
        input.split_off_first();
        match kind {
            b'l' => Some(Term::List(terms)),
            b'd' => Some(Term::Dictionary(entries)),
            _ => None,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let string = |bytes: &[u8]| [format!("{}:", bytes.len()).as_bytes(), bytes].concat();
        let (kind, parts) = match self {
            Term::Verbatim(bytes) => return bytes.clone(),
            Term::Bytes(bytes) => return string(bytes),
            Term::Integer(digits) => (b'i', vec![digits.as_bytes().to_vec()]),
            Term::List(terms) => (b'l', terms.iter().map(Term::encode).collect()),
            Term::Dictionary(entries) => {
                let entries = entries.iter();
                let parts = entries.flat_map(|(key, term)| [string(key), term.encode()]);
                (b'd', parts.collect())
            }
        };
        [vec![kind], parts.concat(), vec![b'e']].concat()
    }

    fn get(&self, key: &str) -> Option<&Term> {
        let Term::Dictionary(entries) = self else {
            return None;
        };
        let entry = entries.iter().find(|entry| entry.0 == key.as_bytes());
        entry.map(|entry| &entry.1)
    }

    fn bytes(&self, key: &str) -> Option<&[u8]> {
        match self.get(key)? {
            Term::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    fn digits(&self, key: &str) -> Option<&str> {
        match self.get(key)? {
            Term::Integer(digits) => Some(digits),
            _ => None,
        }
    }

    fn has_bytes(&self, key: &str, length: usize) -> bool {
        self.bytes(key).is_some_and(|bytes| bytes.len() == length)
    }
}

/// Consumes a decimal number and its terminator. Leading zeros and negative zero are invalid.
fn parse_number(input: &mut &[u8], terminator: u8) -> Option<String> {
    let end = input.iter().position(|byte| *byte == terminator)?;
    let text = &input.split_off(..=end)?[..end];
    let magnitude = text.strip_prefix(b"-").unwrap_or(text);
    let is_valid = text == b"0"
        || (matches!(magnitude, [b'1'..=b'9', ..]) && magnitude.iter().all(u8::is_ascii_digit));
    is_valid.then(|| String::from_utf8_lossy(text).into_owned())
}

/// Returns whether a node must not act on a datagram: it is too long, is not bencode, or lacks a valid required field.
pub fn is_malformed(datagram: &[u8]) -> bool {
    datagram.len() > DATAGRAM_LIMIT_BYTES || !Term::parse(datagram).is_some_and(|m| is_message(&m))
}

fn is_message(message: &Term) -> bool {
    let has_id = |body: &&Term| body.has_bytes("id", 20);
    let has_body = match message.bytes("y") {
        Some(b"q") => message
            .bytes("q")
            .zip(message.get("a").filter(has_id))
            .is_some_and(|(method, arguments)| is_call(method, arguments)),
        Some(b"r") => message.get("r").filter(has_id).is_some(),
        Some(b"e") => matches!(message.get("e"), Some(Term::List(_))),
        _ => false,
    };
    has_body && message.bytes("t").is_some()
}

fn is_call(method: &[u8], arguments: &Term) -> bool {
    let has_token = arguments.bytes("token").is_some();
    match method {
        b"ping" => true,
        b"find_node" | b"get" | b"sample_infohashes" => arguments.has_bytes("target", 20),
        b"get_peers" => arguments.has_bytes("info_hash", 20),
        b"announce_peer" => {
            let is_implied = arguments.digits("implied_port").is_some_and(|n| n != "0");
            let port = arguments.digits("port").and_then(|n| n.parse::<u16>().ok());
            has_token && arguments.has_bytes("info_hash", 20) && (is_implied || port > Some(0))
        }
        b"put" => {
            let value = arguments.get("v").map(Term::encode);
            let is_signed = arguments.has_bytes("k", 32)
                && arguments.has_bytes("sig", 64)
                && arguments.digits("seq").is_some_and(|n| !n.starts_with('-'))
                && arguments.bytes("salt").is_none_or(|salt| salt.len() <= 64);
            has_token
                && value.is_some_and(|value| value.len() <= 1_000)
                && (is_signed || arguments.get("k").is_none())
        }
        // For forward compatibility, an unknown method with a target is served like `find_node`.
        _ => arguments.has_bytes("target", 20) || arguments.has_bytes("info_hash", 20),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_announce_of_bep_5_is_malformed_only_with_an_invalid_port() {
        for (port, is_valid) in [
            ("i6881e", true),
            ("i0e12:implied_porti1e", true),
            ("i0e", false),
            ("i65536e", false),
            ("i06881e", false),
            ("4:6881", false),
            ("i6881e1:z03:abc", false),
            ("i6881e1:z", false),
        ] {
            let datagram = format!(
                "d1:ad2:id20:abcdefghij01234567899:info_hash20:mnopqrstuvwxyz1234564:port{port}\
                 5:token8:aoeusnthe1:q13:announce_peer1:t2:aa1:y1:qe"
            );
            assert_eq!(is_malformed(datagram.as_bytes()), !is_valid, "{port}");
        }
    }
}
