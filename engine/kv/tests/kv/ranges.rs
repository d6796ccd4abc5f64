//! Key ranges.

use holdfast_kv_core::KeyRange;

#[test]
fn range_constructors_contain_the_expected_keys() {
    let check = |range: &KeyRange, inside: &[&[u8]], outside: &[&[u8]]| {
        for key in inside {
            assert!(range.contains(key), "{range:?} lacks {key:?}");
        }
        for key in outside {
            assert!(!range.contains(key), "{range:?} has {key:?}");
        }
    };
    check(&KeyRange::key("b"), &[b"b"], &[b"a", b"b\0", b"c", b""]);
    check(
        &KeyRange::between("b", "d"),
        &[b"b", b"c", b"c\xff"],
        &[b"a", b"d"],
    );
    check(&KeyRange::from("b"), &[b"b", b"\xff"], &[b"a", b""]);
    check(
        &KeyRange::prefix("ab"),
        &[b"ab", b"ab\xff\xff"],
        &[b"aa", b"ac", b"a"],
    );
    check(
        &KeyRange::prefix(&b"a\xff"[..]),
        &[b"a\xff", b"a\xff\xff"],
        &[b"b", b"a"],
    );
    check(
        &KeyRange::prefix(&b"\xff"[..]),
        &[b"\xff", b"\xff\xff"],
        &[b"\xfe"],
    );
    check(&KeyRange::prefix(""), &[b"", b"a", b"\xff"], &[]);
    check(&KeyRange::between("d", "b"), &[], &[b"b", b"c", b"d"]);
}

#[test]
fn ranges_overlap_where_they_share_a_key() {
    let ab = KeyRange::between("a", "b");
    let bc = KeyRange::between("b", "c");
    let all = KeyRange::all();
    assert!(!ab.overlaps(&bc) && !bc.overlaps(&ab));
    assert!(all.overlaps(&ab) && ab.overlaps(&all) && all.overlaps(&all));
    assert!(KeyRange::key("a").overlaps(&ab));
    assert!(!KeyRange::between("b", "a").overlaps(&all));
}
