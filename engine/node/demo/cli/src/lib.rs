//! `engine demo`: three nodes on this machine, and a shop that uses them.

mod cluster;

use self::cluster::{Casualty, LocalCluster, NODES, open_in_browser};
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

/// The longest time that a step of the story may take.
const PATIENCE: Duration = Duration::from_secs(60);
/// The pause between two looks at whether the nodes still run.
const LOOK: Duration = Duration::from_millis(250);
/// The time for which a node stays down that ends after the story.
const RESTART: Duration = Duration::from_secs(20);

/// See the services work together: a small shop on three nodes, one of which is killed.
///
/// It starts the nodes on loopback, tells each step, checks the results, and opens the console. The nodes then run until Ctrl-C, which also
/// removes their data.
#[derive(Debug, Args)]
pub struct Demo {
    /// The first of seven ports in a row: three for clients, three for peers, and one for the shop's site
    #[arg(long, default_value = "7480", value_parser = clap::value_parser!(u16).range(1..=65_529))]
    port: u16,
    /// Do not open the console in a browser
    #[arg(long)]
    no_open: bool,
    /// End when the story is over
    #[arg(long)]
    once: bool,
}

impl Demo {
    /// Runs the command.
    pub async fn run(self, host: Host) -> ExitCode {
        // A terminal that is closed sends SIGHUP.
        let (stop, mut hangups) = (stop_signal(), hangups());
        match first(Box::pin(self.show(&host)), first(stop, hangups.recv())).await {
            First::One(result) => finish(result),
            First::Other(_) => ExitCode::SUCCESS,
        }
    }

    async fn show(&self, host: &Host) -> Result<(), Failure> {
        let hint = |error: io::Error| match error.kind() {
            io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied => {
                Failure::Invalid(format!(
                    "{error}. The demo needs seven free ports in a row: choose others with --port"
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
        stage.tell(
            "cluster",
            &format!("three nodes start at {}", endpoints.join(", ")),
        );
        let settings = Settings {
            endpoints,
            site: format!("http://{site}"),
            currency: "EUR",
            patience: PATIENCE,
        };
        let shop = Shop::new(host, settings);
        match first(Box::pin(play(&shop, &mut stage)), casualty(host, &cluster)).await {
            First::One(told) => told.map_err(|fault| Failure::Incomplete(fault.to_string()))?,
            First::Other(Casualty {
                node,
                code,
                last_words,
            }) => {
                let told = format!(
                    "node {node} has ended with code {code}. The last line of its log: {last_words}"
                );
                return Err(Failure::Incomplete(told));
            }
        }
        if self.once {
            return Ok(());
        }
        self.invite(&cluster.borrow())?;
        loop {
            let node = casualty(host, &cluster).await.node;
            stage.tell(
                "cluster",
                &format!(
                    "node {node} has ended, and starts again in {} s",
                    RESTART.as_secs()
                ),
            );
            host.sleep(RESTART).await;
            stage.start(node)?;
            let process = cluster.borrow().process(node).unwrap_or_default();
            stage.tell(
                "cluster",
                &format!("node {node} is started again, as process {process}"),
            );
        }
    }

    /// Opens the console, and tells what to try.
    fn invite(&self, cluster: &LocalCluster) -> io::Result<()> {
        let console = format!("http://{}/", cluster.address(1));
        if !self.no_open {
            open_in_browser(&console);
        }
        let endpoints = Vec::from_iter((1..=NODES).map(|node| cluster.address(node).to_string()));
        let processes = (1..=NODES).filter_map(|node| cluster.process(node));
        let processes = Vec::from_iter(processes.map(|id| id.to_string())).join(", ");
        let (endpoints, folder) = (endpoints.join(","), cluster.folder().display());
        writeln!(
            io::stdout(),
            "
The console is at {console}. In another terminal, try:

  export HOLDFAST_ENDPOINT={endpoints}
  engine search query shop lamp
  engine sql 'SELECT variant, count(*), sum(net) FROM sales GROUP BY variant'
  engine experiments report ranking
  engine invoices list
  engine ledger export | tail -n 20
  engine documents get shop/notes
  engine cluster status

The nodes are the processes {processes}, with data and logs in {folder}.
One that you kill is started again after a while.
Ctrl-C stops them and removes that folder."
        )
    }
}

/// Completes when a node has ended by itself.
async fn casualty(host: &Host, cluster: &RefCell<LocalCluster>) -> Casualty {
    loop {
        host.sleep(LOOK).await;
        if let Some(told) = cluster.borrow_mut().casualty() {
            return told;
        }
    }
}

/// Prints the story, and does to the processes what it asks for.
struct Terminal<'a> {
    host: &'a Host,
    began: Moment,
    cluster: &'a RefCell<LocalCluster>,
}

impl Stage for Terminal<'_> {
    fn tell(&mut self, topic: &str, line: &str) {
        let seconds = self.host.now().since(self.began).as_secs_f64();
        // The story goes on if nobody reads it.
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
