//! Copies that have the same edits are equal to the last byte, in whatever order the edits came and however often.

use holdfast_crdt::{Any, Document, Order, Shape, StateVector, TypeRef};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::json;

struct Copy {
    document: Document,
    client: u64,
    /// Updates that have not come yet, by number.
    in_flight: Vec<usize>,
}

struct History {
    rng: ChaCha8Rng,
    copies: Vec<Copy>,
    updates: Vec<Vec<u8>>,
    /// Texts, arrays and maps that somebody made.
    types: [Vec<TypeRef>; 3],
}

const WORDS: [&str; 8] = ["a", "lamp", " ", "🙂", "zwölf", "b", "\n", "👩‍👩‍👧"];

impl History {
    fn new(seed: u64, order: Order) -> History {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let copies = 2 + rng.next_u64() % 4;
        let copy = |client| Copy {
            document: Document::new(order),
            client: client * 7 + 1,
            in_flight: Vec::new(),
        };
        History {
            rng,
            copies: (0..copies).map(copy).collect(),
            updates: Vec::new(),
            types: ["text", "array", "map"].map(|name| vec![TypeRef::from(name)]),
        }
    }

    fn draw(&mut self, below: u32) -> u32 {
        (self.rng.next_u64() % u64::from(below)) as u32
    }

    /// Somebody changes something.
    fn edit(&mut self, replica: usize) {
        let kind = [0, 0, 0, 1, 1, 2, 2][self.draw(7) as usize];
        let target = self.draw(self.types[kind].len() as u32) as usize;
        let target = self.types[kind][target].clone();
        let length = self.copies[replica].document.length(&target);
        let at = self.draw(length + 1);
        let some = self.draw((length - at).min(6) + 1);
        let action = self.draw(10);
        let number = self.draw(1_000);
        let copy = &mut self.copies[replica];
        let mut edit = copy.document.edit(copy.client);
        let new = match (kind, action) {
            (_, 0..3) if kind < 2 => edit.delete(&target, at, some).map(|()| None),
            (0, 3..5) => {
                let value = [json!(true), json!(null), json!("red")][number as usize % 3].clone();
                let name = ["bold", "color"][number as usize % 2];
                edit.mark(&target, at, some, name, &value).map(|()| None)
            }
            (0, _) => {
                let word = WORDS[number as usize % WORDS.len()];
                edit.write(&target, at, word).map(|()| None)
            }
            (1, 9) => {
                let shape = [Shape::Text, Shape::Array, Shape::Map][number as usize % 3];
                let new = edit.push_type(&target, at, shape);
                new.map(|new| Some((number as usize % 3, new)))
            }
            (1, _) => {
                let values = [Any::Number(f64::from(number)), Any::Bool(true)];
                edit.push(&target, at, &values[..1 + number as usize % 2])
                    .map(|()| None)
            }
            (_, 0..2) => edit
                .unset(&target, WORDS[number as usize % 3])
                .map(|()| None),
            (_, 2) => {
                let new = edit.set_type(&target, "list", Shape::Array);
                new.map(|new| Some((1, new)))
            }
            _ => {
                let value = Any::Number(f64::from(number));
                edit.set(&target, WORDS[number as usize % 3], &value)
                    .map(|()| None)
            }
        };
        // It may have been deleted, or not be there yet.
        if let Ok(Some((kind, new))) = new {
            self.types[kind].push(new);
        }
        if let Some(update) = edit.finish() {
            self.updates.push(update);
            for (other, copy) in self.copies.iter_mut().enumerate() {
                if other != replica {
                    copy.in_flight.push(self.updates.len() - 1);
                }
            }
        }
    }

    /// Some edits of others arrive, in any order, and some of them again later.
    fn deliver(&mut self, replica: usize, count: usize) {
        for _ in 0..count.min(self.copies[replica].in_flight.len()) {
            let next = self.draw(self.copies[replica].in_flight.len() as u32) as usize;
            let again = self.draw(10) == 0;
            let copy = &mut self.copies[replica];
            let update = if again {
                copy.in_flight[next]
            } else {
                copy.in_flight.swap_remove(next)
            };
            copy.document
                .apply(&self.updates[update])
                .expect("an update");
        }
    }
}

fn check(seed: u64, order: Order) {
    let mut history = History::new(seed, order);
    for _ in 0..30 + history.draw(80) {
        let replica = history.draw(history.copies.len() as u32) as usize;
        history.edit(replica);
        let replica = history.draw(history.copies.len() as u32);
        let count = history.draw(6);
        history.deliver(replica as usize, count as usize);
        // Or a copy asks another for all that it lacks.
        if history.draw(20) == 0 {
            let source = replica as usize;
            let other = history.draw(history.copies.len() as u32) as usize;
            let known = history.copies[source].document.state_vector();
            let update = history.copies[other].document.encode(&known);
            history.copies[source]
                .document
                .apply(&update)
                .expect("an update");
        }
    }
    let mut ends = Vec::new();
    for replica in 0..history.copies.len() {
        while !history.copies[replica].in_flight.is_empty() {
            history.deliver(replica, 1);
        }
        let document = &history.copies[replica].document;
        document.check();
        assert_eq!(document.waiting().count(), 0, "seed {seed}");
        let contents: Vec<_> = document
            .roots()
            .map(|(name, _)| document.read(&name.into(), None))
            .collect();
        ends.push((
            document.state_vector(),
            contents,
            document.encode(&StateVector::default()),
        ));
    }
    let mut merged = Document::new(order);
    merged.apply(&ends[0].2).expect("an update");
    merged.check();
    assert_eq!(
        merged.encode(&StateVector::default()),
        ends[0].2,
        "seed {seed}, loaded"
    );
    for end in &ends[1..] {
        assert_eq!(end.1, ends[0].1, "seed {seed}");
        assert_eq!(end, &ends[0], "seed {seed}");
    }
}

#[test]
fn replicas_converge() {
    for seed in 0..400 {
        check(seed, Order::Yjs);
        check(seed, Order::FugueMax);
    }
}
