//! Bytes from outside: refused, or taken in without harm.

use holdfast_crdt::{Document, Id, Shape, StateVector, TypeRef};
use proptest::{collection::vec, prelude::*};

/// An update with something of every kind.
pub fn sample() -> Vec<u8> {
    let mut document = Document::default();
    let text = TypeRef::from("text");
    let array = TypeRef::from("array");
    let map = TypeRef::from("map");
    let mut edit = document.edit(7);
    edit.write(&text, 0, "lamp \u{1f642}").expect("it is there");
    edit.mark(&text, 1, 3, "bold", &true.into())
        .expect("it is there");
    edit.embed(&text, 2, &serde_json::json!({"image": "cat"}))
        .expect("it is there");
    let inner = edit.push_type(&array, 0, Shape::Map).expect("it is there");
    edit.set(&inner, "k", &"v".into()).expect("it is there");
    edit.set(&map, "k", &1.5.into()).expect("it is there");
    edit.set(&map, "k", &true.into()).expect("it is there");
    edit.delete(&text, 0, 2).expect("it is there");
    edit.finish().expect("something changed");
    document.encode(&StateVector::default())
}

/// Whatever was taken in, the document still works.
fn check(document: &mut Document) {
    document.check();
    let roots: Vec<TypeRef> = document.roots().map(|(name, _)| name.into()).collect();
    for type_ref in &roots {
        document.read(type_ref, None);
    }
    let mut edit = document.edit(1 << 40);
    edit.write(&"text".into(), 0, "on").expect("it is there");
    edit.finish();
    let mut again = Document::default();
    again
        .apply(&document.encode(&StateVector::default()))
        .expect("our own writing");
    again.check();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn arbitrary_bytes_do_not_corrupt_a_document(bytes in vec(any::<u8>(), 0..60)) {
        let mut document = Document::default();
        let _ = document.apply(&bytes);
        let _ = StateVector::decode(&bytes);
        check(&mut document);
    }

    #[test]
    fn mutated_updates_do_not_corrupt_a_document(changes in vec((any::<prop::sample::Index>(), any::<u8>()), 1..4), twice in any::<bool>()) {
        let mut bytes = sample();
        for (position, byte) in changes {
            let position = position.index(bytes.len());
            bytes[position] = byte;
        }
        let mut document = Document::default();
        if twice {
            document.apply(&sample()).expect("an update");
        }
        let _ = document.apply(&bytes);
        check(&mut document);
    }
}

#[test]
fn deeply_nested_types_do_not_overflow_the_stack() {
    let mut document = Document::default();
    let mut type_ref = TypeRef::from("array");
    let mut edit = document.edit(1);
    for _ in 0..100_000 {
        type_ref = edit
            .push_type(&type_ref, 0, Shape::Array)
            .expect("it is there");
    }
    edit.finish();
    assert!(document.read(&"array".into(), None).is_some());
    let mut edit = document.edit(1);
    edit.delete(&"array".into(), 0, 1).expect("it is there");
    edit.finish();
    assert_eq!(
        document.length(&TypeRef::Unit(Id {
            client: 1,
            clock: 5
        })),
        0
    );
    check(&mut document);
}
