//! The `traceparent` header of W3C Trace Context.

use http::HeaderMap;

/// The caller's position in a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TraceParent {
    pub trace: u128,
    pub span: u64,
    pub is_sampled: bool,
}

impl TraceParent {
    /// Reads the header. The specification demands that an invalid or repeated one is ignored.
    pub fn of(headers: &HeaderMap) -> Option<TraceParent> {
        let mut values = headers.get_all("traceparent").iter();
        let value = values.next().filter(|_| values.next().is_none())?;
        TraceParent::parse(value.to_str().ok()?)
    }

    fn parse(text: &str) -> Option<TraceParent> {
        let mut fields = text.split('-');
        let mut next = |digits: usize| {
            let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let field = fields
                .next()
                .filter(|field| field.len() == digits && field.bytes().all(is_digit))?;
            u128::from_str_radix(field, 16).ok()
        };
        let version = next(2)?;
        let parent = TraceParent {
            trace: next(32)?,
            span: next(16)? as u64,
            is_sampled: next(2)? & 1 == 1,
        };

        // Later versions may append fields.
        let is_complete = version != 0 || fields.next().is_none();
        (version != 0xff && is_complete && parent.trace != 0 && parent.span != 0).then_some(parent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const IDS: &str = "000000000000000000000000000000ab-00000000000000cd";

    #[test]
    fn only_one_well_formed_header_is_accepted() {
        let accepts = |text: String| TraceParent::parse(&text).is_some();
        assert!(accepts(format!("00-{IDS}-00")));
        assert!(accepts(format!("01-{IDS}-01-more")));
        assert!(!accepts(format!("00-{IDS}-01-more")));
        assert!(!accepts(format!("ff-{IDS}-01")));
        assert!(!accepts(format!("00-{IDS}-+1")));
        assert!(!accepts(format!("00-{}-01", IDS.to_uppercase())));
        assert!(!accepts(format!("00-{}-01", IDS.replace("ab", "00"))));
        assert!(!accepts(format!("00-{}-01", IDS.replace("cd", "00"))));

        let mut headers = HeaderMap::new();
        for expected in [true, false] {
            headers.append("traceparent", format!("00-{IDS}-01").parse().unwrap());
            assert_eq!(TraceParent::of(&headers).is_some(), expected);
        }
    }

    proptest! {
        #[test]
        fn traceparent_ids_and_flags_round_trip(trace in 1u128.., span in 1u64.., flags: u8) {
            let parsed = TraceParent::parse(&format!("00-{trace:032x}-{span:016x}-{flags:02x}"));
            prop_assert_eq!(parsed, Some(TraceParent { trace, span, is_sampled: flags % 2 == 1 }));
        }

        #[test]
        fn a_truncated_header_is_ignored(length in 0usize..55) {
            prop_assert_eq!(TraceParent::parse(&format!("00-{IDS}-01")[..length]), None);
        }
    }
}
