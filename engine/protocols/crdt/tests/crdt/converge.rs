//! Copies that have the same edits are equal to the last byte, in whatever order the edits came and however often.

use holdfast_crdt::{Any, Document, Order, Place, Shape, StateVector};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{RngCore, SeedableRng},
};
use serde_json::json;

struct Copy {
    document: Document,
    client: u64,
    /// Updates that have not come yet, by number.
    coming: Vec<usize>,
}

struct History {
    rng: ChaCha8Rng,
    copies: Vec<Copy>,
    updates: Vec<Vec<u8>>,
    /// Texts, arrays and maps that somebody made.
    places: [Vec<Place>; 3],
}

const WORDS: [&str; 8] = ["a", "lamp", " ", "🙂", "zwölf", "b", "\n", "👩‍👩‍👧"];

impl History {
    fn new(seed: u64, order: Order) -> History {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let copies = 2 + rng.next_u64() % 4;
        let copy = |client| Copy {
            document: Document::new(order),
            client: client * 7 + 1,
            coming: Vec::new(),
        };
        History {
            rng,
            copies: (0..copies).map(copy).collect(),
            updates: Vec::new(),
            places: ["text", "array", "map"].map(|name| vec![Place::from(name)]),
        }
    }

    fn draw(&mut self, below: u32) -> u32 {
        (self.rng.next_u64() % u64::from(below)) as u32
    }

    /// Somebody changes something.
    fn edit(&mut self, who: usize) {
        let kind = [0, 0, 0, 1, 1, 2, 2][self.draw(7) as usize];
        let place = self.draw(self.places[kind].len() as u32) as usize;
        let place = self.places[kind][place].clone();
        let length = self.copies[who].document.length(&place);
        let at = self.draw(length + 1);
        let some = self.draw((length - at).min(6) + 1);
        let (what, number) = (self.draw(10), self.draw(1_000));
        let copy = &mut self.copies[who];
        let mut edit = copy.document.edit(copy.client);
        let new = match (kind, what) {
            (_, 0..3) if kind < 2 => edit.delete(&place, at, some).map(|()| None),
            (0, 3..5) => {
                let value = [json!(true), json!(null), json!("red")][number as usize % 3].clone();
                let name = ["bold", "color"][number as usize % 2];
                edit.mark(&place, at, some, name, &value).map(|()| None)
            }
            (0, _) => {
                let word = WORDS[number as usize % WORDS.len()];
                edit.write(&place, at, word).map(|()| None)
            }
            (1, 9) => {
                let shape = [Shape::Text, Shape::Array, Shape::Map][number as usize % 3];
                let new = edit.push_type(&place, at, shape);
                new.map(|new| Some((number as usize % 3, new)))
            }
            (1, _) => {
                let values = [Any::Number(f64::from(number)), Any::Bool(true)];
                edit.push(&place, at, &values[..1 + number as usize % 2])
                    .map(|()| None)
            }
            (_, 0..2) => edit
                .unset(&place, WORDS[number as usize % 3])
                .map(|()| None),
            (_, 2) => {
                let new = edit.set_type(&place, "list", Shape::Array);
                new.map(|new| Some((1, new)))
            }
            _ => {
                let value = Any::Number(f64::from(number));
                edit.set(&place, WORDS[number as usize % 3], &value)
                    .map(|()| None)
            }
        };
        // It may have been deleted, or not be there yet.
        if let Ok(Some((kind, new))) = new {
            self.places[kind].push(new);
        }
        if let Some(update) = edit.finish() {
            self.updates.push(update);
            for (other, copy) in self.copies.iter_mut().enumerate() {
                if other != who {
                    copy.coming.push(self.updates.len() - 1);
                }
            }
        }
    }

    /// Some edits of others arrive, in any order, and some of them again later.
    fn deliver(&mut self, who: usize, count: usize) {
        for _ in 0..count.min(self.copies[who].coming.len()) {
            let next = self.draw(self.copies[who].coming.len() as u32) as usize;
            let again = self.draw(10) == 0;
            let copy = &mut self.copies[who];
            let update = match again {
                true => copy.coming[next],
                false => copy.coming.swap_remove(next),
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
        let who = history.draw(history.copies.len() as u32) as usize;
        history.edit(who);
        let (who, count) = (history.draw(history.copies.len() as u32), history.draw(6));
        history.deliver(who as usize, count as usize);
        // Or a copy asks another for all that it lacks.
        if history.draw(20) == 0 {
            let (one, other) = (
                who as usize,
                history.draw(history.copies.len() as u32) as usize,
            );
            let known = history.copies[one].document.state_vector();
            let update = history.copies[other].document.encode(&known);
            history.copies[one]
                .document
                .apply(&update)
                .expect("an update");
        }
    }
    let mut ends = Vec::new();
    for who in 0..history.copies.len() {
        while !history.copies[who].coming.is_empty() {
            history.deliver(who, 1);
        }
        let document = &history.copies[who].document;
        document.check();
        assert_eq!(document.waiting().count(), 0, "seed {seed}");
        let held: Vec<_> = document
            .roots()
            .map(|(name, _)| document.read(&name.into(), None))
            .collect();
        ends.push((
            document.state_vector(),
            held,
            document.encode(&StateVector::default()),
        ));
    }
    let mut whole = Document::new(order);
    whole.apply(&ends[0].2).expect("an update");
    whole.check();
    assert_eq!(
        whole.encode(&StateVector::default()),
        ends[0].2,
        "seed {seed}, loaded"
    );
    for end in &ends[1..] {
        assert_eq!(end.1, ends[0].1, "seed {seed}");
        assert_eq!(end, &ends[0], "seed {seed}");
    }
}

#[test]
fn copies_converge() {
    for seed in 0..400 {
        check(seed, Order::Yjs);
        check(seed, Order::FugueMax);
    }
}
