//! The commands, and how they are applied to the tables.

use crate::record::{Blob, Changed, Model, Role, Share, Version};
use bytes::Bytes;
use holdfast_planted::planted;
use holdfast_tables::{
    ApplyError, Change, Migration, Schema, SqlError, TableService, params,
    rejection::{Class, CommandError, Rejection},
};
use holdfast_units::time::format_seconds;
use serde::{Deserialize, Serialize};

/// The maximum number of models. The next two limits are per model.
const MAX_MODELS: i64 = 1_000;
const MAX_VERSIONS: usize = 1_000;
const MAX_ALIASES: usize = 20;
/// The maximum number of consecutive rollbacks.
const MAX_EARLIER: usize = 100;
/// The age in seconds after which the parts of an aborted upload are removed.
const ORPHAN_SECONDS: i64 = 86_400;

/// The state machine for the model serving tables.
pub struct Models;

/// A command in the Raft log.
#[derive(Debug, Serialize, Deserialize)]
pub enum Command {
    /// Stores a part of a blob.
    Part {
        /// The hash of the whole blob.
        hash: String,
        /// The offset of the part.
        start: u64,
        /// Its content.
        bytes: Bytes,
    },
    /// Appends predictions to the log of a model.
    Page(Page),
    /// Applies an [`Order`] to a model. The order is JSON, so that fields with defaults can be added later.
    Order {
        /// The model's name.
        name: String,
        /// The encoded order.
        order: String,
    },
}

/// A batch of one writer's predictions for one model.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Page {
    /// The model's name.
    pub name: String,
    /// The id of the writer.
    pub writer: u64,
    /// The sequence number of the first entry.
    pub first: u64,
    /// The encoded predictions.
    pub entries: Bytes,
}

/// A change to a model. Versions are specified as the client gave them: by number, role or alias.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// Adds a version.
    Publish {
        /// Its record.
        version: Version,
        /// Its role.
        #[serde(rename = "place")]
        placement: Placing,
    },
    /// Gives a version a role.
    #[serde(rename = "place")]
    Route {
        /// The version.
        version: String,
        /// Its role.
        #[serde(rename = "place")]
        placement: Placing,
    },
    /// Sets or removes an alias.
    Alias {
        /// The alias.
        alias: String,
        /// The version that it names, or `None` to remove it.
        version: Option<String>,
    },
    /// Ends the canary, or else makes the previous version live.
    Rollback,
    /// Changes the batching and logging settings.
    Tune(Retuning),
    /// Serves the model again.
    Load,
    /// Stops serving the model.
    Unload,
    /// Deletes a version or the model.
    Delete {
        /// The version, or `None` for the whole model.
        version: Option<String>,
    },
}

/// The role to assign to a version.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Placing {
    /// The role.
    pub role: Role,
    /// The traffic percentage of a canary or shadow; 0 removes the role.
    pub percent: f64,
    /// Whether to make the version live even if it is incompatible with clients of the live version.
    pub is_forced: bool,
}

impl Placing {
    /// Returns whether the version serves requests that do not specify it.
    pub fn gives_traffic(&self) -> bool {
        self.role == Role::Live || (self.role == Role::Canary && self.percent > 0.0)
    }
}

/// New values for a `Tuning`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Retuning {
    /// The maximum number of rows in a batch.
    pub batch_rows: Option<usize>,
    /// The time for which a request waits for others, in microseconds.
    pub delay_micros: Option<u64>,
    /// The maximum number of queued requests.
    pub queue: Option<usize>,
    /// The number of batches that run at once.
    pub instances: Option<usize>,
    /// The percentage of predictions that are logged.
    pub log_percent: Option<f64>,
    /// The maximum size of the prediction log.
    pub log_bytes: Option<u64>,
}

impl Retuning {
    /// Checks that the values are within their limits.
    pub fn check(&self) -> Result<(), CommandError> {
        let count = |count: Option<usize>| count.map(|count| count as u64);
        let bounds = [
            (
                count(self.batch_rows),
                1..=100_000,
                "the batch size must be between 1 and 100,000 rows",
            ),
            (
                self.delay_micros,
                0..=10_000_000,
                "the delay must be at most 10s",
            ),
            (
                count(self.queue),
                1..=100_000,
                "the queue size must be between 1 and 100,000 requests",
            ),
            (
                count(self.instances),
                1..=256,
                "the number of instances must be between 1 and 256",
            ),
            (
                self.log_bytes,
                0..=16 << 30,
                "the log size must be at most 16GiB",
            ),
        ];
        let broken = bounds
            .into_iter()
            .find(|(value, range, _)| value.is_some_and(|value| !range.contains(&value)));
        broken.map_or(Ok(()), |(.., message)| {
            Err(CommandError::Invalid(message.to_owned()))
        })
    }
}

/// The reason why a command was rejected.
#[derive(Debug, Serialize, Deserialize)]
pub enum RegistryError {
    /// The model or version does not exist.
    Missing(String),
    /// The command conflicts with the model's state.
    Conflict(String),
    /// A limit is reached.
    Full(String),
    /// A part of the file is missing.
    Incomplete,
    /// The order cannot be decoded.
    Unknown,
}

impl RegistryError {
    /// Returns the error for a model that does not exist.
    pub fn no_model(name: &str) -> RegistryError {
        RegistryError::Missing(format!(
            "model `{name:.100}` not found; list models with `engine models list`"
        ))
    }
}

impl Rejection for RegistryError {
    fn classify(self) -> (Class, String) {
        let unavailable = |detail: &str| (Class::Unavailable, detail.to_owned());
        match self {
            RegistryError::Missing(detail) => (Class::NotFound, detail),
            RegistryError::Conflict(detail) => (Class::Conflict, detail),
            RegistryError::Full(detail) => (Class::QuotaReached, detail),
            RegistryError::Incomplete => {
                unavailable("the file was deleted while it was being stored; add it again")
            }
            RegistryError::Unknown => {
                unavailable("a cluster member runs a version that does not support this command")
            }
        }
    }
}

type Applied<T> = Result<T, ApplyError<RegistryError>>;

fn conflict<T>(detail: String) -> Applied<T> {
    Err(ApplyError::Rejected(RegistryError::Conflict(detail)))
}

fn full<T>(detail: String) -> Applied<T> {
    Err(ApplyError::Rejected(RegistryError::Full(detail)))
}

fn text(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("plain data encodes")
}

fn seconds(change: &Change<'_>) -> i64 {
    (change.time().as_nanos() / 1_000_000_000) as i64
}

impl TableService for Models {
    type Command = Command;
    /// For an order, a JSON-encoded [`Changed`].
    type Outcome = String;
    type Rejection = RegistryError;

    const SCHEMA: Schema = Schema {
        name: "models",
        migrations: &[Migration {
            number: 1,
            name: "models",
            sql: include_str!("schema/001-models.sql"),
        }],
    };
    // Only members that support this service bootstrap its group.
    const SINCE: u32 = 1;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied<String> {
        match command {
            Command::Part { hash, start, bytes } => {
                change.execute(
                    "INSERT INTO model_blobs VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET stored = ?3, bytes = ?4",
                    params![hash, start as i64, seconds(change), &bytes[..]],
                )?;
            }
            Command::Page(page) => self.append(change, &page)?,
            Command::Order { name, order } => {
                let order = serde_json::from_str(&order);
                let order = order.map_err(|_| ApplyError::Rejected(RegistryError::Unknown))?;
                change.concerns(format!("models/{name}"));
                return Ok(text(&self.execute(change, name, order)?));
            }
        }
        Ok(String::new())
    }
}

impl Models {
    fn append(&self, change: &Change<'_>, page: &Page) -> Result<(), SqlError> {
        let name = &page.name;
        let writer = page.writer as i64;
        let first = page.first as i64;
        let Some(model) = Model::find(**change, name)?.filter(|model| !model.is_deleted()) else {
            return Ok(());
        };
        let sql = "SELECT 1 FROM model_pages WHERE name = ?1 AND writer = ?2 AND first = ?3";
        let known = change.first(sql, params![name, writer, first], |_| Ok(()))?;
        if known.is_none() || planted!("page-stored-twice") {
            change.execute(
                "INSERT INTO model_pages SELECT ?1, coalesce((SELECT max(place) FROM model_pages WHERE name = ?1), 0) + length(?4), ?2, ?3, ?4",
                params![name, writer, first, &page.entries[..]],
            )?;
        }
        trim(change, name, model.tuning.log_bytes)
    }

    fn execute(&self, change: &Change<'_>, name: String, order: Order) -> Applied<Changed> {
        let model = Model::find(**change, &name)?.unwrap_or(Model {
            name,
            ..Model::default()
        });
        if model.is_deleted() && !matches!(order, Order::Publish { .. }) {
            return Err(ApplyError::Rejected(RegistryError::no_model(&model.name)));
        }
        let mut edit = Edit { change, model };
        let mut added = None;
        let done = match order {
            Order::Publish { version, placement } => {
                let (version, done) = edit.publish(version, placement)?;
                added = Some(version);
                done
            }
            Order::Route { version, placement } => {
                edit.assign_role(&edit.version(&version)?, placement)?
            }
            Order::Alias { alias, version } => edit.alias(alias, version)?,
            Order::Rollback => edit.roll_back()?,
            Order::Tune(tuning) => edit.tune(tuning)?,
            Order::Load | Order::Unload => {
                edit.model.is_unloaded = matches!(order, Order::Unload);
                if edit.model.is_unloaded {
                    "it is unloaded, and answers no requests".to_owned()
                } else {
                    "it is loaded".to_owned()
                }
            }
            Order::Delete { version } => edit.delete(version)?,
        };
        let mut model = edit.model;
        model.revision = change.index();
        change.execute(
            "INSERT OR REPLACE INTO models VALUES (?1, ?2, ?3)",
            params![model.name, model.revision as i64, text(&model)],
        )?;
        let done = format!("{}: {done}", model.name);
        Ok(Changed {
            done,
            model,
            version: added,
            notes: Vec::new(),
        })
    }
}

/// Removes the oldest pages of a prediction log until about `bytes` remain.
fn trim(change: &Change<'_>, name: &str, bytes: u64) -> Result<(), SqlError> {
    change.execute(
        "DELETE FROM model_pages WHERE name = ?1 AND place <= (SELECT max(place) FROM model_pages WHERE name = ?1) - ?2",
        params![name, bytes as i64],
    )?;
    Ok(())
}

/// A model being changed by an order. Each operation returns a description of what it did.
struct Edit<'a, 'b> {
    change: &'a Change<'b>,
    model: Model,
}

impl Edit<'_, '_> {
    fn version(&self, named: &str) -> Applied<Version> {
        let number = self.model.resolve(named);
        let number =
            number.map_err(|reason| ApplyError::Rejected(RegistryError::Missing(reason)))?;
        let version = Version::find(**self.change, &self.model.name, number)?;
        Ok(version.expect("a model lists only versions that it has"))
    }

    fn check_stored(&self, blob: &Blob) -> Applied<()> {
        let sql = "SELECT coalesce(sum(length(bytes)), 0) FROM model_blobs WHERE hash = ?1";
        let stored: i64 = self.change.one(sql, [&blob.sha256], |row| row.get(0))?;
        if stored as u64 == blob.bytes || planted!("published-first") {
            Ok(())
        } else {
            Err(ApplyError::Rejected(RegistryError::Incomplete))
        }
    }

    fn publish(&mut self, mut version: Version, placement: Placing) -> Applied<(Version, String)> {
        let change = self.change;
        let name = self.model.name.clone();
        let identity = |candidate: &Version| {
            (
                candidate.file.clone(),
                candidate.runtime.clone(),
                candidate.sample.clone(),
                candidate.columns.clone(),
            )
        };
        let mut known = Version::all(**change, &name)?.into_iter();
        if let Some(known) = known.find(|known| identity(known) == identity(&version)) {
            let placed = self.assign_role(&known, placement)?;
            return Ok((known, format!("the file was there already; {placed}")));
        }
        let sql = "SELECT count(DISTINCT name) FROM model_versions";
        if self.model.is_deleted() && change.one(sql, [], |row| row.get::<_, i64>(0))? >= MAX_MODELS
        {
            return full(format!("the limit of {MAX_MODELS} models is reached"));
        }
        if self.model.versions.len() >= MAX_VERSIONS {
            return full(format!(
                "`{name}` has reached the limit of {MAX_VERSIONS} versions; delete old ones"
            ));
        }
        self.check_stored(&version.file)?;
        version
            .sample
            .iter()
            .try_for_each(|sample| self.check_stored(sample))?;
        if planted!("number-reused") {
            self.model.last_number = self.model.versions.last().copied().unwrap_or(0);
        }
        version.number = version.number.max(self.model.last_number + 1);
        version.added = format_seconds(change.time().as_nanos());
        self.model.last_number = version.number;
        self.model.versions.insert(version.number);
        let sample = version.sample.as_ref().map_or("", |blob| &blob.sha256);
        change.execute(
            "INSERT INTO model_versions VALUES (?1, ?2, ?3, ?4, ?5)",
            params![
                name,
                version.number as i64,
                version.file.sha256,
                sample,
                text(&version)
            ],
        )?;
        change.execute(
            "DELETE FROM model_blobs WHERE hash NOT IN (SELECT file FROM model_versions UNION SELECT sample FROM model_versions) AND stored < ?1",
            [seconds(change) - ORPHAN_SECONDS],
        )?;
        let placed = self.assign_role(&version, placement)?;
        Ok((version, placed))
    }

    fn assign_role(&mut self, version: &Version, placement: Placing) -> Applied<String> {
        let number = version.number;
        let percent = placement.percent;
        let live = self.model.live.map(|_| self.version("live")).transpose()?;
        let broken = live.as_ref().and_then(|live| live.break_by(version));
        let (role, share) = match (placement.role, broken) {
            (Role::None, _) => {
                return Ok(format!("version {number} answers requests that name it"));
            }
            (Role::Live, Some(reason)) if !placement.is_forced => {
                return conflict(format!(
                    "this version is incompatible with clients of the live version: {reason}. Use --force to make it live anyway"
                ));
            }
            (Role::Live, _) => return self.go_live(version),
            (_, Some(reason)) => {
                return conflict(format!(
                    "this version cannot serve the live version's requests: {reason}"
                ));
            }
            (Role::Canary, None) => ("canary", &mut self.model.canary),
            (Role::Shadow, None) => ("shadow", &mut self.model.shadow),
        };
        match live {
            None => conflict(format!("a {role} requires a live version")),
            Some(live) if live.number == number => conflict(format!(
                "version {number} is live and cannot also be the {role}"
            )),
            Some(_) if percent == 0.0 => {
                share.take_if(|share| share.version == number);
                Ok(format!("version {number} is no {role}"))
            }
            Some(live) => {
                *share = Some(Share {
                    version: number,
                    percent,
                });
                Ok(format!(
                    "version {number} is the {role} for {percent}% of the requests; version {} is live",
                    live.number
                ))
            }
        }
    }

    /// Makes a version live. Ends the canary, and any shadow that is no longer comparable.
    fn switch_to(&mut self, version: &Version) -> Applied<String> {
        let mut done = format!("version {} is live", version.number);
        self.model.live = Some(version.number);
        self.model.is_unloaded = false;
        let canary = self.model.canary.take();
        if let Some(canary) = canary.filter(|canary| canary.version != version.number) {
            done += &format!("; version {} is no longer the canary", canary.version);
        }
        if self.model.shadow.is_some() {
            let shadow = self.version("shadow")?;
            if shadow.number == version.number || version.break_by(&shadow).is_some() {
                self.model.shadow = None;
            }
        }
        Ok(done)
    }

    fn go_live(&mut self, version: &Version) -> Applied<String> {
        let earlier = &mut self.model.earlier;
        earlier.extend(self.model.live.filter(|live| *live != version.number));
        earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));
        self.switch_to(version)
    }

    fn roll_back(&mut self) -> Applied<String> {
        if let (Some(canary), Some(live)) = (self.model.canary, self.model.live) {
            self.model.canary.take_if(|_| !planted!("canary-kept"));
            let canary = canary.version;
            return Ok(format!(
                "version {canary} is no longer the canary; version {live} answers all requests"
            ));
        }
        while let Some(earlier) = self.model.earlier.pop() {
            if Some(earlier) != self.model.live {
                return self.switch_to(&self.version(&earlier.to_string())?);
            }
        }
        conflict(format!(
            "`{}` has no canary and no previous live version",
            self.model.name
        ))
    }

    fn alias(&mut self, alias: String, version: Option<String>) -> Applied<String> {
        let Some(version) = version else {
            self.version(&alias)?;
            self.model.aliases.remove(&alias);
            return Ok(format!("the alias `{alias}` is removed"));
        };
        let number = self.version(&version)?.number;
        self.model.aliases.insert(alias.clone(), number);
        if self.model.aliases.len() > MAX_ALIASES {
            full(format!("a model can have at most {MAX_ALIASES} aliases"))
        } else {
            Ok(format!("`{alias}` stands for version {number}"))
        }
    }

    fn tune(&mut self, new: Retuning) -> Applied<String> {
        let old = &mut self.model.tuning;
        old.batch_rows = new.batch_rows.unwrap_or(old.batch_rows);
        old.delay_micros = new.delay_micros.unwrap_or(old.delay_micros);
        old.queue = new.queue.unwrap_or(old.queue);
        old.instances = new.instances.unwrap_or(old.instances);
        old.log_percent = new.log_percent.unwrap_or(old.log_percent);
        old.log_bytes = new.log_bytes.unwrap_or(old.log_bytes);
        trim(self.change, &self.model.name, old.log_bytes)?;
        Ok("its settings are changed".to_owned())
    }

    fn delete(&mut self, version: Option<String>) -> Applied<String> {
        let change = self.change;
        let name = self.model.name.clone();
        let doomed = match &version {
            Some(version) => vec![self.version(version)?],
            None => Version::all(**change, &name)?,
        };
        for Version {
            number,
            file,
            sample,
            ..
        } in &doomed
        {
            let roles = self.model.roles(*number).join(", ");
            if version.is_some() && !roles.is_empty() {
                return conflict(format!(
                    "version {number} is in use ({roles}) and cannot be deleted"
                ));
            }
            self.model.versions.remove(number);
            self.model.earlier.retain(|earlier| earlier != number);
            let sql = "DELETE FROM model_versions WHERE name = ?1 AND number = ?2";
            change.execute(sql, params![name, *number as i64])?;
            for blob in sample.iter().chain([file]) {
                change.execute(
                    "DELETE FROM model_blobs WHERE hash = ?1 AND NOT EXISTS (SELECT 1 FROM model_versions WHERE file = ?1 OR sample = ?1)",
                    [&blob.sha256],
                )?;
            }
        }
        if !self.model.is_deleted() {
            return Ok(format!("version {} is deleted", doomed[0].number));
        }
        trim(change, &name, 0)?;
        let last_number = self.model.last_number;
        self.model = Model {
            name,
            last_number,
            ..Model::default()
        };
        Ok("it is deleted, with its versions and its log".to_owned())
    }
}
