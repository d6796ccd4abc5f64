//! Fills routing tables from global knowledge, so that an overlay can start without bootstrapping.

use super::{Adversary, Census, Overlay, Watch, peer::PeerKind};
use holdfast_kademlia::{Id, krpc::Contact};
use holdfast_sim::draw::{Domain, SeededRng};

/// Maximum age of a contact's last response: fifteen minutes, the time for which a contact stays good.
pub(super) const SPREAD_NS: u64 = 15 * 60 * 1_000_000_000;

impl<A: Adversary, W: Watch> Overlay<A, W> {
    /// Fills the routing tables of all honest nodes. Each bucket is filled with random nodes from its range, honest or
    /// not, each with a last response at a random time in the past fifteen minutes.
    pub fn fill_tables(&mut self) {
        let all_nodes = self.peers.iter().enumerate();
        let all_nodes = Census::of(all_nodes.map(|(node, peer)| (peer.id, node as u32)));
        for node in 0..self.peers.len() as u32 {
            self.fill_table(node, &all_nodes);
        }
    }

    fn fill_table(&mut self, node: u32, all_nodes: &Census) {
        let seed = self.setup.seed;
        let now = self.now;
        let addresses = self.addresses;
        let peer = &mut self.peers[node as usize];
        let PeerKind::Honest(core) = &mut peer.kind else {
            return;
        };
        let mut rng = SeededRng::new(seed, Domain::Overlay, u64::from(node));
        let config = core.config().clone();
        let mut range = all_nodes.entries();
        let mut chosen: Vec<usize> = Vec::new();
        for depth in 0..Id::BITS {
            // Only the node itself is left.
            if range.len() < 2 {
                break;
            }
            let middle = range.partition_point(|(id, _)| !id.bit(depth));
            let (zeros, ones) = range.split_at(middle);
            let (near, far) = if peer.id.bit(depth) {
                (ones, zeros)
            } else {
                (zeros, ones)
            };
            let capacity = config.room(depth as usize);
            chosen.clear();
            if far.len() <= capacity {
                chosen.extend(0..far.len());
            } else {
                while chosen.len() < capacity {
                    let index = rng.range(0, far.len() as u64) as usize;
                    if !chosen.contains(&index) {
                        chosen.push(index);
                    }
                }
            }
            for index in &chosen {
                let (id, other) = far[*index];
                let address = addresses.address(other);
                self.watch.adopted(node, other, id);
                core.adopt(now - rng.range(0, SPREAD_NS), Contact { id, address });
            }
            range = near;
        }
        self.arm(node);
    }
}
