//! Edits of missing types and beyond the end of a type. Each must be rejected and change nothing.

use crate::editor::{Checked, expect};
use holdfast_crdt::{Any, Document, Edit, EditError, Id, Marks, Place, Shape};
use holdfast_sim::draw::Draws;
use serde_json::json;

/// An author that no replica has.
const AUTHOR: u64 = 9_999;

fn insert_all(edit: &mut Edit<'_>, place: &Place, position: u32) -> [Result<(), EditError>; 5] {
    [
        edit.write(place, position, "a"),
        edit.write_marked(place, position, "a", &Marks::new()),
        edit.embed(place, position, &json!({})),
        edit.push(place, position, &[Any::Null]),
        edit.push_type(place, position, Shape::Map).map(drop),
    ]
}

fn change_all(
    edit: &mut Edit<'_>,
    place: &Place,
    position: u32,
    length: u32,
) -> [Result<(), EditError>; 2] {
    [
        edit.delete(place, position, length),
        edit.mark(place, position, length, "bold", &json!(true)),
    ]
}

pub(crate) fn check(document: &mut Document, draws: &mut Draws) -> Checked {
    let mut places = vec![Place::Unit(Id {
        client: AUTHOR,
        clock: 0,
    })];
    for (client, known) in document.state_vector().0.into_iter().take(3) {
        let clocks = [known, draws.range(0, known.into()) as u32];
        places.extend(clocks.map(|clock| Place::Unit(Id { client, clock })));
    }
    places.extend(["text", "array"].map(Place::from));

    let mut edit = document.edit(AUTHOR);
    for place in &places {
        let length = edit.document().length(place);
        let is_missing =
            matches!(place, Place::Unit(_)) && edit.document().read(place, None).is_none();
        let inside = draws.range(0, u64::from(length) + 1) as u32;
        let mut results =
            insert_all(&mut edit, place, *draws.pick(&[length + 1, u32::MAX])).to_vec();
        results.extend(change_all(
            &mut edit,
            place,
            inside,
            *draws.pick(&[length - inside + 1, u32::MAX]),
        ));
        if is_missing {
            results.extend(insert_all(&mut edit, place, 0));
            results.push(edit.set(place, "a", &Any::Null));
            results.push(edit.set_type(place, "a", Shape::Text).map(drop));
            results.push(edit.unset(place, "a"));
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
