//! A model of counters, sets and trees against which document replicas are checked.

use holdfast_crdt::{Document, Edit, StateVector, Wins};
use holdfast_sim::draw::Draws;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const SETS: [Wins; 2] = [Wins::Addition, Wins::Removal];
const NODES: u64 = 12;

/// The model: the effects of all operations so far.
#[derive(Default)]
pub struct Shared {
    sum: i64,
    said: Vec<Said>,
    nodes: BTreeSet<String>,
}

/// An addition to a set or a removal from it.
struct Said {
    wins: Wins,
    element: u64,
    is_in: bool,
    /// The units that record the operation, identified by their author and the clock after them. `None` for a removal
    /// that leaves no record.
    units: Option<(u64, u32)>,
    /// The author's state vector before the operation.
    known: StateVector,
}

impl Shared {
    /// Changes the counter, a set or the tree at random. Returns an error message if the edit is rejected.
    pub fn edit(
        &mut self,
        edit: &mut Edit<'_>,
        author: u64,
        draws: &mut Draws,
    ) -> Result<(), String> {
        let (what, number) = (draws.range(0, 3), draws.range(0, NODES));
        match what {
            0 => {
                let by = number as i64 - 3;
                edit.count("likes", by).map_err(|error| error.to_string())?;
                self.sum += by;
            }
            1 => {
                let (wins, is_in) = (SETS[number as usize % 2], draws.chance(0.6));
                let (element, known) = (number / 6, edit.document().state_vector());
                match is_in {
                    true => edit.add("tags", &element.into(), wins),
                    false => edit.remove("tags", &element.into(), wins),
                }
                let clock = edit.document().state_vector().0.get(&author).copied();
                let says = is_in || wins == Wins::Removal;
                self.said.push(Said {
                    wins,
                    element,
                    is_in,
                    units: clock.filter(|_| says).map(|clock| (author, clock)),
                    known,
                });
            }
            _ => {
                let tree = edit.document().tree("tasks");
                let id = format!("n{number}");
                let under = match draws.range(0, tree.len() as u64 + 1) {
                    0 => None,
                    node => Some(&tree[node as usize - 1].id[..]),
                };
                // The move is rejected if it would create a cycle.
                if edit.place("tasks", &id, under, None).is_ok() {
                    self.nodes.insert(id);
                }
            }
        }
        Ok(())
    }

    /// Compares a replica that has every update with the model. Returns the first difference.
    pub fn judge(&self, document: &Document) -> Option<String> {
        if document.counter("likes") != self.sum {
            return Some(format!(
                "the counter should be {}, but is {}",
                self.sum,
                document.counter("likes")
            ));
        }
        for wins in SETS {
            for element in 0..NODES / 6 {
                let (expected, found) = (
                    self.is_in(wins, element),
                    document.has_element("tags", &element.into(), wins),
                );
                if expected != found {
                    return Some(format!(
                        "set membership of {element} ({wins:?} wins) is {found}, expected {expected}"
                    ));
                }
            }
        }
        let tree = document.tree("tasks");
        let mut found: Vec<_> = tree.iter().map(|node| &node.id).collect();
        found.sort_unstable();
        let is_whole = found.iter().copied().eq(&self.nodes);
        (!is_whole).then(|| format!("the tree has {found:?}, expected {:?}", self.nodes))
    }

    /// Returns whether an element is in the set. Only additions and removals that no later operation on it had observed
    /// count.
    fn is_in(&self, wins: Wins, element: u64) -> bool {
        let about = || {
            self.said
                .iter()
                .filter(|said| said.wins == wins && said.element == element)
        };
        let knows = |other: &Said, (author, clock): (u64, u32)| {
            other
                .known
                .0
                .get(&author)
                .is_some_and(|known| *known >= clock)
        };
        let holds = |said: &&Said| {
            said.units
                .is_some_and(|units| !about().any(|other| knows(other, units)))
        };
        let is_out = wins == Wins::Removal && about().filter(holds).any(|said| !said.is_in);
        about().filter(holds).any(|said| said.is_in) && !is_out
    }

    /// Returns all counters, sets and trees, for comparing replicas.
    pub fn of(document: &Document) -> Value {
        let maps = ["$counters", "$sets", "$strict_sets", "$trees"];
        json!(maps.map(|map| document.shared(map)))
    }
}
