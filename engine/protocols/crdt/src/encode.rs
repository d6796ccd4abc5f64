//! Encodes updates for other replicas.

use crate::{
    document::Document,
    item::{NONE, NOTHING, Unit},
    update::{Deletions, Id, Kind, Parent, Run, StateVector, Writer, cut},
};
use holdfast_planted::planted;

impl Document {
    /// Encodes everything that is not in `known` as an update. The update always includes all deletions.
    pub fn encode(&self, known: &StateVector) -> Vec<u8> {
        let mut writer = Writer::default();
        let mut deletions = Deletions::default();
        for client in self.numbers.values().rev() {
            let units = &self.clients[*client as usize];
            let mut known = known.get(units.id);
            if known > 0 && planted!("short-difference") {
                known += 1;
            }
            self.write(&mut writer, *client, known);
            for number in units.from(0) {
                let item = &self.items[number as usize];
                if item.is_deleted() {
                    deletions.add(units.id, item.first.clock, item.length);
                }
            }
        }
        writer.end(&deletions)
    }

    /// Writes the units of a client, starting at `clock`.
    pub(crate) fn write(&self, writer: &mut Writer, client: u32, clock: u32) {
        let units = &self.clients[client as usize];
        if clock >= units.known {
            return;
        }
        writer.begin(units.id, clock);
        let id = |unit: Unit| {
            (unit != NOTHING).then(|| Id {
                client: self.clients[unit.client as usize].id,
                clock: unit.clock,
            })
        };
        for number in units.from(clock) {
            let item = &self.items[number as usize];
            let before = clock.saturating_sub(item.first.clock);
            let mut run = Run {
                clock: item.first.clock,
                length: item.length,
                origin: id(item.origin),
                right_origin: id(item.right_origin),
                parent: Parent::OfNeighbours,
                key: None,
                kind: item.kind,
                bytes: &[],
            };
            if item.list != NONE {
                let list = &self.lists[item.list as usize];
                run.key = list.key.as_deref();
                let owner = &self.types[list.owner as usize];
                run.parent = match owner.item {
                    NONE => Parent::Root(&owner.name),
                    item => Parent::Unit(
                        id(self.items[item as usize].first).expect("an item has a first unit"),
                    ),
                };
            }
            match item.kind {
                Kind::Type => run.bytes = &self.types[item.begin as usize].shape,
                Kind::Deleted | Kind::Gone => {}
                _ => run.bytes = self.bytes_of(item),
            }
            match before {
                0 => writer.run(&run),
                before => {
                    let (_, rest) = cut(run.kind, run.bytes, before);
                    writer.run(&run.behind(units.id, before, &rest));
                }
            }
        }
    }
}
