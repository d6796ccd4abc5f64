//! `engine demo`: three nodes on this machine, and a shop that uses them.

mod cluster;

use self::cluster::{ExitedNode, LocalCluster, NODES, SHARED_FILE, open_in_browser};
use clap::Args;
use holdfast_cli::{
    Failure, finish,
    os::{service::hangups, stop_signal},
};
use holdfast_demo::{Settings, Shop, Stage, play, serve_site};
use holdfast_host::{
    Host, Moment,
    race::{First, first},
};
use std::{
    cell::RefCell,
    io::{self, Write},
    net::{Ipv4Addr, SocketAddr},
    process::ExitCode,
    time::Duration,
};

/// Timeout for one step of the demo.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between checks that the nodes are still running.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Delay before restarting a node that exits after the scripted steps.
const RESTART: Duration = Duration::from_secs(20);

/// Run a demo of the services: a small shop on three nodes, one of which is killed.
///
/// Starts the nodes on loopback, prints each step, checks the results, and opens the console. The nodes then run until
/// Ctrl-C, which also removes their data.
#[derive(Debug, Args)]
pub struct Demo {
    /// The first of seven consecutive ports: three for clients, three for peers, and one for the shop's site
    #[arg(long, default_value = "7480", value_parser = clap::value_parser!(u16).range(1..=65_529))]
    port: u16,
    /// Do not open the console in a browser
    #[arg(long)]
    no_open: bool,
    /// Exit when the scripted steps are done
    #[arg(long)]
    once: bool,
}

impl Demo {
    /// Runs the command.
    pub async fn run(self, host: Host) -> ExitCode {
        // Closing a terminal sends SIGHUP.
        let stop = stop_signal();
        let mut hangups = hangups();
        match first(Box::pin(self.show(&host)), first(stop, hangups.recv())).await {
            First::One(result) => finish(result),
            First::Other(_) => ExitCode::SUCCESS,
        }
    }

    async fn show(&self, host: &Host) -> Result<(), Failure> {
        let hint = |error: io::Error| match error.kind() {
            io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied => {
                Failure::Invalid(format!(
                    "{error}. The demo needs seven consecutive free ports: choose others with --port"
                ))
            }
            _ => Failure::Io(error),
        };
        let cluster = RefCell::new(LocalCluster::start(self.port).map_err(hint)?);
        let site = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port + LocalCluster::PORTS));
        let listener = host.network.listen(site).await;
        let named = |error: io::Error| {
            io::Error::new(error.kind(), format!("port {}: {error}", site.port()))
        };
        let _site = serve_site(host, listener.map_err(named).map_err(hint)?);
        let endpoints =
            Vec::from_iter((1..=NODES).map(|node| cluster.borrow().address(node).to_string()));
        let mut stage = Terminal {
            host,
            began: host.now(),
            cluster: &cluster,
        };
        stage.report(
            "cluster",
            &format!("starting three nodes at {}", endpoints.join(", ")),
        );
        let settings = Settings {
            endpoints,
            site: format!("http://{site}"),
            currency: "EUR",
            timeout: TIMEOUT,
        };
        let shop = Shop::new(host, settings);
        let script = async {
            play(&shop, &mut stage).await?;
            shop.connect_peers().await
        };
        match first(Box::pin(script), casualty(host, &cluster)).await {
            First::One(outcome) => {
                outcome.map_err(|fault| Failure::Incomplete(fault.to_string()))?
            }
            First::Other(ExitedNode {
                node,
                code,
                last_words,
            }) => {
                let outcome = format!(
                    "node {node} exited with code {code}. The last line of its log: {last_words}"
                );
                return Err(Failure::Incomplete(outcome));
            }
        }
        if self.once {
            return Ok(());
        }
        stage.report("peers", &format!("the nodes form a private DHT and Gnutella network, where node {NODES} shares `{SHARED_FILE}`"));
        self.print_next_steps(&cluster.borrow())?;
        loop {
            let node = casualty(host, &cluster).await.node;
            stage.report(
                "cluster",
                &format!(
                    "node {node} exited, and will restart in {} s",
                    RESTART.as_secs()
                ),
            );
            host.sleep(RESTART).await;
            stage.start(node)?;
            let process = cluster.borrow().process(node).unwrap_or_default();
            stage.report(
                "cluster",
                &format!("node {node} restarted as process {process}"),
            );
        }
    }

    /// Opens the console and prints commands to try.
    fn print_next_steps(&self, cluster: &LocalCluster) -> io::Result<()> {
        let console = format!("http://{}/", cluster.address(1));
        if !self.no_open {
            open_in_browser(&console);
        }
        let endpoints = Vec::from_iter((1..=NODES).map(|node| cluster.address(node).to_string()));
        let processes = (1..=NODES).filter_map(|node| cluster.process(node));
        let processes = Vec::from_iter(processes.map(|id| id.to_string())).join(", ");
        let endpoints = endpoints.join(",");
        let directory = cluster.directory().display();
        writeln!(
            io::stdout(),
            "
The console is at {console}. In another terminal, try:

  export HOLDFAST_ENDPOINT={endpoints}
  engine search query shop lamp
  engine sql 'SELECT variant, count(*), sum(net) FROM sales GROUP BY variant'
  engine experiments report ranking
  engine invoices list
  engine ledger balance-sheet
  engine ledger export | tail -n 20
  engine documents get shop/notes
  engine cluster status

The nodes are the processes {processes}, with data and logs in {directory}.
If you kill a node, it restarts after a short delay.
Ctrl-C stops the nodes and removes that directory."
        )
    }
}

/// Waits until a node exits unexpectedly.
async fn casualty(host: &Host, cluster: &RefCell<LocalCluster>) -> ExitedNode {
    loop {
        host.sleep(POLL_INTERVAL).await;
        if let Some(exited) = cluster.borrow_mut().casualty() {
            return exited;
        }
    }
}

/// A stage that prints the demo's steps and kills or starts processes on request.
struct Terminal<'a> {
    host: &'a Host,
    began: Moment,
    cluster: &'a RefCell<LocalCluster>,
}

impl Stage for Terminal<'_> {
    fn report(&mut self, topic: &str, line: &str) {
        let seconds = self.host.now().since(self.began).as_secs_f64();
        // The demo continues even if standard output is closed.
        let _ = writeln!(io::stdout(), "{seconds:5.1} s  {topic:<9} {line}");
    }

    fn kill(&mut self, node: usize) -> io::Result<()> {
        self.cluster.borrow_mut().kill(node);
        Ok(())
    }

    fn start(&mut self, node: usize) -> io::Result<()> {
        self.cluster.borrow_mut().start_node(node)
    }
}
