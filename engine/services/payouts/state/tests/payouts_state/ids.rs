//! The ids by which banks know attempts.

use holdfast_payouts_state::ids::{
    SPAN, ach_id, attempt_of_ach_id, code, end_to_end, split_end_to_end,
};

#[test]
fn end_to_end_ids_meet_bank_constraints_and_round_trip() {
    for id in ["PO-0011-1", "x-a1", "INV_2027/001", &"y".repeat(64)] {
        let code = code(id);
        let attempt = 7 * SPAN + 15;
        let text = end_to_end(&code, attempt);
        assert!(text.len() <= 35 && !text.contains(['_', '/']), "{text}");
        assert_eq!(
            split_end_to_end(&text.to_lowercase()),
            Some((code.clone(), 15))
        );
        assert_eq!(attempt_of_ach_id(&ach_id(&code, attempt)), Some(attempt));
    }
    assert_eq!(end_to_end(&code("po-0011-1"), SPAN + 1), "PO-0011-1-A1");
}
