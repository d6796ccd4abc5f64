//! Hashes and encodings of bytes.

use super::definition::{Call, FLOAT, Function, ParameterType, TEXT, function, invalid};
use crate::{
    Error, ErrorKind, Result,
    Type::{Bytes, Text, Uuid},
    Value,
    value::bounded,
};
use data_encoding::{BASE64, Encoding, HEXLOWER_PERMISSIVE};
use sha2::{Digest, Sha256};

const BYTES: ParameterType = ParameterType::Type(Bytes);
/// The length of a line of base64.
const LINE_BYTES: usize = 76;

pub(super) const ALL: &[Function] = &[
    function("md5", &[ParameterType::Any], Text, |c| {
        if !c.types[0].is_string() {
            let message = format!("md5 requires text or bytea, not {}", c.types[0]);
            return Err(ErrorKind::Type.because(message));
        }
        let hash = md5::Md5::digest(c.values[0].bytes());
        Ok(HEXLOWER_PERMISSIVE.encode(&hash).into())
    }),
    function("sha256", &[BYTES], Bytes, |c| {
        Ok(Value::Text(Sha256::digest(c.values[0].bytes()).to_vec()))
    }),
    function("encode", &[BYTES, TEXT], Text, |c| {
        if c.text(1).eq_ignore_ascii_case("escape") {
            return escape(c.values[0].bytes());
        }
        bounded(2 * c.values[0].bytes().len())?;
        let encoding = encoding(c)?;
        let text = encoding.encode(c.values[0].bytes());
        let line_bytes = if encoding == BASE64 {
            LINE_BYTES
        } else {
            usize::MAX
        };
        let lines: Vec<&[u8]> = text.as_bytes().chunks(line_bytes).collect();
        Ok(Value::Text(lines.join(&b'\n')))
    }),
    function("decode", &[TEXT, TEXT], Bytes, |c| {
        if c.text(1).eq_ignore_ascii_case("escape") {
            return crate::input::unescape_bytes(&c.text(0)).map_or_else(
                || invalid("invalid escape data"),
                |bytes| Ok(Value::Text(bytes)),
            );
        }
        let text: String = c.text(0).split_ascii_whitespace().collect();
        match encoding(c)?.decode(text.as_bytes()) {
            Ok(bytes) => Ok(Value::Text(bytes)),
            Err(error) => invalid(format!("invalid {} data: {error}", c.text(1))),
        }
    }),
    function(":uuid", &[FLOAT], Uuid, |c| {
        let hash = Sha256::digest(
            [c.float(0), c.float(1), c.float(2)]
                .map(f64::to_le_bytes)
                .concat(),
        );
        let mut bytes: [u8; 16] = std::array::from_fn(|at| hash[at]);
        // Version 4, variant 1.
        (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
        Ok(Value::uuid(bytes))
    })
    .repeating(),
];

fn encoding(call: &Call) -> Result<Encoding> {
    match call.text(1).to_lowercase().as_str() {
        "hex" => Ok(HEXLOWER_PERMISSIVE),
        "base64" => Ok(BASE64),
        other => Err(Error::unsupported(format!("encoding \"{other}\""))),
    }
}

fn escape(bytes: &[u8]) -> Result<Value> {
    bounded(4 * bytes.len())?;
    let mut text = Vec::with_capacity(bytes.len());
    for byte in bytes {
        match byte {
            b'\\' => text.extend(br"\\"),
            0 | 0x80.. => text.extend(format!("\\{byte:03o}").bytes()),
            _ => text.push(*byte),
        }
    }
    Ok(Value::Text(text))
}
