//! Decodes text files in the encodings that editors use.

/// Decodes a file in UTF-8, or in UTF-16 with a byte order mark.
pub fn decode(mut bytes: Vec<u8>) -> Result<String, String> {
    let wide = |order: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes[2..]
            .as_chunks()
            .0
            .iter()
            .map(|pair| order(*pair))
            .collect();
        String::from_utf16(&units)
            .map_err(|_| "invalid UTF-16 after the byte order mark".to_owned())
    };
    match &bytes[..] {
        [0xff, 0xfe, ..] => return wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] => return wide(u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, ..] => drop(bytes.drain(..3)),
        _ => {}
    }
    String::from_utf8(bytes).map_err(|error| {
        let good = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = good.iter().filter(|byte| **byte == b'\n').count() + 1;
        format!("line {line}: invalid UTF-8")
    })
}
