//! The JSON form of transactions.

use holdfast_kv::api::types::*;
use proptest::prelude::*;

#[test]
fn documented_transaction_json_parses_and_round_trips() {
    let text = r#"{
        "compare": [{"key": "a%20b", "op": "=", "mod_revision": 3}, {"key": "c", "op": "!=", "value": "eA=="}],
        "success": [{"put": {"key": "a%20b", "value": "eQ=="}}],
        "failure": [{"range": {"prefix": "a", "limit": 2}}, {"delete": {"start": "a", "end": "b", "prev_kv": true}}]
    }"#;
    let request: TxnRequest = serde_json::from_str(text).expect("decodes");
    assert_eq!(&request.compare[0].key.0[..], b"a b");
    assert_eq!(request.compare[0].target, CompareTarget::ModRevision(3));
    assert_eq!(request.compare[1].target, CompareTarget::Value("x".into()));
    assert_eq!(
        request.success,
        [TxnOp::Put(TxnPut {
            key: "a b".into(),
            value: "y".into(),
            prev_kv: false
        })]
    );
    let again = serde_json::to_string(&request).expect("encodes");
    assert_eq!(
        serde_json::from_str::<TxnRequest>(&again).expect("decodes"),
        request
    );
}

#[test]
fn misspelt_transactions_are_rejected() {
    for text in [
        r#"{"comapre": []}"#,
        r#"{"compare": [{"key": "a", "op": "==", "version": 1}]}"#,
        r#"{"compare": [{"key": "a", "op": "="}]}"#,
        r#"{"compare": [{"key": "a", "op": "=", "version": -1}]}"#,
        r#"{"success": [{"put": {"key": "a"}}]}"#,
        r#"{"success": [{"put": {"key": "a%2", "value": ""}}]}"#,
        r#"{"success": [{"put": {"key": "a", "value": "?"}}]}"#,
        r#"{"success": [{"range": {"prefix": "a", "limti": 1}}]}"#,
        r#"{"compare": [{"key": "a", "op": "=", "version": 1, "value": "eA=="}]}"#,
        r#"{"success": [{"steal": {"key": "a"}}]}"#,
    ] {
        assert!(serde_json::from_str::<TxnRequest>(text).is_err(), "{text}");
    }
}

proptest! {
    #[test]
    fn transaction_decoder_does_not_panic_on_arbitrary_bytes(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let _ = serde_json::from_slice::<TxnRequest>(&bytes);
    }

    #[test]
    fn transaction_decoder_does_not_panic_on_json_like_text(
        text in r#"\{"(compare|success|failure)": ?\[\{"(put|delete|range|key)": ?[{}\[\]":,a-z0-9%=_-]{0,60}\}?\]?\}?"#
    ) {
        let _ = serde_json::from_str::<TxnRequest>(&text);
    }

    #[test]
    fn keys_and_values_round_trip_through_json(key in proptest::collection::vec(any::<u8>(), 0..40), value in proptest::collection::vec(any::<u8>(), 0..40)) {
        let put = TxnOp::Put(TxnPut { key: key.into(), value: value.into(), prev_kv: true });
        let text = serde_json::to_string(&put).expect("encodes");
        prop_assert_eq!(serde_json::from_str::<TxnOp>(&text).expect("decodes"), put);
    }
}
