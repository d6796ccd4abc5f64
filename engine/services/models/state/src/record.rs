//! Model and version records, as stored in the tables and returned to clients.

use holdfast_tables::{Reader, Row, SqlError, params};
use holdfast_tensor::{Signature, Spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};

/// The number of buckets that units are hashed into. Each is 0.01 % of the traffic.
pub const BUCKETS: u32 = 10_000;
/// The reserved names that refer to a version by role.
const ROLES: [&str; 4] = ["live", "canary", "shadow", "latest"];

/// A model: its versions and the routing of requests to them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ServedModel")]
pub struct Model {
    /// The model name.
    pub name: String,
    /// The log index of the model's last change. A request can require at least this revision.
    pub revision: u64,
    /// The version that serves requests that do not specify one.
    pub live: Option<u64>,
    /// The version that serves a percentage of those requests instead of the live version.
    pub canary: Option<Share>,
    /// The version that also runs on a percentage of those requests, for comparison. Its outputs are only logged.
    pub shadow: Option<Share>,
    /// The version aliases.
    pub aliases: BTreeMap<String, u64>,
    /// The previous live versions, most recent last.
    pub earlier: Vec<u64>,
    /// All versions.
    pub versions: BTreeSet<u64>,
    /// The highest version number ever assigned.
    pub last_number: u64,
    /// Whether the model is unloaded, so that it serves no requests and uses no memory.
    pub is_unloaded: bool,
    /// The batching, queue and log settings.
    pub tuning: Tuning,
}

/// A version that receives a percentage of requests.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelShare")]
pub struct Share {
    /// The version.
    pub version: u64,
    /// The percentage of requests.
    pub percent: f64,
}

/// The batching, queue and log settings of a model.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ModelTuning")]
pub struct Tuning {
    /// The maximum number of rows in a batch of several requests.
    pub batch_rows: usize,
    /// The maximum time that a request waits for a batch to fill.
    pub delay_micros: u64,
    /// The maximum number of queued requests per version and node.
    pub queue: usize,
    /// The maximum number of concurrent batches per version and node.
    pub instances: usize,
    /// The percentage of predictions to log.
    pub log_percent: f64,
    /// The maximum size of the log. The oldest predictions are evicted beyond it.
    pub log_bytes: u64,
}

impl Default for Tuning {
    fn default() -> Self {
        Tuning {
            batch_rows: 32,
            delay_micros: 0,
            queue: 1024,
            instances: 1,
            log_percent: 100.0,
            log_bytes: 64 << 20,
        }
    }
}

/// The initial role of a new version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Serves requests that do not specify a version.
    #[default]
    Live,
    /// Serves a percentage of those requests.
    Canary,
    /// Runs alongside the live version on a percentage of those requests.
    Shadow,
    /// Serves only requests that specify this version.
    None,
}

/// A blob stored in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelBlob")]
pub struct Blob {
    /// The SHA-256 hash.
    pub sha256: String,
    /// The size in bytes.
    pub bytes: u64,
}

/// An immutable version of a model.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ModelVersion")]
pub struct Version {
    /// The version number.
    pub number: u64,
    /// The ONNX file.
    pub file: Blob,
    /// The runtime that runs this version on all nodes.
    pub runtime: String,
    /// Whether a row produces bit-identical outputs on every machine and in any batch.
    pub is_exact: bool,
    /// Whether requests can be batched.
    pub is_batched: bool,
    /// The inputs and outputs.
    pub signature: Signature,
    /// The feature names in order, if known.
    pub columns: Vec<String>,
    /// A sample of training rows with their outputs, for drift detection and explanations.
    pub sample: Option<Blob>,
    /// The program that produced the file.
    pub producer: String,
    /// The time when the version was added.
    pub added: String,
    /// The API key that added the version.
    pub added_by: String,
}

/// The result of a change.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelChanged")]
pub struct Changed {
    /// A human-readable description of the change.
    pub done: String,
    /// The model after the change.
    pub model: Model,
    /// The version that was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    /// Results from validating a new version, and errors on this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// Returns whether a bucket is within a percentage. Raising the percentage keeps the buckets already included.
pub fn is_within(bucket: u32, percent: f64) -> bool {
    f64::from(bucket) < (percent * f64::from(BUCKETS / 100)).round()
}

/// Returns whether a name already refers to a version, by number or by role.
pub fn is_reserved(name: &str) -> bool {
    number(name).is_some() || ROLES.contains(&name)
}

fn number(text: &str) -> Option<u64> {
    text.strip_prefix('v').unwrap_or(text).parse().ok()
}

fn json<T: DeserializeOwned>(row: &Row<'_>) -> Result<T, SqlError> {
    serde_json::from_str(&row.get::<_, String>(0)?)
        .map_err(|error| SqlError::ToSqlConversionFailure(Box::new(error)))
}

impl Model {
    /// Reads a model, even if it is deleted.
    pub fn find(reader: Reader<'_>, name: &str) -> Result<Option<Model>, SqlError> {
        reader.first("SELECT record FROM models WHERE name = ?1", [name], json)
    }

    /// Reads the models that have changed after a revision, deleted ones included, in the order of their changes.
    pub fn changed_after(reader: Reader<'_>, revision: u64) -> Result<Vec<Model>, SqlError> {
        let sql = "SELECT record FROM models WHERE revision > ?1 ORDER BY revision LIMIT 200";
        reader.all(sql, [revision as i64], json)
    }

    /// Reads models in name order.
    pub fn after(reader: Reader<'_>, name: &str, limit: usize) -> Result<Vec<Model>, SqlError> {
        reader.all(
            "SELECT record FROM models WHERE name > ?1 AND name IN (SELECT name FROM model_versions) ORDER BY name LIMIT ?2",
            params![name, limit as i64],
            json,
        )
    }

    /// Returns whether the model has no versions left.
    pub fn is_deleted(&self) -> bool {
        self.versions.is_empty()
    }

    /// Returns the versions that have a role or an alias.
    pub fn routed(&self) -> BTreeSet<u64> {
        let shares = [self.canary, self.shadow].into_iter().flatten();
        let named = self.aliases.values().copied().chain(self.live);
        named.chain(shares.map(|share| share.version)).collect()
    }

    /// Returns the version that a rollback would make live. Returns `None` if there is a canary, which a rollback only
    /// ends.
    pub fn rollback_target(&self) -> Option<u64> {
        let mut earlier = self.earlier.iter().rev().copied();
        earlier.find(|version| self.canary.is_none() && Some(*version) != self.live)
    }

    /// Returns the roles and aliases of a version, for display.
    pub fn roles(&self, version: u64) -> Vec<String> {
        let mut roles = Vec::from_iter((self.live == Some(version)).then(|| "live".to_owned()));
        for (role, share) in [("canary", self.canary), ("shadow", self.shadow)] {
            let share = share.filter(|share| share.version == version);
            roles.extend(share.map(|share| format!("{role} {}%", share.percent)));
        }
        let aliases = self.aliases.iter().filter(|(_, to)| **to == version);
        roles.extend(aliases.map(|(alias, _)| alias.clone()));
        roles
    }

    /// Resolves a version by number, role or alias. The empty string means the live version.
    pub fn resolve(&self, version: &str) -> Result<u64, String> {
        let found = match version {
            "" | "live" => self.live,
            "canary" => self.canary.map(|share| share.version),
            "shadow" => self.shadow.map(|share| share.version),
            "latest" => self.versions.last().copied(),
            _ => number(version).or_else(|| self.aliases.get(version).copied()),
        };
        found
            .filter(|number| self.versions.contains(number))
            .ok_or_else(|| {
                let newest = self.versions.iter().rev().take(20).map(u64::to_string);
                let known: Vec<String> = newest.chain(self.aliases.keys().cloned()).collect();
                let version = if version.is_empty() { "live" } else { version };
                let name = &self.name;
                let known = known.join(", ");
                format!("`{name}` has no version `{version:.100}` (available: {known})")
            })
    }
}

impl Version {
    /// Reads one version of a model.
    pub fn find(reader: Reader<'_>, name: &str, number: u64) -> Result<Option<Version>, SqlError> {
        let sql = "SELECT record FROM model_versions WHERE name = ?1 AND number = ?2";
        reader.first(sql, params![name, number as i64], json)
    }

    /// Reads the versions of a model, newest first.
    pub fn all(reader: Reader<'_>, name: &str) -> Result<Vec<Version>, SqlError> {
        let sql = "SELECT record FROM model_versions WHERE name = ?1 ORDER BY number DESC";
        reader.all(sql, [name], json)
    }

    /// Returns the reason why `next` is incompatible with clients of this version, if it is.
    pub(crate) fn break_by(&self, next: &Version) -> Option<String> {
        let old = &self.signature;
        let new = &next.signature;
        let list = |specs: &[Spec]| Vec::from_iter(specs.iter().map(Spec::to_string)).join(", ");
        let is_preserved = |spec: &Spec, among: &[Spec]| {
            let sizes = |spec: &Spec| Vec::from_iter(spec.shape.iter().flatten().skip(1).copied());
            let mut same = among.iter().filter(|other| other.name == spec.name);
            same.any(|other| {
                (other.datatype, sizes(other)) == (spec.datatype, sizes(spec))
                    && (other.has_rows() || !spec.has_rows())
            })
        };
        let number = self.number;
        if old.inputs.len() != new.inputs.len()
            || !old
                .inputs
                .iter()
                .all(|spec| is_preserved(spec, &new.inputs))
        {
            let new = list(&new.inputs);
            let old = list(&old.inputs);
            return Some(format!("it takes {new}, but version {number} takes {old}"));
        }
        if let Some(lost) = old
            .outputs
            .iter()
            .find(|spec| !is_preserved(spec, &new.outputs))
        {
            let new = list(&new.outputs);
            return Some(format!(
                "it returns {new}, without the output {lost} that version {number} returns"
            ));
        }
        for spec in old.outputs.iter().filter(|spec| !spec.labels.is_empty()) {
            let mut same = new
                .outputs
                .iter()
                .filter(|other| other.name == spec.name && !other.labels.is_empty());
            if let Some(other) = same.find(|other| other.labels != spec.labels) {
                let new = other.labels.join(", ");
                let old = spec.labels.join(", ");
                return Some(format!(
                    "its classes are {new:.300}, but those of version {number} are {old:.300}"
                ));
            }
        }
        let mut pairs = self.columns.iter().zip(&next.columns);
        let moved = pairs.find(|(old, new)| old != new && next.columns.contains(old));
        moved.map(|(old, new)| {
            format!("it has the feature `{new}` where version {number} has `{old}`")
        })
    }
}

impl Changed {
    /// Formats the result for display.
    pub fn text(&self) -> String {
        let lines = [&self.done].into_iter().chain(&self.notes);
        lines.map(|line| format!("{line}\n")).collect()
    }
}

impl Blob {
    /// Describes a blob with this content.
    pub fn of(bytes: &[u8]) -> Blob {
        Blob {
            sha256: data_encoding::HEXLOWER.encode(&Sha256::digest(bytes)),
            bytes: bytes.len() as u64,
        }
    }
}

impl Version {
    /// Returns whether the record shows that the version ran successfully when it was added.
    pub fn has_run(&self) -> bool {
        self.is_batched || self.sample.is_some()
    }

    /// Formats the version's inputs, outputs and runtime for display.
    pub fn text(&self) -> String {
        let specs = |specs: &[Spec]| {
            let classes = |spec: &Spec| match spec.labels.len() {
                0 => String::new(),
                1..=20 => format!(" for {}", spec.labels.join(", ")),
                count => format!(" for {count} classes"),
            };
            Vec::from_iter(specs.iter().map(|spec| format!("{spec}{}", classes(spec)))).join("; ")
        };
        let bits = if self.is_exact {
            ", bit-identical on every machine"
        } else {
            ""
        };
        let batches = if self.is_batched {
            ""
        } else {
            ", without batching"
        };
        let mut lines = vec![
            ("inputs", specs(&self.signature.inputs)),
            ("outputs", specs(&self.signature.outputs)),
            ("runtime", format!("{}{bits}{batches}", self.runtime)),
        ];
        lines.extend(
            (!self.columns.is_empty())
                .then(|| ("columns", format!("{:.400}", self.columns.join(", ")))),
        );
        lines
            .iter()
            .map(|(name, value)| format!("{name:8} {value}\n"))
            .collect()
    }
}
