//! Reads and appends to a Delta log. See `PUBLISHING.md` for what the publisher records in it.

use super::{PublishError, Publisher, Result, checkpoint};
use holdfast_planted::planted;
use holdfast_sql::ErrorKind;
use serde_json::{Value, json};
use std::{collections::BTreeMap, io, ops::Range};

const DIRECTORY: &str = "_delta_log";
const LAST_CHECKPOINT: &str = "_delta_log/_last_checkpoint";
const MAX_LOG_FILE_BYTES: u64 = 1 << 30;
/// The number of commits between checkpoints. Large tables add one for every hundred files.
const CHECKPOINT_INTERVAL: u64 = 10;
/// The time for which checkpoints list a removed file, which protects it from VACUUM. This is Delta's default.
const TOMBSTONE_MILLIS: u64 = 7 * 24 * 3600 * 1000;
const READER_VERSION: u64 = 1;
const WRITER_VERSION: u64 = 2;

const SOURCE: &str = "holdfast.source";
const COLUMN_IDS: &str = "holdfast.columnIds";
const RETENTION: &str = "holdfast.retention";
const ARCHIVED: &str = "holdfast.archived";

/// A Parquet file of the table.
#[derive(Clone, Debug)]
pub(super) struct DataFile {
    pub path: String,
    pub bytes: u64,
    pub keys: Range<u64>,
    pub rows: u64,
    pub statistics: String,
    pub modified_at: u64,
    /// The time at which its newest row was first published, in milliseconds since 1970.
    pub published_at: u64,
    /// The wrapping sum of its rows' hashes, if they can change in place.
    pub checksum: u64,
    /// The position in an append-only feed that follows its rows.
    pub cursor: Option<String>,
}

impl DataFile {
    /// Parses an `add` action. Returns `None` if another program wrote it.
    fn parse(add: &Value) -> Option<DataFile> {
        let tag = |name: &str| add["tags"][format!("holdfast.{name}")].as_str();
        let number = |name: &str| tag(name)?.parse().ok();
        Some(DataFile {
            path: add["path"].as_str()?.to_owned(),
            bytes: add["size"].as_u64()?,
            keys: number("start")?..number("end")?,
            rows: number("rows")?,
            statistics: add["stats"].as_str().unwrap_or("{}").to_owned(),
            modified_at: add["modificationTime"].as_u64()?,
            published_at: number("publishedAt")?,
            checksum: number("checksum").unwrap_or(0),
            cursor: tag("cursor").map(str::to_owned),
        })
    }

    fn action(&self, is_data_change: bool) -> Value {
        let mut tags = json!({
            "holdfast.start": self.keys.start.to_string(),
            "holdfast.end": self.keys.end.to_string(),
            "holdfast.rows": self.rows.to_string(),
            "holdfast.publishedAt": self.published_at.to_string(),
        });
        if self.checksum != 0 {
            tags["holdfast.checksum"] = self.checksum.to_string().into();
        }
        if let Some(cursor) = &self.cursor {
            tags["holdfast.cursor"] = json!(cursor);
        }
        json!({"add": {
            "path": self.path, "partitionValues": {}, "size": self.bytes, "modificationTime": self.modified_at,
            "dataChange": is_data_change, "stats": self.statistics, "tags": tags,
        }})
    }
}

/// The source and the columns of a Delta table. Its files can be compared with a source only if these are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Definition {
    pub source: String,
    pub schema: String,
    pub column_ids: String,
}

impl Definition {
    /// Checks that files with the `older` definition can stay as they are, with nulls in the new columns.
    pub fn check_extends(&self, older: &Definition) -> Result<()> {
        let fields = |schema: &str| {
            let parsed: Value = serde_json::from_str(schema).unwrap_or_default();
            let fields = parsed["fields"].as_array().cloned().unwrap_or_default();
            Vec::from_iter(
                fields
                    .iter()
                    .map(|field| json!([field["name"], field["type"]])),
            )
        };
        if self.source != older.source {
            let reason = "the source was replaced, or its cluster was restored or recovered";
            return Err(PublishError::Irreplaceable(reason));
        }
        let keeps_ids =
            format!("{},", self.column_ids).starts_with(&format!("{},", older.column_ids));
        if !keeps_ids || !fields(&self.schema).starts_with(&fields(&older.schema)) {
            let reason = "a column was dropped, renamed or retyped";
            return Err(PublishError::Irreplaceable(reason));
        }
        Ok(())
    }
}

/// The changes of one Delta version.
#[derive(Debug, Default)]
pub(super) struct Commit {
    pub definition: Definition,
    pub added: Vec<DataFile>,
    pub removed: Vec<String>,
    /// The key below which the source no longer has the rows.
    pub archived: u64,
    /// Whether a node may drop rows from the source.
    pub has_retention: bool,
    /// Whether the added files have the same rows as the removed ones.
    pub is_compaction: bool,
}

/// The state of a Delta table.
#[derive(Debug, Default)]
pub(super) struct Log {
    next_version: u64,
    checkpointed: u64,
    protocol: Value,
    metadata: Value,
    /// The files by path. Those without the publisher's tags are `None`.
    files: BTreeMap<String, Option<DataFile>>,
    /// The time at which each file was removed.
    tombstones: BTreeMap<String, u64>,
    transactions: BTreeMap<String, u64>,
    /// Whether the last change came from a release that wrote no tags.
    is_legacy: bool,
}

fn entry_name(version: u64) -> String {
    format!("{DIRECTORY}/{version:020}.json")
}

fn checkpoint_name(version: u64) -> String {
    format!("{DIRECTORY}/{version:020}.checkpoint.parquet")
}

fn version_of(name: &str, suffix: &str) -> Option<u64> {
    name.strip_suffix(suffix)?.parse().ok()
}

impl Log {
    fn setting(&self, key: &str) -> &str {
        self.metadata["configuration"][key].as_str().unwrap_or("")
    }

    pub fn definition(&self) -> Definition {
        Definition {
            source: self.setting(SOURCE).to_owned(),
            schema: self.metadata["schemaString"].as_str().unwrap_or("").into(),
            column_ids: self.setting(COLUMN_IDS).to_owned(),
        }
    }

    /// Returns the Delta table's id, or an empty string before its first version.
    pub fn id(&self) -> &str {
        self.metadata["id"].as_str().unwrap_or("")
    }

    pub fn archived(&self) -> u64 {
        self.transactions.get(ARCHIVED).copied().unwrap_or(0)
    }

    pub fn has_retention(&self) -> bool {
        self.setting(RETENTION) == "true"
    }

    /// Returns the publisher's files in key order.
    pub fn files(&self) -> Vec<DataFile> {
        let mut files: Vec<DataFile> = self.files.values().flatten().cloned().collect();
        files.sort_by_key(|file| file.keys.start);
        files
    }

    pub fn paths(&self) -> Vec<String> {
        self.files.keys().cloned().collect()
    }

    /// Returns a commit that changes nothing.
    pub fn unchanged(&self) -> Commit {
        Commit {
            definition: self.definition(),
            archived: self.archived(),
            has_retention: self.has_retention(),
            ..Commit::default()
        }
    }

    fn is_redefined_by(&self, commit: &Commit) -> bool {
        commit.definition != self.definition() || commit.has_retention != self.has_retention()
    }

    pub fn is_changed_by(&self, commit: &Commit) -> bool {
        self.is_redefined_by(commit)
            || commit.archived != self.archived()
            || commit.added.len() + commit.removed.len() > 0
    }

    fn apply(&mut self, actions: &[Value]) {
        for action in actions {
            if let Some(path) = action["add"]["path"].as_str() {
                self.tombstones.remove(path);
                let file = DataFile::parse(&action["add"]);
                self.files.insert(path.to_owned(), file);
            } else if let Some(path) = action["remove"]["path"].as_str() {
                self.files.remove(path);
                let time = action["remove"]["deletionTimestamp"].as_u64();
                self.tombstones.insert(path.to_owned(), time.unwrap_or(0));
            } else if let Some(application) = action["txn"]["appId"].as_str() {
                let version = action["txn"]["version"].as_u64().unwrap_or(0);
                self.transactions.insert(application.to_owned(), version);
            } else if action["metaData"].is_object() {
                self.metadata = action["metaData"].clone();
            } else if action["protocol"].is_object() {
                self.protocol = action["protocol"].clone();
            }
        }
        // The entries of VACUUM only describe themselves.
        if actions
            .iter()
            .any(|action| !action["commitInfo"].is_object())
        {
            let is_marked = |action: &Value| action["commitInfo"]["holdfast"].is_object();
            self.is_legacy = actions.iter().any(is_marked);
        }
    }

    fn is_own(&self) -> bool {
        let is_tagged =
            !self.setting(SOURCE).is_empty() && self.files.values().all(Option::is_some);
        self.next_version == 0
            || self.protocol["minWriterVersion"].as_u64() <= Some(WRITER_VERSION)
                && (self.is_legacy || is_tagged)
    }

    /// Returns the actions of a commit. `new_id` is 32 random hexadecimal digits.
    fn actions(&self, commit: &Commit, new_id: &str, now: u64) -> Vec<Value> {
        let operation = match (commit.is_compaction, commit.removed.is_empty()) {
            (true, _) => "OPTIMIZE",
            (false, true) => "WRITE",
            (false, false) => "MERGE",
        };
        let mut actions = vec![json!({"commitInfo": {
            "timestamp": now, "operation": operation, "operationParameters": {}, "engineInfo": "Holdfast", "txnId": new_id,
        }})];
        let mut metadata = self.metadata.clone();
        if self.next_version == 0 {
            let protocol =
                json!({"minReaderVersion": READER_VERSION, "minWriterVersion": WRITER_VERSION});
            actions.push(json!({"protocol": protocol}));
            let id = u128::from_str_radix(new_id, 16).expect("hexadecimal digits");
            metadata = json!({
                "id": holdfast_sql::Value::uuid(id.to_be_bytes()).text(), "format": {"provider": "parquet", "options": {}},
                "partitionColumns": [], "createdTime": now,
            });
        }
        if self.is_redefined_by(commit) {
            metadata["schemaString"] = json!(commit.definition.schema);
            let settings = &mut metadata["configuration"];
            settings[SOURCE] = json!(commit.definition.source);
            settings[COLUMN_IDS] = json!(commit.definition.column_ids);
            settings[RETENTION] = json!(commit.has_retention.to_string());
            actions.push(json!({"metaData": metadata}));
        }
        if commit.archived != self.archived() {
            actions.push(json!({"txn": {"appId": ARCHIVED, "version": commit.archived}}));
        }

        let remove = |path| json!({"remove": {"path": path, "deletionTimestamp": now, "dataChange": !commit.is_compaction}});
        actions.extend(commit.removed.iter().map(remove));
        actions.extend(
            commit
                .added
                .iter()
                .map(|file| file.action(!commit.is_compaction)),
        );
        actions
    }

    fn checkpoint_actions(&mut self, now: u64) -> Vec<Value> {
        self.tombstones
            .retain(|_, removed_at| *removed_at + TOMBSTONE_MILLIS > now);
        let remove = |(path, time)| json!({"remove": {"path": path, "deletionTimestamp": time, "dataChange": false}});
        let transaction = |(id, version)| json!({"txn": {"appId": id, "version": version}});

        let mut actions = vec![
            json!({"protocol": self.protocol}),
            json!({"metaData": self.metadata}),
        ];
        actions.extend(self.transactions.iter().map(transaction));
        actions.extend(self.files.values().flatten().map(|file| file.action(false)));
        actions.extend(self.tombstones.iter().map(remove));
        actions
    }
}

impl Publisher {
    async fn read_log_file(&self, name: &str) -> Result<bytes::Bytes> {
        let bytes = self.store.read(name, MAX_LOG_FILE_BYTES).await?;
        bytes.ok_or_else(|| PublishError::Corrupt(format!("{name} is missing")))
    }

    /// Lists the log from a version onwards.
    async fn list_log(&self, first: u64) -> Result<Vec<String>> {
        Ok(self.store.list(DIRECTORY, &format!("{first:020}")).await?)
    }

    /// Reads the versions that other writers have added.
    pub(super) async fn refresh(&mut self) -> Result<()> {
        // A step that was cancelled may have committed these.
        self.uncommitted.clear();
        let mut names = Vec::new();
        if let Some(last) = self.log.next_version.checked_sub(1) {
            names = self.list_log(last).await?;
            // The table has been moved away, or its log has been cleaned up.
            if !names
                .iter()
                .any(|name| version_of(name, ".json") == Some(last))
            {
                self.log = Log::default();
            }
        }
        if self.log.next_version == 0 {
            names = self.read_checkpoint().await?;
        }

        let last = names
            .iter()
            .filter_map(|name| version_of(name, ".json"))
            .max();
        while last.is_some_and(|last| self.log.next_version <= last) {
            let name = entry_name(self.log.next_version);
            let entry = self.read_log_file(&name).await?;
            let actions = serde_json::Deserializer::from_slice(&entry).into_iter();
            let actions = actions.collect::<serde_json::Result<Vec<Value>>>();
            let corrupt = |error| PublishError::Corrupt(format!("{name}: {error}"));
            self.log.apply(&actions.map_err(corrupt)?);
            self.log.next_version += 1;
        }
        if !self.log.is_own() {
            self.log = Log::default();
            return Err(PublishError::Foreign);
        }
        Ok(())
    }

    /// Starts from the latest checkpoint, if there is one. Returns the names of the log's files from there on.
    async fn read_checkpoint(&mut self) -> Result<Vec<String>> {
        let hint = self.store.read(LAST_CHECKPOINT, MAX_LOG_FILE_BYTES).await?;
        let hint = hint.and_then(|json| serde_json::from_slice::<Value>(&json).ok());
        let first = hint.and_then(|hint| hint["version"].as_u64());
        let names = self.list_log(first.unwrap_or(0)).await?;

        let checkpoints = names
            .iter()
            .map(|name| version_of(name, ".checkpoint.parquet"));
        if let Some(version) = checkpoints.flatten().max() {
            let name = checkpoint_name(version);
            let parquet = self.read_log_file(&name).await?;
            let corrupt = move |error| ErrorKind::Storage.because(format!("{name}: {error}"));
            let actions = self.compute(move || checkpoint::decode(parquet).map_err(corrupt));
            let actions = actions.await?;
            self.log.apply(&actions);
            self.log.next_version = version + 1;
            self.log.checkpointed = version;
        }
        Ok(names)
    }

    /// Appends a version to the log, and returns its number.
    pub(super) async fn commit(&mut self, commit: Commit) -> Result<u64> {
        let version = self.log.next_version;
        if version == 0 {
            self.store.check_exclusive().await?;
        }
        let actions = self
            .log
            .actions(&commit, &self.store.unique_id(), self.now_millis());
        let entry: String = actions.iter().map(|action| format!("{action}\n")).collect();

        // After any other error, the entry may exist and refer to the files.
        let files = std::mem::take(&mut self.uncommitted);
        match self.store.create(&entry_name(version), entry.into()).await {
            Err(_) if planted!("commit-error-ignored") => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                if planted!("delta-conflict-retried") {
                    self.refresh().await?;
                    return Box::pin(self.commit(commit)).await;
                }
                self.uncommitted = files;
                return Err(PublishError::Conflict);
            }
            created => created?,
        }
        self.log.apply(&actions);
        self.log.next_version += 1;

        let interval = CHECKPOINT_INTERVAL + self.log.files.len() as u64 / 100;
        if version >= self.log.checkpointed + interval
            && let Err(error) = self.write_checkpoint(version).await
        {
            tracing::warn!(table = %self.store, %error, "cannot write a Delta checkpoint; the next commit retries");
        }
        Ok(version)
    }

    async fn write_checkpoint(&mut self, version: u64) -> Result<()> {
        let actions = self.log.checkpoint_actions(self.now_millis());
        let hint = json!({"version": version, "size": actions.len()}).to_string();
        let failed =
            |error: parquet::errors::ParquetError| ErrorKind::Internal.because(error.to_string());
        let parquet = self.compute(move || checkpoint::encode(&actions).map_err(failed));
        let parquet = parquet.await?;

        self.store
            .write(&checkpoint_name(version), &parquet)
            .await?;
        self.store.write(LAST_CHECKPOINT, hint.as_bytes()).await?;
        self.log.checkpointed = version;
        Ok(())
    }
}
