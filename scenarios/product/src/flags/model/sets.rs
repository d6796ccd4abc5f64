//! The versions, drafts and protection of flag sets.

use super::{Format, flags, is_enabled};
use holdfast_api::ProblemKind;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The number of versions that a set keeps, and the maximum numbers of sets and of drafts.
pub(crate) const LIMIT: u64 = 100;

/// A flag file.
#[derive(Clone, PartialEq)]
pub(crate) struct Content {
    pub file: Value,
    /// Why the stored text is not the file's compact JSON. Files are unchanged only if their text is.
    pub reformatted: BTreeSet<String>,
}

#[derive(Clone)]
pub(crate) struct Version {
    pub content: Arc<Content>,
    pub note: String,
    pub author: String,
    pub acknowledged_at: Option<Duration>,
}

#[derive(Clone)]
pub(crate) struct Draft {
    /// Zero until the server has assigned it.
    pub number: u64,
    pub content: Arc<Content>,
    pub note: String,
    pub author: String,
    pub base: u64,
}

pub(crate) enum Change {
    Apply {
        content: Arc<Content>,
        note: Option<String>,
        from_version: Option<u64>,
    },
    Rollback(u64),
    Switch {
        flag: String,
        is_on: bool,
    },
    Propose {
        content: Arc<Content>,
        note: Option<String>,
    },
    Approve(u64),
    Withdraw(u64),
    Protect,
    Unprotect,
}

/// A set that only one client changes, one request at a time.
#[derive(Clone, Default)]
pub(crate) struct Set {
    /// Version 1 comes first. The last one may still be in flight.
    pub versions: Vec<Version>,
    pub drafts: Vec<Draft>,
    pub deleted_drafts: Vec<u64>,
    pub is_protected: bool,
    /// Whether an attempt of a rejected request may still be in flight. It stays rejected as long as the set is unchanged.
    pub is_frozen: bool,
}

/// All modelled sets, shared by the clients.
#[derive(Clone, Default)]
pub(crate) struct Sets(Arc<Mutex<BTreeMap<String, Set>>>);

impl Sets {
    pub fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Set>> {
        self.0.lock().expect("no panic under this lock")
    }

    pub fn get(&self, name: &str) -> Set {
        self.lock().get(name).cloned().unwrap_or_default()
    }

    pub fn update<T>(&self, name: &str, change: impl FnOnce(&mut Set) -> T) -> T {
        change(self.lock().entry(name.to_owned()).or_default())
    }
}

impl Content {
    pub fn new(file: Value) -> Arc<Content> {
        let reformatted = BTreeSet::new();
        Arc::new(Content { file, reformatted })
    }

    /// Returns the file with a flag enabled or disabled, or `None` if it has no such flag.
    pub fn switched(&self, name: &str, is_on: bool) -> Option<Content> {
        let mut switched = self.clone();
        let file = &mut switched.file;
        let (flag, member, state) = match Format::of(file) {
            Format::Flagd => {
                let state = if is_on { "ENABLED" } else { "DISABLED" };
                (file["flags"].get_mut(name)?, "state", json!(state))
            }
            Format::Unleash => {
                let mut features = file["features"].as_array_mut()?.iter_mut();
                let feature = features.find(|feature| feature["name"] == name)?;
                (feature, "enabled", json!(is_on))
            }
            Format::GrowthBook => (file["features"].get_mut(name)?, "enabled", json!(is_on)),
        };
        if flag.get(member).is_none() {
            switched.reformatted.insert(name.to_owned());
        }
        flag[member] = state;
        Some(switched)
    }
}

impl Set {
    pub fn version(&self) -> u64 {
        self.versions.len() as u64
    }

    pub fn content(&self) -> Option<Arc<Content>> {
        Some(self.versions.last()?.content.clone())
    }

    /// Returns a version, unless it does not exist or is no longer kept.
    pub fn retained(&self, number: u64) -> Option<&Version> {
        let version = self.versions.get(number.checked_sub(1)? as usize)?;
        (self.version() - number < LIMIT).then_some(version)
    }

    /// Returns the newest version that was acknowledged by `time`, or 0.
    pub fn acknowledged_by(&self, time: Duration) -> u64 {
        let is_due = |version: &Version| version.acknowledged_at.is_some_and(|at| at <= time);
        let index = self.versions.iter().rposition(is_due);
        index.map_or(0, |index| index as u64 + 1)
    }

    /// Applies a change. Returns the fields that its response must have.
    pub fn apply(&mut self, change: &Change, user: &str) -> Result<Value, ProblemKind> {
        match change {
            Change::Apply {
                content,
                note,
                from_version,
            } => {
                self.check_unprotected()?;
                self.check_version(from_version.unwrap_or(self.version()))?;
                Ok(self.put(content.clone(), note.clone().unwrap_or_default(), user))
            }
            Change::Rollback(number) => {
                let version = self.retained(*number).ok_or(ProblemKind::NotFound)?;
                let content = version.content.clone();
                self.check_unprotected()?;
                Ok(self.put(content, format!("back to version {number}"), user))
            }
            Change::Switch { flag, is_on } => {
                if *is_on {
                    self.check_unprotected()?;
                }
                let switched = self.content().and_then(|old| old.switched(flag, *is_on));
                let content = Arc::new(switched.ok_or(ProblemKind::NotFound)?);
                let state = if *is_on { "on" } else { "off" };
                Ok(self.put(content, format!("{flag} {state}"), user))
            }
            Change::Propose { content, note } => {
                let draft = Draft {
                    number: 0,
                    content: content.clone(),
                    note: note.clone().unwrap_or_default(),
                    author: user.to_owned(),
                    base: self.version(),
                };
                let fields = self.describe(&draft);
                self.drafts.push(draft);
                Ok(fields)
            }
            Change::Approve(number) => self.approve(*number, user),
            Change::Withdraw(number) => {
                self.draft(*number).ok_or(ProblemKind::NotFound)?;
                self.delete_draft(*number);
                Ok(json!({}))
            }
            Change::Protect | Change::Unprotect => {
                self.is_protected = matches!(change, Change::Protect);
                Ok(json!({}))
            }
        }
    }

    pub fn draft(&self, number: u64) -> Option<&Draft> {
        self.drafts.iter().find(|draft| draft.number == number)
    }

    /// Returns the fields of a draft in a response.
    pub fn describe(&self, draft: &Draft) -> Value {
        let mut fields = json!({
            "from_version": draft.base,
            "author": draft.author,
            "note": draft.note,
            "is_outdated": draft.base != self.version(),
        });
        if draft.number > 0 {
            fields["draft"] = draft.number.into();
        }
        fields
    }

    fn approve(&mut self, number: u64, user: &str) -> Result<Value, ProblemKind> {
        let draft = self.draft(number).ok_or(ProblemKind::NotFound)?.clone();
        let author = if draft.author == user {
            self.check_unprotected()?;
            draft.author
        } else {
            format!("{}, approved by {user}", draft.author)
        };
        self.check_version(draft.base)?;

        self.delete_draft(number);
        Ok(self.put(draft.content, draft.note, &author))
    }

    fn delete_draft(&mut self, number: u64) {
        self.drafts.retain(|draft| draft.number != number);
        self.deleted_drafts.push(number);
    }

    fn check_unprotected(&self) -> Result<(), ProblemKind> {
        let is_open = !self.is_protected;
        is_open.then_some(()).ok_or(ProblemKind::WrongStatus)
    }

    fn check_version(&self, expected: u64) -> Result<(), ProblemKind> {
        let is_current = expected == self.version();
        is_current
            .then_some(())
            .ok_or(ProblemKind::PreconditionFailed)
    }

    fn put(&mut self, content: Arc<Content>, note: String, author: &str) -> Value {
        let previous = self.content();
        let old = previous.as_ref().map(|old| flags(&old.file));
        let was_off = |name: &str| {
            let flag = old.as_ref().and_then(|old| old.get(name));
            flag.is_some_and(|flag| !is_enabled(flag))
        };
        let mut switched_on = flags(&content.file);
        let count = switched_on.len();
        switched_on.retain(|name, flag| is_enabled(flag) && was_off(name));
        let switched_on = Vec::from_iter(switched_on.into_keys());

        let is_new = previous.as_ref() != Some(&content);
        if is_new {
            self.versions.push(Version {
                content,
                note,
                author: author.to_owned(),
                acknowledged_at: None,
            });
        }
        json!({"version": self.version(), "is_new": is_new, "count": count, "switched_on": switched_on})
    }
}
