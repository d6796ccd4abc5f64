//! Client sessions, which let the cluster deduplicate retried commands.

use crate::protocol::problem::Problem;
use holdfast_replica::Session;
use http::{HeaderMap, HeaderName};

/// The request header with a session ticket: `<32 hexadecimal digits>:<sequence>`. The first 16 digits are the `index`
/// from the error that required a new session, or zeros; the rest are random. Once the cluster has evicted old
/// sessions, it accepts a new one only with a later index.
pub const SESSION_HEADER: &str = "holdfast-session";

/// Parses the session ticket from a request's headers, if present.
///
/// # Errors
/// 400 when it is malformed.
pub fn session(headers: &HeaderMap) -> Result<Option<Session>, Problem> {
    static NAME: HeaderName = HeaderName::from_static(SESSION_HEADER);
    let Some(value) = headers.get(&NAME) else {
        return Ok(None);
    };
    let parsed = value.to_str().ok().and_then(|text| {
        let (client, sequence) = text.split_once(':')?;
        let is_hex = client.len() == 32 && client.bytes().all(|b| b.is_ascii_hexdigit());
        let client = u128::from_str_radix(client, 16).ok().filter(|_| is_hex)?;
        let sequence = sequence.parse().ok().filter(|sequence| *sequence > 0)?;
        Some(Session { client, sequence })
    });
    match parsed {
        Some(session) => Ok(Some(session)),
        None => Err(Problem::bad_request(
            "the Holdfast-Session header must be 32 hexadecimal digits, a colon, and a sequence number starting at 1",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket(text: &str) -> Result<Option<Session>, Problem> {
        let mut headers = HeaderMap::new();
        headers.insert(SESSION_HEADER, text.parse().expect("a header value"));
        session(&headers)
    }

    #[test]
    fn session_header_is_parsed_strictly() {
        assert_eq!(session(&HeaderMap::new()), Ok(None));
        assert_eq!(
            ticket("000000000000000000000000000000ff:12"),
            Ok(Some(Session {
                client: 255,
                sequence: 12
            }))
        );
        for bad in [
            "",
            "ff:1",
            "000000000000000000000000000000ff",
            "000000000000000000000000000000ff:0",
            "000000000000000000000000000000ff:-1",
            "+00000000000000000000000000000ff:1",
            "000000000000000000000000000000ff:1:2",
        ] {
            assert!(ticket(bad).is_err(), "{bad}");
        }
    }
}
