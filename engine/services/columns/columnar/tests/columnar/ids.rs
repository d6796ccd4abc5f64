//! Sets of row ids.

use holdfast_columnar::Ids;

#[test]
fn complement_has_the_ids_that_are_absent_and_below_the_limit() {
    let ids: Ids = [3..4, 7..9, 15..41, 47..48].into_iter().collect();
    for start in 0..50 {
        for end in start..50 {
            for limit in [0, 8, 44, 100] {
                let expected = (start..end).map(|id| id < limit && !ids.contains(id));
                assert!(ids.complement(start..end, limit).iter().eq(expected));
            }
        }
    }
}
