//! Records what a replica does.

use crate::labels::{describe, role_name};
use holdfast_raft::{Event as RaftEvent, Role, Term};
use holdfast_replica::{Event, Observer, Output, Replica, StateMachine};
use holdfast_sim::full::World;
use std::sync::{Arc, Mutex, PoisonError};

/// Receives the events of replicas.
pub trait Onlooker: Send + Sync + 'static {
    /// Called when a replica becomes leader. `was_ordered` is set if the previous leader transferred leadership to it.
    fn leads(&self, _node: u32, _term: Term, _was_ordered: bool) {}

    /// Called for each event of a replica.
    fn event(&self, _node: u32, _event: &Event) {}
}

/// Records the actions of the replica at `node` for the timeline, and reports them to `onlooker`.
pub fn observer<S: StateMachine>(
    world: &World,
    node: u32,
    onlooker: impl Onlooker,
) -> Arc<dyn Observer<S>> {
    Arc::new(Drawn {
        world: world.clone(),
        node,
        onlooker,
        was_ordered: Mutex::new(false),
    })
}

struct Drawn<O> {
    world: World,
    node: u32,
    onlooker: O,
    /// Whether the replica is campaigning because of a leadership transfer.
    was_ordered: Mutex<bool>,
}

impl<O> Drawn<O> {
    /// Records whether the replica is the target of a leadership transfer. Returns the previous value.
    fn order(&self, is_ordered: bool) -> bool {
        let mut was_ordered = self
            .was_ordered
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut was_ordered, is_ordered)
    }
}

impl<S: StateMachine, O: Onlooker> Observer<S> for Drawn<O> {
    fn started(&self, replica: &Replica<S>, _repaired: bool) {
        self.order(false);
        let term = replica.raft().term();
        self.world.note_state(self.node, "follower", term);
    }

    fn output(&self, _replica: &Replica<S>, output: &Output<S>) {
        let Output::Event(event) = output else { return };
        self.onlooker.event(self.node, event);
        match event {
            Event::Raft(RaftEvent::Role { role, term }) => {
                self.world.note_state(self.node, role_name(*role), *term);
                match role {
                    Role::Leader => self.onlooker.leads(self.node, *term, self.order(false)),
                    Role::Follower => drop(self.order(false)),
                    Role::PreCandidate | Role::Candidate => {}
                }
            }
            Event::Raft(RaftEvent::CampaignOrdered) => drop(self.order(true)),
            _ => {}
        }
        if self.world.is_drawn()
            && let Some(words) = describe(event)
        {
            self.world.note(self.node, || words);
        }
    }

    fn settled(&self, _replica: &Replica<S>) {}
}
