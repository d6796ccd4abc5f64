//! Validation of fault plans, and its errors.

use super::{Affliction, DiskProfile, FaultKind, NetworkProfile, PLAN_VERSION, Plan, Target};
use crate::clock::MAX_DRIFT_PPM;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

/// Maximum number of nodes in a plan.
pub const MAX_NODES: u32 = 10_000;
/// Maximum number of faults in a plan.
pub const MAX_FAULTS: usize = 10_000;
/// Maximum run length, for both phases together: 30 days of simulated time.
pub const MAX_RUN_NS: u64 = 30 * 24 * 3_600 * 1_000_000_000;

/// Maximum packet or disk delay, in nanoseconds.
pub(super) const MAX_DELAY_NS: u64 = 60_000_000_000;
/// Maximum delay of a duplicate packet, in nanoseconds.
const MAX_DUPLICATE_NS: u64 = 3_600_000_000_000;
/// Maximum call number. All earlier calls have to be drawn to reach it.
const MAX_CALL: u32 = 200_000;
/// Maximum disk slowdown factor.
pub(super) const MAX_FACTOR: u32 = 10_000;
/// Maximum step or offset of a wall clock, in nanoseconds: one year.
const MAX_STEP_NS: u64 = 365 * 24 * 3_600 * 1_000_000_000;

/// An error in loading or validating a fault plan.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The file cannot be read.
    #[error("{file}: {source}")]
    Unreadable {
        /// The file.
        file: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The text cannot be parsed as a plan.
    #[error("{file}:{line}:{column}: {problem}")]
    Malformed {
        /// The file.
        file: String,
        /// The line number, starting at 1.
        line: usize,
        /// The column number, starting at 1.
        column: usize,
        /// The parser's error message.
        problem: String,
    },
    /// The plan is inconsistent or has an invalid value.
    #[error("{file}: {field}: {problem}")]
    Invalid {
        /// The file.
        file: String,
        /// The field, e.g. `faults[3].kind.targets[0]`.
        field: String,
        /// A description of the problem.
        problem: String,
    },
}

impl PlanError {
    pub(super) fn malformed(file: &str, field: &str, error: &serde_json::Error) -> Self {
        let line = error.line();
        let column = error.column();
        let problem = match field.trim_matches(['.', '?']) {
            "" => error.to_string(),
            field => format!("{field}: {error}"),
        };
        let position = format!(" at line {line} column {column}");
        PlanError::Malformed {
            file: file.to_owned(),
            line,
            column,
            problem: problem.trim_end_matches(&position).to_owned(),
        }
    }
}

/// A field and a description of its problem.
pub(super) type FieldError = (String, String);

pub(super) fn require(
    holds: bool,
    field: impl Into<String>,
    problem: impl Into<String>,
) -> Result<(), FieldError> {
    if holds {
        Ok(())
    } else {
        Err((field.into(), problem.into()))
    }
}

pub(super) fn within<T: PartialOrd + std::fmt::Display>(
    value: T,
    low: T,
    high: T,
    field: impl Into<String>,
) -> Result<(), FieldError> {
    // Written so that NaN is out of range.
    let holds = value >= low && value <= high;
    require(holds, field, format!("{value} is not in {low}..={high}"))
}

impl Plan {
    /// Validates the plan. On failure, returns the field and a description of the problem.
    pub fn check(&self) -> Result<(), (String, String)> {
        require(
            self.version == PLAN_VERSION,
            "version",
            format!(
                "{}, but this build reads version {PLAN_VERSION}",
                self.version
            ),
        )?;
        within(self.nodes, 1, MAX_NODES, "nodes")?;
        within(self.joining_nodes, 0, self.nodes - 1, "spares")?;
        within(self.horizon_ns, 1, MAX_RUN_NS, "horizon_ns")?;
        within(
            self.liveness_ns,
            0,
            MAX_RUN_NS - self.horizon_ns,
            "liveness_ns",
        )?;
        self.network.check()?;
        self.disk.check()?;
        require(
            self.clocks.len() == self.nodes as usize,
            "clocks",
            format!(
                "{} clocks, but the plan has {} nodes",
                self.clocks.len(),
                self.nodes
            ),
        )?;
        for (index, clock) in self.clocks.iter().enumerate() {
            let field = |name| format!("clocks[{index}].{name}");
            within(
                clock.offset_ns.unsigned_abs(),
                0,
                MAX_STEP_NS,
                field("offset_ns"),
            )?;
            within(
                clock.drift_ppm,
                -MAX_DRIFT_PPM,
                MAX_DRIFT_PPM,
                field("drift_ppm"),
            )?;
        }
        within(
            self.drift_bound_ppm,
            0,
            MAX_DRIFT_PPM as u32,
            "drift_bound_ppm",
        )?;
        self.check_faults()?;
        self.check_outcasts()?;
        self.check_calls()?;
        self.check_events()
    }

    fn check_calls(&self) -> Result<(), FieldError> {
        let calls = self.calls.as_deref().unwrap_or_default();
        let end = self.horizon_ns + self.liveness_ns;
        let mut latest = 0;
        let mut numbers = BTreeMap::new();
        for (index, call) in calls.iter().enumerate() {
            let field = |name| format!("calls[{index}].{name}");
            within(call.at_ns, latest, end, field("at_ns"))?;
            latest = call.at_ns;
            within(call.number, 0, MAX_CALL, field("number"))?;
            let before = numbers.insert(call.client, call.number);
            require(
                before.is_none_or(|before| before < call.number),
                field("number"),
                format!("call numbers of client {} must increase", call.client),
            )?;
        }
        Ok(())
    }

    fn check_outcasts(&self) -> Result<(), FieldError> {
        require(
            self.outcasts.is_empty() || self.outcasts.len() * 2 < self.nodes as usize,
            "outcasts",
            format!(
                "{} of {} nodes leave no majority",
                self.outcasts.len(),
                self.nodes
            ),
        )?;
        let mut seen = BTreeSet::new();
        for (index, outcast) in self.outcasts.iter().enumerate() {
            let field = format!("outcasts[{index}].node");
            let node = outcast.node;
            let problem = format!("node {node}, but the plan has {} nodes", self.nodes);
            require(node < self.nodes, field.clone(), problem)?;
            require(
                seen.insert(node),
                field,
                format!("node {node} is listed twice"),
            )?;
        }
        for (index, outcast) in self.outcasts.iter().enumerate() {
            if let Affliction::Bridged { to } = outcast.kind {
                require(
                    to < self.nodes && !seen.contains(&to),
                    format!("outcasts[{index}].kind.bridged.to"),
                    format!("node {to} does not exist or is itself an outcast"),
                )?;
            }
        }
        Ok(())
    }

    fn check_faults(&self) -> Result<(), FieldError> {
        require(
            self.faults.len() <= MAX_FAULTS,
            "faults",
            format!(
                "{} faults, but the maximum is {MAX_FAULTS}",
                self.faults.len()
            ),
        )?;
        let mut ids = BTreeSet::new();
        let mut latest = 0;
        for (index, fault) in self.faults.iter().enumerate() {
            let field = |name| format!("faults[{index}].{name}");
            require(
                ids.insert(fault.id),
                field("id"),
                format!("{} is already used by an earlier fault", fault.id),
            )?;
            require(
                fault.at_ns >= latest,
                field("at_ns"),
                format!("{} is earlier than the previous fault", fault.at_ns),
            )?;
            latest = fault.at_ns;
            require(
                fault.at_ns < self.horizon_ns,
                field("at_ns"),
                format!(
                    "{} is not in the safety phase, which ends at horizon_ns",
                    fault.at_ns
                ),
            )?;
            if let Some(until) = fault.until_ns {
                require(
                    fault.kind.lasts(),
                    field("until_ns"),
                    format!("a {} fault has no duration", fault.kind.name()),
                )?;
                require(
                    until > fault.at_ns,
                    field("until_ns"),
                    format!("{until} is not after at_ns"),
                )?;
            }
            self.check_kind(index, &fault.kind)?;
        }
        Ok(())
    }

    fn check_kind(&self, index: usize, kind: &FaultKind) -> Result<(), FieldError> {
        let field = |name| format!("faults[{index}].kind.{}.{name}", kind.name());
        for (name, targets) in kind.targets() {
            require(!targets.is_empty(), field(name), "must not be empty")?;
            for (at, target) in targets.iter().enumerate() {
                if let Target::Node(node) = target {
                    require(
                        *node < self.nodes,
                        format!("{}[{at}]", field(name)),
                        format!("node {node}, but the plan has {} nodes", self.nodes),
                    )?;
                }
            }
        }
        match kind {
            FaultKind::Bridge { bridge, .. } => require(
                *bridge != Target::All,
                field("bridge"),
                "the bridge must be a single node",
            ),
            FaultKind::Loss { probability, .. } => {
                within(*probability, 0.0, 1.0, field("probability"))
            }
            FaultKind::SlowDisk { factor, .. } => within(*factor, 1, MAX_FACTOR, field("factor")),
            FaultKind::ClockStep { delta_ns, .. } => {
                within(delta_ns.unsigned_abs(), 0, MAX_STEP_NS, field("delta_ns"))
            }
            FaultKind::ClockDrift { drift_ppm, .. } => within(
                *drift_ppm,
                -MAX_DRIFT_PPM,
                MAX_DRIFT_PPM,
                field("drift_ppm"),
            ),
            FaultKind::Ambush { lives_ns, down_ns } => {
                within(*lives_ns, 0, MAX_RUN_NS, field("lives_ns"))?;
                within(*down_ns, 0, MAX_RUN_NS, field("down_ns"))
            }
            FaultKind::CutCandidates { cut_ns } => within(*cut_ns, 0, MAX_RUN_NS, field("cut_ns")),
            FaultKind::WithholdNewTerms
            | FaultKind::Partition { .. }
            | FaultKind::Isolate { .. }
            | FaultKind::OneWay { .. }
            | FaultKind::Hold { .. }
            | FaultKind::Kill { .. }
            | FaultKind::PowerCut { .. }
            | FaultKind::Pause { .. }
            | FaultKind::SyncError { .. }
            | FaultKind::LoseDisk { .. } => Ok(()),
        }
    }
}

impl NetworkProfile {
    fn check(&self) -> Result<(), FieldError> {
        within(self.delay_min_ns, 0, MAX_DELAY_NS, "network.delay_min_ns")?;
        within(self.delay_tail_ns, 0, MAX_DELAY_NS, "network.delay_tail_ns")?;
        within(self.variation, 1.0, 100.0, "network.variation")?;
        within(self.loss, 0.0, 1.0, "network.loss")?;
        within(self.duplication, 0.0, 1.0, "network.duplication")?;
        within(
            self.duplicate_within_ns,
            1,
            MAX_DUPLICATE_NS,
            "network.duplicate_within_ns",
        )?;
        match self.bytes_per_second {
            Some(rate) => within(rate, 1_000, 1_000_000_000_000, "network.bytes_per_second"),
            None => Ok(()),
        }
    }
}

impl DiskProfile {
    fn check(&self) -> Result<(), FieldError> {
        for (name, time) in [
            ("read_ns", self.read_ns),
            ("write_ns", self.write_ns),
            ("sync_min_ns", self.sync_min_ns),
            ("sync_tail_ns", self.sync_tail_ns),
            ("sector_ns", self.sector_ns),
        ] {
            within(time, 0, MAX_DELAY_NS, format!("disk.{name}"))?;
        }
        let cut = &self.power_cut;
        for (name, probability) in [
            ("short_io", self.short_io),
            ("read_error", self.read_error),
            ("write_error", self.write_error),
            ("sync_error", self.sync_error),
            ("write_back", self.write_back),
            ("power_cut.lose_all", cut.lose_all),
            ("power_cut.keep_all", cut.keep_all),
            ("power_cut.keep_length", cut.keep_length),
            ("power_cut.keep_name", cut.keep_name),
            ("power_cut.names_in_order", cut.names_in_order),
        ] {
            within(probability, 0.0, 1.0, format!("disk.{name}"))?;
        }
        let weights = [
            ("keep", cut.keep),
            ("lose", cut.lose),
            ("tear", cut.tear),
            ("garbage", cut.garbage),
        ];
        for (name, weight) in weights {
            within(weight, 0.0, 1e6, format!("disk.power_cut.{name}"))?;
        }
        let sum: f64 = weights.iter().map(|(_, weight)| weight).sum();
        require(
            sum > 0.0,
            "disk.power_cut",
            "at least one sector weight must be positive",
        )
    }
}
