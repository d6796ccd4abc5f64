//! `engine gnutella peers`.

use super::{Failure, Node, counted, word};
use clap::Args;
use holdfast_gnutella_service::{
    PeersStatus,
    api::{self, AddPeer, Nothing, PeerRequest, RemovePeer},
};
use holdfast_units::format_bytes;

/// Show the node's connections, recent disconnects and failed connection attempts
#[derive(Debug, Args)]
pub struct Peers {
    /// Add a persistent peer, which is kept across restarts
    #[arg(long, value_name = "HOST:PORT")]
    add: Option<String>,
    /// Remove a peer added with --add, and disconnect from it
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "add")]
    remove: Option<String>,
}

impl Peers {
    pub(super) async fn run(self, node: &Node) -> Result<(), Failure> {
        let status = match (self.add, self.remove) {
            (Some(address), _) => node.client.ask::<AddPeer>(&PeerRequest { address }).await?,
            (None, Some(address)) => {
                return Ok(node
                    .client
                    .ask::<RemovePeer>(&PeerRequest { address })
                    .await?);
            }
            (None, None) => node.client.ask::<api::Peers>(&Nothing {}).await?,
        };
        Ok(node.print(&status, lines)?)
    }
}

fn age(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        _ => format!("{}h", seconds / 3600),
    }
}

fn lines(status: &PeersStatus) -> String {
    let links = counted(status.links.len() as u64, "link");
    let mut text = format!("{} at {}, {links}", word(status.role), status.address);
    if !status.configured.is_empty() {
        text += &format!("; persistent peers: {}", status.configured.join(", "));
    }
    for link in &status.links {
        let received = format_bytes(link.received_bytes);
        let sent = format_bytes(link.sent_bytes);
        text += &format!(
            "\n{}\t{}\t{}\tup {}, idle {}\t{received} in, {sent} out",
            link.address,
            word(link.role),
            link.agent,
            age(link.seconds),
            age(link.silent_seconds)
        );
    }
    for ended in &status.ended {
        text += &format!(
            "\n{}\tended {} ago\t{}",
            ended.address,
            age(ended.seconds_ago),
            ended.reason
        );
        if ended.times > 1 {
            text += &format!(" ({} times)", ended.times);
        }
    }
    text
}
