//! Write and read quorums: the number of nodes that a request needs.

use crate::{Journal, Ticket, journal::TIMEOUT};
use holdfast_api::{
    Problem, ProblemKind, Query,
    table::{Kind, Parameter},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The time for which a write that needs no majority waits for one, if there is a leader. A client of a healthy cluster therefore
/// reads its own writes on any node.
const COMMIT_GRACE: Duration = Duration::from_millis(250);
/// The assumed size of a cluster whose members this node does not know yet.
const DEFAULT_MEMBERS: usize = 3;

/// A number of nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Quorum {
    /// More than half of the members.
    #[default]
    Majority,
    /// This many members, or all if there are fewer.
    Nodes(usize),
    /// All members.
    All,
}

impl Quorum {
    /// The query parameter `w`.
    pub const PARAMETER: Parameter = Parameter::query(
        "w",
        Kind::Text,
        "The number of nodes that must have stored the write before it is acknowledged: a number, `all`, or by default `quorum`, a majority. A \
         request with an `Idempotency-Key` always needs a majority.",
    );

    /// Parses a number, `one`, `quorum` or `all`.
    pub fn parse(text: &str) -> Option<Quorum> {
        match &*text.to_ascii_lowercase() {
            "one" => Some(Quorum::Nodes(1)),
            "quorum" => Some(Quorum::Majority),
            "all" => Some(Quorum::All),
            number => number.parse().ok().map(Quorum::Nodes),
        }
    }

    /// Consumes the query parameter `w`.
    pub fn of_query(query: &mut Query) -> Result<Quorum, Problem> {
        let Some(text) = query.text("w")? else {
            return Ok(Quorum::Majority);
        };
        let quorum = Quorum::parse(&text).filter(|quorum| *quorum != Quorum::Nodes(0));
        quorum.ok_or_else(|| {
            Problem::bad_request(format!(
                "query parameter `w` must be a number from 1, one, quorum or all, not `{text}`"
            ))
        })
    }
}

impl Journal {
    /// Returns the number of nodes in a quorum.
    pub fn count(&self, quorum: Quorum) -> usize {
        let members = if self.role_status().is_alone {
            1
        } else {
            match self.members() {
                0 => DEFAULT_MEMBERS,
                members => members,
            }
        };
        match quorum {
            Quorum::Majority => members / 2 + 1,
            Quorum::Nodes(nodes) => nodes.clamp(1, members),
            Quorum::All => members,
        }
    }

    /// Returns whether a request for this quorum uses the journal. It goes only through the log if it asks for exactly a majority.
    pub async fn serves(&self, quorum: Quorum) -> bool {
        self.activate();
        if self.count(quorum) == self.count(Quorum::Majority) {
            return false;
        }
        // The first write waits for the activation, so that its commit does not.
        self.is_active().await;
        true
    }

    /// Waits until this many nodes have stored a write.
    ///
    /// # Errors
    /// `outcome-unknown` after a timeout. The write stays in the journal.
    pub async fn acknowledge(&self, ticket: Ticket, quorum: Quorum) -> Result<(), Problem> {
        let nodes = self.count(quorum);
        let majority = self.count(Quorum::Majority);
        let host = &self.0.backend.host;
        self.0.is_urgent.send_replace(true);
        let stored = async {
            if nodes >= majority {
                self.committed(ticket.position).await;
            } else {
                self.stored(ticket.position).await;
            }
            // A commit proves a majority, and the local disk proves one node. Any other number needs the peers' word.
            if nodes > 1 && nodes != majority {
                self.replicated(ticket, nodes - 1).await;
            }
        };
        host.timeout(TIMEOUT, stored).await.map_err(|_| {
            let detail = format!("timed out waiting for {nodes} nodes to store the write. It will be applied unless this node's disk is lost");
            Problem::new(ProblemKind::OutcomeUnknown, detail)
        })?;

        if self.has_leader() {
            // The write is acknowledged in either case.
            let _ = host
                .timeout(COMMIT_GRACE, self.committed(ticket.position))
                .await;
        }
        Ok(())
    }
}
