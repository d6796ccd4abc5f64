//! Models and their versions, as the tables keep them and clients see them.

use holdfast_api::{Problem, ProblemKind};
use holdfast_tables::{Reader, Row, SqlError, params};
use holdfast_tensor::{Signature, Spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::{BTreeMap, BTreeSet};

/// Units are placed in so many buckets, which is a hundredth of a percent each.
pub(crate) const BUCKETS: u32 = 10_000;
/// The words that stand for a version by its role.
const ROLES: [&str; 4] = ["live", "canary", "shadow", "latest"];

/// A model: its versions, and which of them get requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ServedModel")]
pub struct Model {
    /// Its name.
    pub name: String,
    /// The place of its last change in the log. A request may ask for at least this one.
    pub revision: u64,
    /// The version for requests that name none.
    pub live: Option<u64>,
    /// The version that answers a share of those instead.
    pub canary: Option<Share>,
    /// The version that also runs a share of those, for comparison. Its outputs go only into the log.
    pub shadow: Option<Share>,
    /// Names that stand for versions.
    pub aliases: BTreeMap<String, u64>,
    /// The versions that were live before, the latest last.
    pub earlier: Vec<u64>,
    /// All versions.
    pub versions: BTreeSet<u64>,
    /// The highest number that a version has had.
    pub last_number: u64,
    /// True if it answers no requests and takes no memory.
    pub is_unloaded: bool,
    /// Its batches, its queue and its log.
    pub tuning: Tuning,
}

/// A version with a share of the requests.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelShare")]
pub struct Share {
    /// The version.
    pub version: u64,
    /// Its share.
    pub percent: f64,
}

/// The batches, the queue and the log of a model.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ModelTuning")]
pub struct Tuning {
    /// The most rows in a batch of several requests.
    pub batch_rows: usize,
    /// The longest time that a request waits for others.
    pub delay_micros: u64,
    /// The most requests that wait for one version at a node.
    pub queue: usize,
    /// The most batches of one version that run at a node at once.
    pub instances: usize,
    /// The share of predictions that go into the log.
    pub log_percent: f64,
    /// The size of the log, beyond which the oldest predictions go.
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

/// What a new version does at first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// It answers the requests that name no version.
    #[default]
    Live,
    /// It answers a share of them.
    Canary,
    /// It runs a share of them beside the live one.
    Shadow,
    /// It answers only requests that name it.
    None,
}

/// Bytes that the cluster stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelBlob")]
pub struct Blob {
    /// Their hash.
    pub sha256: String,
    /// Their number.
    pub bytes: u64,
}

/// One version of a model. It never changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ModelVersion")]
pub struct Version {
    /// Its number.
    pub number: u64,
    /// Its ONNX file.
    pub file: Blob,
    /// The runtime that runs it at all nodes.
    pub runtime: String,
    /// True if a row gives the same bits on every machine and in any batch.
    pub is_exact: bool,
    /// True if requests may be joined into batches.
    pub is_batched: bool,
    /// Its inputs and outputs.
    pub signature: Signature,
    /// The names of its features in order, if they are known.
    pub columns: Vec<String>,
    /// Rows of its training data with their outputs, for drift and explanations.
    pub sample: Option<Blob>,
    /// The program that wrote the file.
    pub producer: String,
    /// The time at which it was added.
    pub added: String,
    /// The key that added it.
    pub added_by: String,
}

/// The result of a change.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelChanged")]
pub struct Changed {
    /// What was done, for people.
    pub done: String,
    /// The model afterwards.
    pub model: Model,
    /// The version that was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    /// What the checks of a new version have found, and what this node could not do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// Tells whether a bucket belongs to a share. A share that grows keeps its buckets.
pub(crate) fn is_within(bucket: u32, percent: f64) -> bool {
    f64::from(bucket) < (percent * f64::from(BUCKETS / 100)).round()
}

pub(crate) fn no_model(name: &str) -> Problem {
    let detail = format!("there is no model `{name:.100}`; `engine models list` shows all");
    Problem::new(ProblemKind::NotFound, detail)
}

/// Checks the name of a model or an alias.
pub(crate) fn check_name(what: &str, name: &str) -> Result<(), Problem> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    if name.len() > 100 || !name.chars().all(is_plain) || name.is_empty() || name.starts_with('.') {
        return Err(Problem::bad_request(format!(
            "the name of {what} has up to 100 of the letters a-z, A-Z, 0-9, `_`, `-` and `.`; `{name:.100}` is not one"
        )));
    }
    Ok(())
}

/// Checks that an alias cannot be taken for a number or a role.
pub(crate) fn check_alias(alias: &str) -> Result<(), Problem> {
    check_name("an alias", alias)?;
    match number(alias).is_some() || ROLES.contains(&alias) {
        true => Err(Problem::bad_request(format!(
            "`{alias}` already stands for a version; an alias is a word such as `staging`"
        ))),
        false => Ok(()),
    }
}

fn number(text: &str) -> Option<u64> {
    text.strip_prefix('v').unwrap_or(text).parse().ok()
}

fn json<T: DeserializeOwned>(row: &Row<'_>) -> Result<T, SqlError> {
    serde_json::from_str(&row.get::<_, String>(0)?)
        .map_err(|error| SqlError::ToSqlConversionFailure(Box::new(error)))
}

impl Model {
    /// Reads a model, also a deleted one.
    pub(crate) fn find(reader: Reader<'_>, name: &str) -> Result<Option<Model>, SqlError> {
        reader.first("SELECT record FROM models WHERE name = ?1", [name], json)
    }

    /// Reads the models that have changed after a revision, deleted ones included, in the order of their changes.
    pub(crate) fn changed_after(reader: Reader<'_>, revision: u64) -> Result<Vec<Model>, SqlError> {
        let sql = "SELECT record FROM models WHERE revision > ?1 ORDER BY revision LIMIT 200";
        reader.all(sql, [revision as i64], json)
    }

    /// Reads models in the order of their names.
    pub(crate) fn after(
        reader: Reader<'_>,
        name: &str,
        most: usize,
    ) -> Result<Vec<Model>, SqlError> {
        reader.all(
            "SELECT record FROM models WHERE name > ?1 AND name IN (SELECT name FROM model_versions) ORDER BY name LIMIT ?2",
            params![name, most as i64],
            json,
        )
    }

    pub(crate) fn is_deleted(&self) -> bool {
        self.versions.is_empty()
    }

    /// The versions that have a role or an alias.
    pub(crate) fn routed(&self) -> BTreeSet<u64> {
        let shares = [self.canary, self.shadow].into_iter().flatten();
        let named = self.aliases.values().copied().chain(self.live);
        named.chain(shares.map(|share| share.version)).collect()
    }

    /// Returns the version that a rollback would make live. With a canary, it only ends that.
    pub(crate) fn rollback_target(&self) -> Option<u64> {
        let mut earlier = self.earlier.iter().rev().copied();
        earlier.find(|version| self.canary.is_none() && Some(*version) != self.live)
    }

    /// The roles and aliases of a version, for people.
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

    /// Finds a version by its number, its role or an alias. The empty text stands for the live one.
    pub fn resolve(&self, version: &str) -> Result<u64, String> {
        let found = match version {
            "" | "live" => self.live,
            "canary" => self.canary.map(|share| share.version),
            "shadow" => self.shadow.map(|share| share.version),
            "latest" => self.versions.last().copied(),
            _ => number(version).or_else(|| self.aliases.get(version).copied()),
        };
        found
            .filter(|one| self.versions.contains(one))
            .ok_or_else(|| {
                let newest = self.versions.iter().rev().take(20).map(u64::to_string);
                let known: Vec<String> = newest.chain(self.aliases.keys().cloned()).collect();
                let version = if version.is_empty() { "live" } else { version };
                let (name, known) = (&self.name, known.join(", "));
                format!("`{name}` has no version `{version:.100}`; it has {known}")
            })
    }
}

impl Version {
    pub(crate) fn find(
        reader: Reader<'_>,
        name: &str,
        number: u64,
    ) -> Result<Option<Version>, SqlError> {
        let sql = "SELECT record FROM model_versions WHERE name = ?1 AND number = ?2";
        reader.first(sql, params![name, number as i64], json)
    }

    /// Reads the versions of a model, the newest first.
    pub(crate) fn all(reader: Reader<'_>, name: &str) -> Result<Vec<Version>, SqlError> {
        let sql = "SELECT record FROM model_versions WHERE name = ?1 ORDER BY number DESC";
        reader.all(sql, [name], json)
    }

    /// Says why the clients of this version could not use `next`.
    pub(crate) fn break_by(&self, next: &Version) -> Option<String> {
        let (old, new) = (&self.signature, &next.signature);
        let list = |specs: &[Spec]| Vec::from_iter(specs.iter().map(Spec::to_string)).join(", ");
        let is_kept = |spec: &Spec, among: &[Spec]| {
            let sizes = |spec: &Spec| Vec::from_iter(spec.shape.iter().flatten().skip(1).copied());
            let mut same = among.iter().filter(|other| other.name == spec.name);
            same.any(|other| {
                (other.datatype, sizes(other)) == (spec.datatype, sizes(spec))
                    && (other.has_rows() || !spec.has_rows())
            })
        };
        let number = self.number;
        if old.inputs.len() != new.inputs.len()
            || !old.inputs.iter().all(|one| is_kept(one, &new.inputs))
        {
            let (new, old) = (list(&new.inputs), list(&old.inputs));
            return Some(format!("it takes {new}, but version {number} takes {old}"));
        }
        if let Some(lost) = old.outputs.iter().find(|one| !is_kept(one, &new.outputs)) {
            let new = list(&new.outputs);
            return Some(format!(
                "it gives {new}, which lacks {lost} as version {number} gives it"
            ));
        }
        for spec in old.outputs.iter().filter(|spec| !spec.labels.is_empty()) {
            let mut same = new
                .outputs
                .iter()
                .filter(|other| other.name == spec.name && !other.labels.is_empty());
            if let Some(other) = same.find(|other| other.labels != spec.labels) {
                let (new, old) = (other.labels.join(", "), spec.labels.join(", "));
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
