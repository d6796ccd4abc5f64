//! Parses and validates a scenario file, and derives the plan of each seed from it.

mod error;
mod faults;
mod fields;
mod loads;
mod nodes;
mod partition;
mod random;
mod save;
mod script;
mod sweep;
mod syntax;

pub use error::FileError;
pub(crate) use loads::{Load, Measured, Store};
pub(crate) use random::family;
pub(crate) use script::Step;
pub(crate) use sweep::Variants;
pub(crate) use syntax::{Expect, Link, Time};

use error::{Checked, invalid, require};
use holdfast_cluster::config::explain;
use holdfast_node::config::EngineConfig;
use holdfast_record::Lane;
use holdfast_sim::{
    full::FaultId,
    plan::{Action, MAX_RUN_NS, Plan},
};
use std::{collections::BTreeSet, path::Path, time::Duration};
use syntax::File;

pub(crate) const DEFAULT_SEEDS: u64 = 10;
const MAX_MEMBERS: u32 = 9;
const MAX_NODES: u32 = 200;
const MAX_LATENCY: Time = Time::millis(10_000);
/// The time that the cluster has to recover after the last fault, unless a workload needs more.
const RECOVERY: Duration = Duration::from_secs(30);
/// The words that select nodes by role.
const ROLES: [&str; 3] = ["leader", "follower", "all"];

/// A valid scenario file.
pub struct Scenario {
    pub(crate) path: String,
    pub(crate) text: String,
    pub(crate) file: File,
    pub(crate) loads: Vec<Load>,
    pub(crate) script: Vec<Step>,
    pub(crate) configs: Vec<EngineConfig>,
    /// The plan without random faults.
    pub(crate) base: Plan,
    /// The id in `base` of each `[[fault]]`.
    fault_ids: Vec<FaultId>,
}

impl Scenario {
    /// Parses the text of a file. `path` names the scenario, and appears in errors.
    ///
    /// # Errors
    /// The first syntax error, unknown key or invalid value.
    pub fn parse(path: &str, text: &str) -> Result<Scenario, FileError> {
        let file = toml::from_str(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            FileError::at(
                path,
                text,
                offset,
                explain(text, Path::new(path), &error).message,
            )
        })?;
        Scenario::new(path, text, file).map_err(|invalid| invalid.locate(path, text))
    }

    fn new(path: &str, text: &str, file: File) -> Checked<Scenario> {
        check_size(&file)?;
        check_regions(&file)?;
        let loads = loads::read(&file)?;
        let script = script::read(&file)?;
        check_expectations(&file, &loads)?;

        let mut base = quiet_plan(path, &file, &loads)?;
        let fault_ids = faults::add(&file, &mut base)?;
        let base = with_replay(&file, base)?;
        let mut has_corruption = base
            .events
            .iter()
            .any(|event| matches!(event.action, Action::Corrupt { .. }));
        if let Some(random) = &file.random {
            random.check(&file)?;
            has_corruption |= random.has("corrupt");
        }
        let configs = nodes::Needs {
            file: &file,
            loads: &loads,
            has_corruption,
            has_heavy_services: holdfast_record::needs::search_or_columns(text),
        }
        .configs()?;

        let message = "a scenario needs a [[workload]] or a [[request]]";
        require(!loads.is_empty() || !script.is_empty(), "", message)?;
        Ok(Scenario {
            path: path.to_owned(),
            text: text.to_owned(),
            file,
            loads,
            script,
            configs,
            base,
            fault_ids,
        })
    }

    /// Returns the plan of a seed.
    pub fn plan(&self, seed: u64) -> Plan {
        let mut plan = self.base.with(|plan| plan.seed = seed);
        if let Some(random) = &self.file.random {
            random.draw(&mut plan);
        }
        plan
    }

    /// Returns the id of each `[[fault]]` in the plan of a seed, whose random events shift the indexes.
    pub(crate) fn fault_ids(&self, plan: &Plan) -> Vec<FaultId> {
        let locate = |id: &FaultId| {
            let FaultId::Event(index) = *id else {
                return *id;
            };
            // At equal times, the file's events come first.
            let at_ns = self.base.events[index].at_ns;
            let earlier = |plan: &Plan| plan.events.partition_point(|event| event.at_ns < at_ns);
            FaultId::Event(index + earlier(plan) - earlier(&self.base))
        };
        self.fault_ids.iter().map(locate).collect()
    }

    /// Returns the number of seeds that the file runs.
    pub(crate) fn seed_count(&self) -> u64 {
        let default = if self.file.seed.is_some() {
            1
        } else {
            DEFAULT_SEEDS
        };
        self.file.seeds.unwrap_or(default)
    }

    /// Returns the measured workloads, with their indexes among all.
    pub(crate) fn measured(&self) -> impl Iterator<Item = (usize, &Measured)> {
        self.loads
            .iter()
            .enumerate()
            .filter_map(|(index, load)| match load {
                Load::Measured(load) => Some((index, load)),
                Load::BuiltIn(_) => None,
            })
    }

    /// Names a workload in figures and violations.
    pub(crate) fn workload_name(&self, index: usize) -> String {
        let workload = &self.file.workload[index];
        let region = workload
            .region
            .as_ref()
            .map(|region| format!(" in {region}"));
        format!(
            "workload {} ({}{})",
            index + 1,
            workload.kind,
            region.unwrap_or_default()
        )
    }

    /// Returns a plan as it is run: the cluster always gets its time to recover.
    pub(crate) fn normalized(&self, plan: &Plan) -> Plan {
        plan.with(|plan| plan.liveness_ns = self.base.liveness_ns)
    }

    /// Returns the index of each node in a region.
    pub(crate) fn nodes_in(&self, region: &str) -> Vec<u32> {
        self.file.regions[region]
            .iter()
            .map(|number| number - 1)
            .collect()
    }
}

fn check_size(file: &File) -> Checked {
    let message =
        format!("`nodes` must be 1 to {MAX_MEMBERS}, or up to {MAX_NODES} with `cluster = false`");
    let max_nodes = if file.cluster { MAX_MEMBERS } else { MAX_NODES };
    require((1..=max_nodes).contains(&file.nodes), "nodes", message)?;
    require(
        (1..=MAX_RUN_NS / 2).contains(&file.duration.0),
        "duration",
        "`duration` must be above 0 and at most 15 days",
    )?;
    require(file.seeds != Some(0), "seeds", "`seeds` must not be 0")?;
    require(
        file.seeds.is_none() || file.seed.is_none(),
        "seeds",
        "set `seed` or `seeds`, not both",
    )
}

fn require_region(file: &File, name: &str, key: String) -> Checked {
    let names = Vec::from_iter(file.regions.keys().map(String::as_str)).join(", ");
    require(
        file.regions.contains_key(name),
        key,
        format!("region `{name}` not found in [regions] (available: {names})"),
    )
}

fn check_regions(file: &File) -> Checked {
    let mut placed = BTreeSet::new();
    for (name, numbers) in &file.regions {
        let key = format!("regions.{name}");
        require(
            !ROLES.contains(&name.as_str()),
            &key,
            format!("`{name}` cannot name a region"),
        )?;
        for number in numbers {
            let index = fields::node_index(file, (*number).into(), &key)?;
            require(
                placed.insert(index),
                &key,
                format!("node {number} is listed twice"),
            )?;
        }
    }
    let is_complete = file.regions.is_empty() || placed.len() == file.nodes as usize;
    require(is_complete, "regions", "every node must be in a region")?;

    let mut pairs = BTreeSet::new();
    for (index, link) in file.link.iter().enumerate() {
        let key = format!("link.{index}.between");
        let pair = BTreeSet::from_iter(&link.between);
        require(
            link.between.len() == 2 && pair.len() == 2,
            &key,
            "`between` takes two regions",
        )?;
        pair.iter()
            .try_for_each(|name| require_region(file, name, key.clone()))?;
        require(
            pairs.insert(pair),
            &key,
            "these regions have a link already",
        )?;
        require(
            link.latency <= MAX_LATENCY,
            format!("link.{index}.latency"),
            format!("the maximum is {MAX_LATENCY}"),
        )?;
    }
    Ok(())
}

fn check_expectations(file: &File, loads: &[Load]) -> Checked {
    let is_measured = loads.iter().any(|load| matches!(load, Load::Measured(_)));
    let message = |table| {
        format!("[{table}] measures the workloads `kv` and `dht`, but the file has neither")
    };
    require(
        is_measured || file.expect == Expect::default(),
        "expect",
        message("expect"),
    )?;
    require(
        is_measured || file.sweep.is_empty(),
        "sweep",
        message("sweep"),
    )?;
    file.expect.check("expect")
}

impl Expect {
    /// `path` is that of the table.
    fn check(&self, path: &str) -> Checked {
        require(
            self.availability
                .is_none_or(|share| (0.0..=1.0).contains(&share)),
            format!("{path}.availability"),
            "`availability` is a share from 0 to 1, such as 0.99",
        )
    }
}

/// Returns the plan without faults.
fn quiet_plan(path: &str, file: &File, loads: &[Load]) -> Checked<Plan> {
    // The name appears in file names and pages.
    let stem = Path::new(path)
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy();
    let name = stem.replace(
        |letter: char| !letter.is_alphanumeric() && letter != '_',
        "-",
    );
    let mut plan = Plan::quiet(&name, 0, file.nodes, file.duration.0);
    plan.lane = Lane::Full;

    let recoveries = loads.iter().filter_map(|load| match load {
        Load::BuiltIn(workload) => Some(workload.recovery),
        Load::Measured(_) => None,
    });
    plan.liveness_ns = recoveries.fold(RECOVERY, Duration::max).as_nanos() as u64;

    for (key, time, field) in [
        (
            "network.latency",
            file.network.latency,
            &mut plan.network.delay_min_ns,
        ),
        (
            "network.jitter",
            file.network.jitter,
            &mut plan.network.delay_tail_ns,
        ),
        ("disk.sync", file.disk.sync, &mut plan.disk.sync_min_ns),
    ] {
        require(
            time <= Some(MAX_LATENCY),
            key,
            format!("the maximum is {MAX_LATENCY}"),
        )?;
        *field = time.map_or(*field, |time| time.0);
    }
    plan.network.loss = file.network.loss.unwrap_or(0.0);
    let message = "`loss` is a share from 0 to 1, such as 0.01";
    require(
        (0.0..=1.0).contains(&plan.network.loss),
        "network.loss",
        message,
    )?;
    plan.check()
        .map_err(|(field, problem)| invalid(&field, format!("{field}: {problem}")))?;
    Ok(plan)
}

/// Applies `[replay]`, whose keys replace fields of the plan.
fn with_replay(file: &File, plan: Plan) -> Checked<Plan> {
    if file.replay.is_empty() {
        return Ok(plan);
    }
    require(
        file.seed.is_some(),
        "replay",
        "[replay] describes one run, so the file needs its `seed`",
    )?;

    let mut fields = save::fields(&plan);
    for (key, value) in save::fields(&file.replay) {
        let is_fixed = [
            "scenario",
            "lane",
            "seed",
            "nodes",
            "horizon_ns",
            "liveness_ns",
            "faults",
            "events",
        ];
        require(
            !is_fixed.contains(&key.as_str()),
            format!("replay.{key}"),
            format!("[replay] cannot set `{key}`"),
        )?;
        fields.insert(key, value);
    }
    let plan = Plan::from_json("[replay]", &serde_json::Value::Object(fields).to_string());
    plan.map_err(|error| invalid("replay", error.to_string()))
}
