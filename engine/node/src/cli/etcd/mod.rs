//! `engine etcd`: runs a node with etcd's command line. See `README.md`.

mod auto_tls;
mod error;

use super::serve::{Launch, live, resolve_paths};
use clap::Args;
use error::LaunchError;
use holdfast_cli::{
    LogFormat, finish,
    os::{self, LogOutput, exists, files::read_input},
};
use holdfast_host::Host;
use holdfast_kv_cli::{
    flags::{FlagError, Flags, Invocation, help, version},
    records::text_of,
};
use holdfast_node::{
    Node,
    config::EngineConfig,
    etcd_flags::{EtcdSettings, members},
    joining::Remembered,
};
use std::{
    ffi::OsString,
    io::{self, Write},
    path::Path,
    process::ExitCode,
    time::Duration,
};

/// Time allowed for requests in flight to finish at shutdown.
const DRAIN: Duration = Duration::from_secs(10);
/// Maximum size of a configuration file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Fragments of the node's messages, and the etcd flags that replace them.
const FLAG_REPLACEMENTS: [(&str, &str); 13] = [
    (
        "tls.min_version, tls.max_version, tls.cipher_suites",
        "--tls-min-version, --tls-max-version, --cipher-suites",
    ),
    ("--listen, node.listen", "--listen-client-urls"),
    ("--peer-listen, node.peer_listen", "--listen-peer-urls"),
    ("etcd.listen_metrics", "--listen-metrics-urls"),
    ("etcd.listen", "--listen-client-urls"),
    ("(--data)", "(--data-dir)"),
    ("raft.heartbeat_interval", "--heartbeat-interval"),
    ("raft.election_timeout", "--election-timeout"),
    ("the --peer list", "--initial-cluster"),
    ("http.origins", "--cors"),
    ("etcd.max_txn_ops", "--max-txn-ops"),
    ("etcd.request_bytes", "--max-request-bytes"),
    (
        "etcd.password_rounds",
        "the number of rounds for --bcrypt-cost",
    ),
];

/// Run a node with etcd's flags and ETCD_* variables; `engine etcd --help` lists them
#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub struct Etcd {
    /// etcd's flags
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    flags: Vec<OsString>,
}

impl Etcd {
    /// Recognises `engine etcd ...` and a binary named `etcd`. Their flags follow Go's rules, not clap's.
    pub fn called(line: &[OsString]) -> Option<Etcd> {
        let flags = match line {
            [program, flags @ ..] if Path::new(program).file_name()? == "etcd" => flags,
            [_, command, flags @ ..] if command == "etcd" => flags,
            _ => return None,
        };
        let flags = flags.to_vec();
        Some(Etcd { flags })
    }

    pub fn run(self) -> ExitCode {
        let print =
            |text: String| finish(io::stdout().write_all(text.as_bytes()).map_err(Into::into));
        let launcher = match self.read() {
            Ok(Invocation::Help) => return print(help()),
            Ok(Invocation::Version) => return print(version()),
            Ok(Invocation::Run(flags)) => Launcher::with_logs(&flags),
            Err(error) => Err(error),
        };
        match launcher {
            Ok(launcher) => {
                crate::cli::process::run_node(launcher.log_format, |host| live(host, launcher))
            }
            Err(error) => {
                error
                    .to_string()
                    .lines()
                    .for_each(|message| eprintln!("error: {message}"));
                ExitCode::from(2)
            }
        }
    }

    fn read(self) -> Result<Invocation, LaunchError> {
        let arguments = self.flags.into_iter().map(OsString::into_string);
        let arguments: Result<Vec<String>, _> = arguments.collect();
        let arguments = arguments.map_err(LaunchError::NotUtf8)?;
        Invocation::read(&arguments, &os::variables()).map_err(LaunchError::Flag)
    }
}

struct Launcher {
    flags: Flags,
    is_joining: bool,
    log_format: LogFormat,
}

impl Launcher {
    /// Creates the launcher and starts logging as configured by the flags.
    fn with_logs(parsed: &Flags) -> Result<Launcher, LaunchError> {
        let flags = parsed.effective(read_file)?;
        let is_joining = members::is_joining(&flags)?;
        let (level, log_format, output) = logs(&flags)?;
        os::start_logs_to(level, log_format, &output)
            .map_err(|error| flags.invalid("log-outputs", error))?;
        let idle = flags.idle();
        if !idle.is_empty() {
            tracing::info!(
                "these flags have no effect and are ignored: --{}",
                idle.join(" --")
            );
        }
        Ok(Launcher {
            flags,
            is_joining,
            log_format,
        })
    }
}

fn logs(flags: &Flags) -> Result<(&str, LogFormat, LogOutput), FlagError> {
    let level = match flags.text("log-level").unwrap_or("info") {
        level @ ("debug" | "info" | "warn" | "error") => level,
        "dpanic" | "panic" | "fatal" => "error",
        _ => {
            return Err(flags.invalid(
                "log-level",
                "expected debug, info, warn, error, panic or fatal",
            ));
        }
    };
    let format = match flags.text("log-format") {
        None | Some("console") => LogFormat::Text,
        Some("json") => LogFormat::Json,
        Some(_) => return Err(flags.invalid("log-format", "expected console or json")),
    };
    let output = match flags.list("log-outputs")[..] {
        [] | ["default" | "stderr" | "systemd/journal"] => LogOutput::Stderr,
        ["stdout"] => LogOutput::Stdout,
        [file] => LogOutput::File(file.into()),
        _ => return Err(flags.invalid("log-outputs", "only one log output is supported")),
    };
    Ok((level, format, output))
}

fn read_file(path: &str) -> Result<String, String> {
    text_of(read_input(Path::new(path), MAX_FILE_BYTES).map_err(|error| error.to_string())?)
}

/// Rejects a data directory written by etcd itself.
fn reject_native_etcd_data(data_dir: &Path) -> Result<(), LaunchError> {
    let parts = ["member/snap", "member/wal"];
    if parts.iter().any(|part| exists(&data_dir.join(part))) {
        Err(LaunchError::NativeDataDir(data_dir.to_owned()))
    } else {
        Ok(())
    }
}

async fn stored_membership(
    host: &Host,
    config: &EngineConfig,
) -> Result<Option<Remembered>, LaunchError> {
    let found = Remembered::find(host, &config.node.data).await;
    found.map_err(|error| LaunchError::DataDir {
        message: error.to_string(),
        advice: holdfast_node::advice(&error),
    })
}

impl Launch for Launcher {
    type Error = LaunchError;

    async fn load(&self, host: &Host) -> Result<EngineConfig, LaunchError> {
        let flags = &self.flags;
        let variables = crate::cli::process::settings(|warning| self.warn(warning));
        let EtcdSettings {
            mut config,
            warnings,
        } = EtcdSettings::of(flags, &variables)?;
        resolve_paths(&mut config)?;
        match stored_membership(host, &config).await? {
            Some(existing) => members::configure_restart(flags, &mut config, existing)?,
            None => {
                reject_native_etcd_data(&config.node.data)?;
                members::configure_first_start(flags, &mut config)?;
            }
        }
        config.validate()?;
        warnings.iter().for_each(|warning| self.warn(warning));
        Ok(config)
    }

    async fn prepare(&self, host: &Host, config: &EngineConfig) -> Result<(), LaunchError> {
        auto_tls::write_files(host, &self.flags, config)?;
        if self.is_joining && stored_membership(host, config).await?.is_none() {
            members::wait_for_cluster(host, config)
                .await
                .map_err(LaunchError::Join)
        } else {
            Ok(())
        }
    }

    /// Logs the lines of etcd 3.3 to 3.5 that wrappers wait for.
    async fn announce(&self, node: &Node, config: &EngineConfig) {
        let addresses = node.addresses();
        // Log this before there is a leader: pifpaf starts the second member only after the first has logged it.
        for address in &addresses {
            tracing::info!("listening for client requests on {address}");
        }
        node.etcd_ready().await;
        tracing::info!("ready to serve client requests");
        for address in addresses {
            if config.tls.is_on() {
                tracing::info!(%address, "serving client traffic securely");
                tracing::info!("serving client requests on {address}");
            } else {
                tracing::info!(%address, "serving client traffic insecurely; this is strongly discouraged!");
                tracing::info!(
                    "serving insecure client requests on {address}, this is strongly discouraged!"
                );
            }
        }
    }

    fn reword(&self, message: String) -> String {
        let reword = |message: String, (ours, etcds): &(&str, &str)| message.replace(ours, etcds);
        FLAG_REPLACEMENTS.iter().fold(message, reword)
    }

    fn log_format(&self) -> LogFormat {
        self.log_format
    }

    fn drain(&self) -> Duration {
        DRAIN
    }
}
