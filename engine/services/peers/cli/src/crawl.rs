use crate::client::DhtClient;
use clap::Args;
use holdfast_cli::{Failure, print_json};
use holdfast_client::Client;
use holdfast_host::Host;
use holdfast_peers::{CrawlLimits, NodeContact, api::types::DhtNode};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{
    io::{self, Write},
    net::SocketAddr,
};

/// Find all nodes in the DHT by looking up IDs across the keyspace, more densely where there are more nodes.
///
/// The node runs the lookups one at a time. If a limit stops the crawl early, the summary reports it.
#[derive(Debug, Args)]
pub struct Crawl {
    /// Maximum number of lookups
    #[arg(long, value_name = "NUMBER", default_value_t = CrawlLimits::default().lookups)]
    lookups: usize,
    /// Maximum number of nodes
    #[arg(long, value_name = "NUMBER", default_value_t = CrawlLimits::default().nodes)]
    nodes: usize,
    /// Crawl the IPv6 DHT instead of IPv4
    #[arg(long)]
    ipv6: bool,
}

/// The number of contacts in a response (BEP 5).
const K: usize = 8;

impl Crawl {
    pub async fn run(self, host: &Host, client: &Client, is_json: bool) -> Result<(), Failure> {
        let limits = CrawlLimits {
            lookups: self.lookups,
            nodes: self.nodes,
        };
        let mut crawl = holdfast_peers::Crawl::new(K, limits);
        let mut rng = host.rng("dht crawl");
        let family = if self.ipv6 { "ipv6" } else { "ipv4" };
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        let style = ProgressStyle::with_template("{spinner} {msg}");
        bar.set_style(style.expect("a template that is one"));
        while let Some(region) = crawl.next(&mut rng) {
            let known = crawl.nodes().len();
            let lookups = crawl.lookups();
            let left = crawl.left();
            bar.set_message(format!(
                "{known} nodes, {lookups} lookups, {left} regions left"
            ));
            bar.tick();
            let reply = client.dht_lookup(region.0).await?;
            let report = reply
                .reports
                .into_iter()
                .find(|report| report.family == family);
            let Some(report) = report else {
                return Err(Failure::Invalid(format!(
                    "the node is not in the {family} DHT"
                )));
            };
            let closest: Vec<NodeContact> = report.closest.into_iter().map(Into::into).collect();
            let responsive = report.hops.iter().filter(|hop| hop.responded_us.is_some());
            let contacts = responsive.map(|hop| NodeContact {
                id: hop.id,
                address: hop.address,
            });
            crawl.found(region, &closest, contacts);
        }
        bar.finish_and_clear();
        let mut out = io::stdout().lock();
        for (id, address) in crawl.nodes() {
            if is_json {
                print_node(*id, *address)?
            } else {
                writeln!(out, "{id}\t{address}")?
            }
        }
        out.flush()?;
        drop(out);
        let nodes = crawl.nodes().len();
        let lookups = crawl.lookups();
        let left = crawl.left();
        let end = if crawl.is_cut_short() {
            format!("; stopped at a limit with {left} regions left")
        } else {
            String::new()
        };
        writeln!(io::stderr(), "{nodes} nodes in {lookups} lookups{end}")?;
        Ok(())
    }
}

fn print_node(id: holdfast_kademlia::Id, address: SocketAddr) -> io::Result<()> {
    print_json(&DhtNode { id, address })
}
