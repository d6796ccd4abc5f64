//! Parses the few certificate fields that webpki does not expose (RFC 5280, section 4.1).

const INTEGER: u8 = 0x02;
const SEQUENCE: u8 = 0x30;
/// The object identifier of a common name, 2.5.4.3.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
/// The explicit tag of a certificate's version.
const VERSION: u8 = 0xa0;
/// The tag of a time with a two-digit year.
const SHORT_TIME: u8 = 0x17;
const LONG_TIME: u8 = 0x18;

/// Returns whether the issuer and subject are byte-for-byte equal.
pub fn is_self_signed(certificate: &[u8]) -> bool {
    fields(certificate).is_some_and(|[issuer, _, subject]| issuer == subject)
}

/// Returns the expiry time in RFC 3339 format.
pub fn valid_until(certificate: &[u8]) -> Option<String> {
    let [_, validity, _] = fields(certificate)?;
    let (_, _, rest) = element(validity)?;
    let (tag, time, _) = element(rest)?;
    let century = match (tag, time.first()?) {
        (SHORT_TIME, b'5'..) => "19",
        (SHORT_TIME, _) => "20",
        _ => "",
    };
    let time = format!("{century}{}", std::str::from_utf8(time).ok()?);
    let [year, month, day, hour, minute, second] =
        [0..4, 4..6, 6..8, 8..10, 10..12, 12..14].map(|part| time.get(part));
    Some(format!(
        "{}-{}-{}T{}:{}:{}Z",
        year?, month?, day?, hour?, minute?, second?
    ))
}

/// Returns the serial number.
pub fn serial(certificate: &[u8]) -> Option<&[u8]> {
    let mut fields = elements(signed_part(certificate)?)?.into_iter();
    Some(fields.find(|(tag, _)| *tag == INTEGER)?.1)
}

/// Returns the subject's common name. Of several it returns the last, as Go does.
pub fn common_name(certificate: &[u8]) -> Option<&[u8]> {
    let [_, _, subject] = fields(certificate)?;
    let mut name = None;
    for (_, set) in elements(subject)? {
        for (_, attribute) in elements(set)? {
            if let [(_, COMMON_NAME), (_, value)] = elements(attribute)?[..] {
                name = Some(value);
            }
        }
    }
    name
}

/// Returns the serial numbers in a certificate revocation list (RFC 5280, section 5.1).
pub fn revoked_serials(list: &[u8]) -> Option<Vec<&[u8]>> {
    let fields = elements(signed_part(list)?)?;
    // The entries are the only sequence after the time of the update.
    let is_time = |(tag, _): &(u8, &[u8])| [SHORT_TIME, LONG_TIME].contains(tag);
    let rest = &fields[fields.iter().position(is_time)?..];
    let entries = rest.iter().find(|(tag, _)| *tag == SEQUENCE);
    let entries = elements(entries.map_or(&[], |(_, entries)| entries))?;
    let serials = entries.into_iter().map(|(_, entry)| match element(entry)? {
        (INTEGER, serial, _) => Some(serial),
        _ => None,
    });
    serials.collect()
}

/// Returns the contents of the signed part of a certificate or revocation list, if nothing follows that.
fn signed_part(bytes: &[u8]) -> Option<&[u8]> {
    match element(bytes)? {
        (SEQUENCE, contents, []) => Some(element(contents)?.1),
        _ => None,
    }
}

/// Returns the tag and contents of each element.
fn elements(mut bytes: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (tag, contents, rest) = element(bytes)?;
        all.push((tag, contents));
        bytes = rest;
    }
    Some(all)
}

/// Returns the issuer, validity and subject fields.
fn fields(certificate: &[u8]) -> Option<[&[u8]; 3]> {
    let (_, certificate, _) = element(certificate)?;
    let (_, body, _) = element(certificate)?;
    let (tag, _, rest) = element(body)?;
    let after_version = if tag == VERSION { rest } else { body };
    // Skip the serial number and the signature algorithm.
    let (_, _, rest) = element(after_version)?;
    let (_, _, rest) = element(rest)?;
    let (issuer_tag, issuer, rest) = element(rest)?;
    let (_, validity, rest) = element(rest)?;
    let (subject_tag, subject, _) = element(rest)?;
    (issuer_tag == SEQUENCE && subject_tag == SEQUENCE).then_some([issuer, validity, subject])
}

/// Parses the first element of `bytes`. Returns its tag, its contents and the remaining bytes (X.690, section 8.1).
fn element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&tag, rest) = bytes.split_first()?;
    let (&first, rest) = rest.split_first()?;
    let (len, rest) = if first < 0x80 {
        (usize::from(first), rest)
    } else {
        let (len, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
        if len.is_empty() || len.len() > 4 {
            return None;
        }
        let len = len
            .iter()
            .fold(0, |len, &byte| len << 8 | usize::from(byte));
        (len, rest)
    };
    let (contents, rest) = rest.split_at_checked(len)?;
    Some((tag, contents, rest))
}

/// Returns the key in a `SubjectPublicKeyInfo`, without its algorithm.
pub fn subject_public_key(info: &[u8]) -> Option<&[u8]> {
    let (_, info, _) = element(info)?;
    let (_, _, rest) = element(info)?;
    // A bit string starts with the number of unused bits.
    element(rest)?.1.strip_prefix(&[0])
}
