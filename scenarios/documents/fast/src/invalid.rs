//! Edits of missing types and beyond the end of a type. Each must be rejected and change nothing.

use crate::editor::{Checked, expect};
use holdfast_crdt::{Any, Document, Edit, EditError, Id, Marks, Shape, TypeRef};
use holdfast_sim::draw::SeededRng;
use serde_json::json;

/// An author that no replica has.
const AUTHOR: u64 = 9_999;

fn insert_all(
    edit: &mut Edit<'_>,
    type_ref: &TypeRef,
    position: u32,
) -> [Result<(), EditError>; 5] {
    [
        edit.write(type_ref, position, "a"),
        edit.write_marked(type_ref, position, "a", &Marks::new()),
        edit.embed(type_ref, position, &json!({})),
        edit.push(type_ref, position, &[Any::Null]),
        edit.push_type(type_ref, position, Shape::Map).map(drop),
    ]
}

fn change_all(
    edit: &mut Edit<'_>,
    type_ref: &TypeRef,
    position: u32,
    length: u32,
) -> [Result<(), EditError>; 2] {
    [
        edit.delete(type_ref, position, length),
        edit.mark(type_ref, position, length, "bold", &json!(true)),
    ]
}

pub(crate) fn check(document: &mut Document, rng: &mut SeededRng) -> Checked {
    let mut type_refs = vec![TypeRef::Unit(Id {
        client: AUTHOR,
        clock: 0,
    })];
    for (client, known) in document.state_vector().0.into_iter().take(3) {
        let clocks = [known, rng.range(0, known.into()) as u32];
        type_refs.extend(clocks.map(|clock| TypeRef::Unit(Id { client, clock })));
    }
    type_refs.extend(["text", "array"].map(TypeRef::from));

    let mut edit = document.edit(AUTHOR);
    for type_ref in &type_refs {
        let length = edit.document().length(type_ref);
        let is_missing =
            matches!(type_ref, TypeRef::Unit(_)) && edit.document().read(type_ref, None).is_none();
        let inside = rng.range(0, u64::from(length) + 1) as u32;
        let mut results =
            insert_all(&mut edit, type_ref, *rng.pick(&[length + 1, u32::MAX])).to_vec();
        results.extend(change_all(
            &mut edit,
            type_ref,
            inside,
            *rng.pick(&[length - inside + 1, u32::MAX]),
        ));
        if is_missing {
            results.extend(insert_all(&mut edit, type_ref, 0));
            results.push(edit.set(type_ref, "a", &Any::Null));
            results.push(edit.set_type(type_ref, "a", Shape::Text).map(drop));
            results.push(edit.unset(type_ref, "a"));
        }
        let error = if is_missing {
            EditError::NotThere
        } else {
            EditError::TooFar { length }
        };
        expect(
            "refusal",
            "the results of invalid edits",
            &vec![Err(error); results.len()],
            &results,
        )?;
    }
    expect(
        "refusal",
        "the update of invalid edits",
        &None,
        &edit.finish(),
    )
}
