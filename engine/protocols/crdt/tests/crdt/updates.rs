//! The sizes and extents of updates, and merging them without a document.

use holdfast_crdt::{Any, Document, Extent, StateVector, merge_updates};

fn write(document: &mut Document, author: u64, at: u32, text: &str) -> Vec<u8> {
    let mut edit = document.edit(author);
    edit.write(&"text".into(), at, text).unwrap();
    edit.finish().unwrap()
}

fn delete(document: &mut Document, at: u32, length: u32) -> Vec<u8> {
    let mut edit = document.edit(9);
    edit.delete(&"text".into(), at, length).unwrap();
    edit.finish().unwrap()
}

#[test]
fn an_extent_covers_dependencies_and_deletions() {
    let mut document = Document::default();
    let first = write(&mut document, 1, 0, "abc");
    let second = write(&mut document, 2, 2, "x");
    let deletion = delete(&mut document, 0, 1);
    let full = document.encode(&StateVector::default());

    let extent = |update: &[u8]| {
        let extent = Extent::of(update).unwrap();
        let units = Vec::from_iter(extent.units.0);
        (units, extent.is_complete, extent.inserts)
    };
    assert_eq!(extent(&first), (vec![(1, 3)], true, true));
    assert_eq!(extent(&second), (vec![(1, 3), (2, 1)], false, true));
    assert_eq!(extent(&deletion), (vec![(1, 1)], false, false));
    assert_eq!(extent(&full), (vec![(1, 3), (2, 1)], true, true));
}

#[test]
fn any_subset_of_updates_merges_without_loss() {
    let mut document = Document::default();
    let mut updates = vec![
        write(&mut document, 1, 0, "pay"),
        write(&mut document, 1, 3, " 1000"),
        write(&mut document, 2, 8, " euros"),
        delete(&mut document, 7, 1),
        write(&mut document, 1, 0, "Do "),
    ];
    updates.push(document.encode(&StateVector([(1, 2)].into())));

    for subset in 0..1 << updates.len() {
        let (merged, rest): (Vec<_>, Vec<_>) =
            (0..updates.len()).partition(|index| subset >> index & 1 == 1);
        let merged = merge_updates(merged.iter().rev().map(|index| &updates[*index][..]));

        let mut copy = Document::default();
        copy.apply(&merged.unwrap()).unwrap();
        for index in rest {
            copy.apply(&updates[index]).unwrap();
        }
        assert_eq!(copy.text(&"text".into()), "Do pay 100 euros", "{subset:b}");
    }
}

#[test]
fn size_limit_check_matches_the_encoded_length() {
    let mut document = Document::default();
    for round in 0..300 {
        let mut edit = document.edit(7);
        let key = format!("{:0>1$}", round % 5, 1 + round % 2 * 200);
        edit.set(&"shapes".into(), &key, &Any::Number(round as f64))
            .unwrap();
        edit.finish();

        let size = document.encode(&StateVector::default()).len();
        assert!(document.encodes_to_more_than(size - 1), "{round}");
        assert!(!document.encodes_to_more_than(size), "{round}");
    }
}

#[test]
fn freed_size_excludes_already_deleted_content() {
    let mut document = Document::default();
    write(&mut document, 1, 0, "0123456789");
    let first = delete(&mut document.clone(), 2, 4);
    let second = delete(&mut document.clone(), 4, 5);
    let both = merge_updates([&first[..], &second, &first]).unwrap();
    assert_eq!(document.freed_size(&both), Ok(7));

    document.apply(&first).unwrap();
    assert_eq!(document.freed_size(&both), Ok(3));
}
