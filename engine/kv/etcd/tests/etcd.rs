//! Messages in protobuf and JSON.

use bytes::Bytes;
use holdfast_etcd::{Json, Message, Method, messages::*};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

#[test]
fn encoding_omits_default_values_except_in_a_oneof() {
    let compare = Compare {
        target: CompareTarget::CREATE,
        key: "a".into(),
        create_revision: Some(0),
        range_end: "b".into(),
        ..Compare::default()
    };
    let wire = b"\x10\x01\x1a\x01a\x28\x00\x82\x04\x01b";
    assert_eq!(compare.encode_to_vec(), wire);
    assert_eq!(Compare::decode(&wire[..]), Ok(compare));
}

#[test]
fn filters_decode_packed_or_unpacked() {
    for wire in [&b"\x2a\x02\x00\x01"[..], b"\x28\x00\x28\x01"] {
        let request = WatchCreateRequest::decode(wire).expect("it decodes");
        assert_eq!(request.filters, [FilterType::NOPUT, FilterType::NODELETE]);
    }
}

#[test]
fn json_decoding_accepts_alternative_field_names_and_value_forms() {
    let written =
        json!({"key": "+/8=", "range_end": "AA==", "limit": "3", "sort_order": "DESCEND"});
    let other = json!({"key": "-_8", "rangeEnd": "AA==\n", "limit": 3, "sortOrder": 2, "x": 1, "revision": null});
    for spelled in [&written, &other] {
        let request = RangeRequest::from_json(spelled).expect("it is a request");
        assert_eq!(request.to_json(), written);
    }
    let invalid = json!({"success": [{"request_put": {"key": "a b"}}]});
    let error = TxnRequest::from_json(&invalid).expect_err("no base64");
    assert_eq!(error, "success: request_put: key: expected base64");
}

#[test]
fn deep_transactions_are_rejected() {
    let mut txn = TxnRequest::default();
    for _ in 0..60 {
        txn = TxnRequest {
            success: vec![txn.into()],
            ..TxnRequest::default()
        };
    }
    assert!(TxnRequest::decode(&txn.encode_to_vec()[..]).is_err());
}

#[test]
fn random_bytes_are_rejected_or_round_trip_through_protobuf_and_json() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut decoded = 0;
    for _ in 0..100_000 {
        let byte = |_| {
            rng.random_range(0..5) << [0, 3][rng.random_range(0..2)] | rng.random_range(0..2) << 1
        };
        let bytes: Bytes = (0..8).map(byte).collect();
        if let Ok(txn) = TxnRequest::decode(bytes) {
            decoded += 1;
            assert_eq!(
                TxnRequest::decode(&txn.encode_to_vec()[..]).as_ref(),
                Ok(&txn)
            );
            assert_eq!(TxnRequest::from_json(&txn.to_json()), Ok(txn));
        }
    }
    assert!(decoded > 10, "only {decoded} were messages");
}

#[test]
fn methods_are_found_by_their_paths() {
    for (number, method) in Method::ALL.iter().enumerate() {
        assert_eq!(Method::of_path(method.path()), Some(*method));
        assert_eq!(*method as usize, number);
    }
}
