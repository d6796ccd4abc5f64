//! Vendor messages: search status between a leaf and its ultrapeer, and neighbour lists.

use super::{Dropped, Servent};
use crate::{
    Guid, LinkId, Role, Turn,
    wire::{Header, Vendor, kind},
};

type Name = ([u8; 4], u16, u16);

/// Lists the vendor messages that the sender supports.
const SUPPORTED: Name = ([0; 4], 0, 0);
/// An ultrapeer's request for a leaf's result count, and the leaf's response.
const STATUS_REQUEST: Name = (*b"BEAR", 11, 1);
const STATUS: Name = (*b"BEAR", 12, 1);
/// Reports the [`Progress`] of a search from an ultrapeer to its leaf.
const PROGRESS: Name = (*b"HOLD", 1, 1);
/// Lists the addresses of an ultrapeer's neighbours.
pub(super) const NEIGHBOURS: Name = (*b"HOLD", 2, 1);

/// The result count that stops a search.
pub(super) const STOP: u16 = u16::MAX;

/// The state of a search at an ultrapeer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Running = 0,
    /// The search has enough results or has covered enough of the network.
    Done = 1,
    /// The search queried all reachable ultrapeers, but there were few. Another ultrapeer may reach others.
    DoneNearby = 2,
    Rejected = 3,
}

impl Servent {
    pub(super) fn send_vendor(
        &mut self,
        turn: &mut Turn<'_>,
        to: LinkId,
        id: Guid,
        name: Name,
        data: &[u8],
    ) {
        if self
            .links
            .get(to)
            .is_some_and(|link| link.peer.takes_vendor_messages)
        {
            self.send(
                turn,
                to,
                Header::direct(id, kind::VENDOR),
                &Vendor { name, data }.to_bytes(),
            );
        }
    }

    pub(super) fn list_vendor_messages(&mut self, turn: &mut Turn<'_>, to: LinkId) {
        // Holdfast peers already know the supported messages from the handshake.
        if self
            .links
            .get(to)
            .is_some_and(|link| !link.peer.has_extensions)
        {
            let names = [STATUS_REQUEST, STATUS].map(|name| Vendor { name, data: &[] }.to_bytes());
            let data = [&(names.len() as u16).to_le_bytes()[..], &names.concat()].concat();
            self.send_vendor(turn, to, Guid::default(), SUPPORTED, &data);
        }
    }

    pub(super) fn report(
        &mut self,
        turn: &mut Turn<'_>,
        leaf: LinkId,
        query: Guid,
        progress: Progress,
    ) {
        if self
            .links
            .get(leaf)
            .is_some_and(|link| link.peer.has_extensions)
        {
            self.send_vendor(turn, leaf, query, PROGRESS, &[progress as u8]);
        }
    }

    pub(super) fn send_status(
        &mut self,
        turn: &mut Turn<'_>,
        ultrapeer: LinkId,
        query: Guid,
        results: u16,
    ) {
        self.send_vendor(turn, ultrapeer, query, STATUS, &results.to_le_bytes());
    }

    pub(super) fn on_vendor(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        header: Header,
        payload: &[u8],
    ) -> Result<(), Dropped> {
        let Vendor { name, data } = Vendor::read(payload)?;
        match (self.config.role, name, data) {
            (Role::Leaf, STATUS_REQUEST, _) => {
                let results = self.searches.counted(header.id);
                self.send_status(turn, from, header.id, results.unwrap_or(STOP));
            }
            (Role::Ultrapeer, STATUS, [low, high, ..]) => {
                let results = usize::from(u16::from_le_bytes([*low, *high]));
                self.dynamic.retain(|query| {
                    query.header.id != header.id
                        || query.requester != Some(from)
                        || results < query.counter.target
                });
            }
            (Role::Ultrapeer, NEIGHBOURS, _) => self.on_neighbour_list(from, data),
            (Role::Leaf, PROGRESS, [state, ..]) => {
                let known = [Progress::Running, Progress::Done, Progress::DoneNearby];
                let progress = known.into_iter().find(|known| *known as u8 == *state);
                self.on_progress(
                    turn,
                    from,
                    header.id,
                    progress.unwrap_or(Progress::Rejected),
                );
            }
            _ => {}
        }
        Ok(())
    }
}
