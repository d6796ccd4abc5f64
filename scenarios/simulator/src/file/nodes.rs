//! The configuration of each node.

use super::{
    Load,
    error::{Checked, invalid, require},
    fields::node_index,
    syntax::File,
};
use holdfast_harness::cluster::{SCRUB_INTERVAL, name};
use holdfast_node::config::EngineConfig;
use holdfast_scenarios::custom;
use std::path::Path;
use toml::{Table, Value};

/// The number of nodes through which each node joins the DHT.
const BOOTSTRAP_NODES: usize = 3;
/// The sections that need files or credentials, which simulated nodes and clients do not have.
const UNSUPPORTED: [&str; 6] = ["auth", "jwt", "etcd_jwt", "peer_tls", "tls", "discovery"];

/// One key of a node's configuration.
#[derive(Clone)]
struct Setting {
    /// The path of its table in the scenario file.
    table: String,
    path: Vec<String>,
    value: Value,
}

/// The inputs to each node's configuration, besides its settings.
pub(super) struct Needs<'a> {
    pub file: &'a File,
    pub loads: &'a [Load],
    pub has_corruption: bool,
    /// Whether the nodes run search and the column store, which a small build lacks.
    pub has_heavy_services: bool,
}

impl Needs<'_> {
    /// Returns the configuration of each node.
    pub fn configs(&self) -> Checked<Vec<EngineConfig>> {
        let mut all = vec![settings("config", &[], &self.file.config); self.file.nodes as usize];
        for (number, table) in &self.file.node {
            let key = format!("node.{number}");
            let parsed = number
                .parse()
                .map_err(|_| invalid(&key, "expected [node.NUMBER]"))?;
            all[node_index(self.file, parsed, &key)? as usize].extend(settings(&key, &[], table));
        }
        (0..)
            .zip(all)
            .map(|(node, settings)| self.config(node, &settings))
            .collect()
    }

    fn config(&self, node: u32, settings: &[Setting]) -> Checked<EngineConfig> {
        let mut config = EngineConfig::default();
        for (index, setting) in settings.iter().enumerate() {
            let key = format!("{}.{}", setting.table, setting.path.join("."));
            let message = format!("[{}] is not supported in a scenario file", setting.path[0]);
            require(
                !UNSUPPORTED.contains(&setting.path[0].as_str()),
                &key,
                message,
            )?;

            let next = parse(&settings[..=index]).map_err(|message| invalid(&key, message))?;
            // `false` is often the default, so compare it with `true`.
            if setting.value == Value::Boolean(false) {
                let mut opposite = settings[..=index].to_vec();
                opposite[index].value = Value::Boolean(true);
                config = parse(&opposite).unwrap_or(config);
            }
            let is_overridden = next != config
                && self.completed(node, &next) == self.completed(node, &config)
                && setting.value != Value::Boolean(true);
            let message = format!(
                "`{}` is set by the simulator or by a workload",
                setting.path.join(".")
            );
            require(!is_overridden, &key, message)?;
            config = next;
        }

        let config = self.completed(node, &config);
        config.validate().map_err(|error| {
            let is_named = |setting: &&Setting| error.message.contains(&setting.path.join("."));
            let culprit = settings.iter().rfind(is_named);
            let key =
                culprit.map(|setting| format!("{}.{}", setting.table, setting.path.join(".")));
            invalid(key.unwrap_or("config".to_owned()), error.message)
        })?;
        Ok(config)
    }

    /// Adds the addresses, and what the workloads and faults need.
    fn completed(&self, node: u32, config: &EngineConfig) -> EngineConfig {
        let mut config = config.clone();
        let nodes = self.file.nodes;
        custom::configure_node(&mut config, node, if self.file.cluster { nodes } else { 0 });
        if !self.has_heavy_services {
            config.disable_heavy_services();
        }
        if self.has_corruption {
            config.scrub.repair = true;
            config.scrub.interval = SCRUB_INTERVAL;
        }

        for load in self.loads {
            match load {
                Load::BuiltIn(workload) => (workload.configure)(node, &mut config),
                Load::Measured(load) if load.store == super::Store::Dht => {
                    let port = config.dht.listen.port();
                    let others = (0..nodes)
                        .filter(|other| *other != node)
                        .take(BOOTSTRAP_NODES);
                    config.dht.enabled = true;
                    config.dht.bootstrap = others
                        .map(|peer| format!("{}:{port}", name(peer)))
                        .collect();
                }
                Load::Measured(_) => {}
            }
        }
        config
    }
}

/// Lists the keys of a table and of the tables in it.
fn settings(table: &str, prefix: &[String], values: &Table) -> Vec<Setting> {
    let flatten = |(key, value): (&String, &Value)| {
        let path = [prefix, std::slice::from_ref(key)].concat();
        match value {
            Value::Table(inner) if !inner.is_empty() => settings(table, &path, inner),
            _ => vec![Setting {
                table: table.to_owned(),
                path,
                value: value.clone(),
            }],
        }
    };
    values.iter().flat_map(flatten).collect()
}

/// Parses settings, of which later ones replace earlier ones.
fn parse(settings: &[Setting]) -> Result<EngineConfig, String> {
    let mut root = Table::new();
    for Setting { path, value, .. } in settings {
        let (key, sections) = path.split_last().expect("a path is not empty");
        let mut table = &mut root;
        for section in sections {
            let inner = table.entry(section).or_insert(Table::new().into());
            table = inner
                .as_table_mut()
                .ok_or(format!("`{section}` is not a table"))?;
        }
        table.insert(key.clone(), value.clone());
    }
    EngineConfig::parse(&root.to_string(), Path::new("")).map_err(|error| error.message)
}
