//! Counters, flags, registers, sets and trees that several copies change at the same time.

use holdfast_crdt::{Document, Edit, EditError, StateVector, Wins};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::{Value, json};

/// Copies by number, each with its own author.
struct Copies(Vec<Document>);

impl Copies {
    fn new(count: usize) -> Copies {
        Copies(vec![Document::default(); count])
    }

    fn edit<T>(&mut self, copy: usize, edit: impl FnOnce(&mut Edit<'_>) -> T) -> T {
        let mut open = self.0[copy].edit(copy as u64 + 1);
        let result = edit(&mut open);
        open.finish();
        result
    }

    /// All get what they lack.
    fn meet(&mut self) -> &Document {
        for copy in 0..self.0.len() {
            for other in 0..self.0.len() {
                let known = self.0[copy].state_vector();
                let update = self.0[other].encode(&known);
                self.0[copy].apply(&update).expect("an update");
            }
        }
        let state = |document: &Document| document.encode(&StateVector::default());
        assert!(self.0.iter().all(|copy| state(copy) == state(&self.0[0])));
        &self.0[0]
    }
}

#[test]
fn concurrent_counter_updates_are_not_lost() {
    let mut copies = Copies::new(3);
    for copy in 0..3 {
        copies.edit(copy, |edit| edit.count("likes", 2).expect("a sum"));
        copies.edit(copy, |edit| {
            edit.count("likes", copy as i64 - 5).expect("a sum")
        });
        copies.edit(copy, |edit| edit.count("likes/2", 1).expect("a sum"));
    }
    let merged = copies.meet();
    assert_eq!(
        (merged.counter("likes"), merged.counter("likes/2")),
        (-6, 3)
    );
    assert_eq!(
        merged.shared("$counters"),
        Some(json!({"likes": -6, "likes/2": 3}))
    );
    assert_eq!(merged.counter("lik"), 0);
    let far = copies.edit(0, |edit| edit.count("likes", 1 << 54));
    assert_eq!(far, Err(EditError::TooMuch));
    // A client of Yjs may put a number there that is nobody's sum.
    let views = |edit: &mut Edit<'_>| edit.set(&"$counters".into(), "views", &7.0.into());
    copies.edit(0, views).expect("a map");
    let expected = json!({"likes": -6, "likes/2": 3, "views": 7});
    assert_eq!(copies.0[0].shared("$counters"), Some(expected));
}

#[test]
fn concurrent_add_and_remove_follow_the_conflict_policy() {
    for (wins, expected) in [(Wins::Addition, true), (Wins::Removal, false)] {
        let mut copies = Copies::new(3);
        let red = json!("red");
        copies.edit(0, |edit| {
            edit.turn("on", true, wins);
            edit.add("tags", &red, wins);
        });
        copies.meet();
        copies.edit(1, |edit| {
            edit.turn("on", false, wins);
            edit.remove("tags", &red, wins);
        });
        assert!(!copies.0[1].flag("on", wins) && !copies.0[1].has_element("tags", &red, wins));
        // Two others put it in again, one of them for a moment only.
        for copy in [0, 2] {
            copies.edit(copy, |edit| {
                edit.turn("on", true, wins);
                edit.add("tags", &red, wins);
            });
        }
        copies.edit(2, |edit| {
            edit.turn("on", false, wins);
            edit.remove("tags", &red, wins);
        });
        let merged = copies.meet();
        assert_eq!(
            (
                merged.flag("on", wins),
                merged.has_element("tags", &red, wins)
            ),
            (expected, expected)
        );
        // Later, the last one counts.
        for is_in in [true, false, true] {
            copies.edit(1, |edit| {
                if is_in {
                    edit.add("tags", &red, wins)
                } else {
                    edit.remove("tags", &red, wins)
                }
            });
            assert_eq!(copies.meet().has_element("tags", &red, wins), is_in);
        }
    }
}

#[test]
fn set_elements_compare_by_value_and_set_names_do_not_collide() {
    let mut copies = Copies::new(1);
    copies.edit(0, |edit| {
        for element in [
            json!(1),
            json!(1.0),
            json!("1"),
            json!({"a": [1]}),
            json!("a\"]"),
        ] {
            edit.add("a", &element, Wins::Addition);
        }
        edit.add("a\",\"b", &json!(2), Wins::Addition);
        edit.add("empty", &json!(2), Wins::Removal);
        edit.remove("empty", &json!(2), Wins::Removal);
    });
    let sets = copies.0[0].shared("$sets");
    let expected = json!({"a": ["1", "a\"]", 1, {"a": [1]}], "a\",\"b": [2]});
    assert_eq!(sets, Some(expected));
    assert_eq!(
        copies.0[0].shared("$strict_sets"),
        Some(json!({"empty": []}))
    );
}

#[test]
fn register_keeps_all_concurrent_writes() {
    let mut copies = Copies::new(3);
    copies.edit(0, |edit| edit.assign("title", &json!("old")));
    copies.meet();
    copies.edit(0, |edit| edit.assign("title", &json!("A")));
    copies.edit(1, |edit| edit.assign("title", &json!({"b": null})));
    let mut written = copies.meet().register("title");
    written.sort_by_key(Value::to_string);
    assert_eq!(written, [json!("A"), json!({"b": null})]);
    copies.edit(2, |edit| edit.assign("title", &json!("C")));
    assert_eq!(copies.meet().register("title"), [json!("C")]);
}

fn ids(document: &Document) -> String {
    let node = |node: holdfast_crdt::Node| {
        node.under
            .map_or(node.id.clone(), |under| format!("{under}/{}", node.id))
    };
    let ids: Vec<_> = document.tree("t").into_iter().map(node).collect();
    ids.join(" ")
}

#[test]
fn tree_nodes_move_and_concurrent_inserts_do_not_interleave() {
    let mut copies = Copies::new(2);
    copies.edit(0, |edit| {
        for id in ["a", "b", "c"] {
            edit.move_node("t", id, None, None).expect("a place");
        }
        edit.move_node("t", "d", Some("b"), None).expect("a place");
        edit.move_node("t", "c", None, Some(0)).expect("a place");
        edit.label("t", "c", &json!("first")).expect("it is there");
    });
    assert_eq!(ids(copies.meet()), "c a b b/d");
    let far = copies.edit(0, |edit| edit.move_node("t", "a", None, Some(3)));
    assert_eq!(far, Err(EditError::TooFar { length: 2 }));
    let inside = copies.edit(0, |edit| edit.move_node("t", "b", Some("d"), None));
    assert_eq!(inside, Err(EditError::InItself));
    let nowhere = copies.edit(0, |edit| edit.move_node("t", "b", Some("x"), None));
    assert_eq!(nowhere, Err(EditError::NotThere));
    for (copy, names) in ["xyz", "XYZ"].iter().enumerate() {
        for (at, id) in names.chars().enumerate() {
            let placed = copies.edit(copy, |edit| {
                edit.move_node("t", &id.to_string(), None, Some(2 + at as u32))
            });
            placed.expect("a place");
        }
    }
    assert_eq!(ids(copies.meet()), "c a x y z X Y Z b b/d");
    // Deleted with what lies under it. What somebody else puts there meanwhile is at the root.
    copies
        .edit(0, |edit| edit.prune("t", "b"))
        .expect("it is there");
    copies
        .edit(1, |edit| edit.move_node("t", "e", Some("b"), None))
        .expect("a place");
    let listed = ids(copies.meet());
    assert!(
        listed.ends_with(" e") || listed.starts_with("e ") || listed.contains(" e "),
        "{listed}"
    );
    assert!(!listed.contains('d') && !listed.contains('b'), "{listed}");
}

#[test]
fn two_nodes_that_are_moved_into_each_other_stay_in_the_tree() {
    let mut copies = Copies::new(2);
    copies.edit(0, |edit| {
        for id in ["home", "a", "b"] {
            edit.move_node("t", id, None, None).expect("a place");
        }
        edit.move_node("t", "a", Some("home"), None)
            .expect("a place");
    });
    copies.meet();
    copies
        .edit(0, |edit| edit.move_node("t", "a", Some("b"), None))
        .expect("a place");
    copies
        .edit(1, |edit| edit.move_node("t", "b", Some("a"), None))
        .expect("a place");
    assert_eq!(ids(copies.meet()), "home home/a a/b");

    // Deleting one node of the cycle leaves the other where it was shown.
    let pruned = copies.edit(0, |edit| edit.prune("t", "b"));
    pruned.expect("a node");
    assert_eq!(ids(copies.meet()), "home home/a");
}

#[test]
fn concurrent_moves_neither_lose_nor_duplicate_tree_nodes() {
    for seed in 0..200 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut draw = |below: usize| (rng.next_u64() % below as u64) as usize;
        let mut copies = Copies::new(3);
        let nodes = ["a", "b", "c", "d", "e", "f"];
        copies.edit(0, |edit| {
            nodes
                .iter()
                .for_each(|id| edit.move_node("t", id, None, None).expect("a place"));
        });
        for _ in 0..10 {
            copies.meet();
            for _ in 0..8 {
                let copy = draw(3);
                let id = nodes[draw(6)];
                let under = [None, Some(nodes[draw(6)])][draw(2)];
                let siblings = copies.0[copy]
                    .tree("t")
                    .iter()
                    .filter(|node| node.under.as_deref() == under && node.id != id)
                    .count();
                let at = draw(siblings + 1);
                let placed =
                    copies.edit(copy, |edit| edit.move_node("t", id, under, Some(at as u32)));
                if placed.is_ok() {
                    let tree = copies.0[copy].tree("t");
                    let found = tree
                        .iter()
                        .filter(|node| node.under.as_deref() == under)
                        .position(|node| node.id == id);
                    assert_eq!(found, Some(at), "seed {seed}");
                }
            }
        }
        let tree = copies.meet().tree("t");
        let mut found: Vec<_> = tree.iter().map(|node| &node.id[..]).collect();
        found.sort_unstable();
        assert_eq!(found, nodes, "seed {seed}");
    }
}
