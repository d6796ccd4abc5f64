//! A restore that moves a cluster's time back from the future.

use super::{BackupError, GROUP, GroupPosition, Head};
use crate::{Catalog, data_dir::clear};
use holdfast_api::{
    launch::{GroupResets, Manifest, TimeReset},
    parse_rfc3339, rfc3339,
};
use holdfast_host::{Disk, UnixTime};
use holdfast_replica::MAX_CLOCK_OFFSET;
use std::{collections::BTreeMap, error::Error, path::Path};

/// The largest difference between two correct clocks, in nanoseconds: each may be off in another direction.
const MARGIN: u64 = 2 * MAX_CLOCK_OFFSET.as_nanos() as u64;
/// The directory for temporary files, within a group's directory.
const TEMPORARY: &str = "reset-time";

/// The result of a time reset.
#[derive(Clone, Debug)]
pub struct Redated {
    /// The cluster's time in the backup.
    pub from: UnixTime,
    /// The cluster's new time.
    pub to: UnixTime,
    /// The number of changed records of each kind.
    pub records: BTreeMap<&'static str, usize>,
    pub(super) groups: GroupResets,
}

/// The reason that the time was not reset.
#[derive(Debug, thiserror::Error)]
pub enum ResetError {
    /// The restore itself failed.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// Either this machine's clock is behind, or the clock of the node that took the backup was ahead.
    #[error(
        "the backup was taken at {taken_at}, but this machine's clock reads {now}, so one of the two clocks is wrong. \
         If this one is, correct it. Otherwise take a new backup from a node with a correct clock"
    )]
    ClocksDisagree {
        /// The time of the backup.
        taken_at: String,
        /// This machine's time.
        now: String,
    },
    /// Nothing is in the future.
    #[error(
        "the cluster's time in the backup is not later than this machine's clock, which reads {0}. Correct the clock if \
         it is wrong, and otherwise omit --reset-time"
    )]
    NotInFuture(String),
    /// A group belongs to a service that this program lacks.
    #[error(
        "this program lacks the service `{0}`, and cannot reset its time. Use the program that took the backup"
    )]
    UnknownGroup(String),
}

/// Returns the cluster's time in a backup, if that is later than `now`.
pub fn future_time(head: &Head, now: UnixTime) -> Option<UnixTime> {
    let times = head.groups.values().map(|position| position.time);
    let latest = times.fold(head.main.time, u64::max);
    (latest > now.as_nanos().saturating_add(MARGIN)).then_some(UnixTime::from_nanos(latest))
}

impl Redated {
    /// Decides on the new time. A clock that is behind would re-date correct records, so the backup's date must confirm it.
    pub(super) fn plan(head: &Head, now: UnixTime, catalog: &Catalog) -> Result<Self, ResetError> {
        let taken_at = parse_rfc3339(&head.taken_at).map(UnixTime::as_nanos);
        let taken_at = taken_at.filter(|time| *time <= now.as_nanos().saturating_add(MARGIN));
        let taken_at = taken_at.ok_or_else(|| ResetError::ClocksDisagree {
            taken_at: head.taken_at.clone(),
            now: rfc3339(now),
        })?;
        let to = UnixTime::from_nanos(now.as_nanos().max(taken_at));
        let from = future_time(head, to).ok_or_else(|| ResetError::NotInFuture(rfc3339(now)))?;

        let mut names = head.groups.keys();
        if let Some(name) = names.find(|name| manifest_of(catalog, name).is_none()) {
            return Err(ResetError::UnknownGroup(name.clone()));
        }
        Ok(Redated {
            from,
            to,
            records: BTreeMap::new(),
            groups: &[],
        })
    }

    /// Returns a group's position with its new time.
    pub(super) fn position(&self, position: GroupPosition) -> GroupPosition {
        let time = position.time.min(self.to.as_nanos());
        GroupPosition { time, ..position }
    }

    pub(super) fn count(&mut self, records: Vec<(&'static str, usize)>) {
        let changed = records.into_iter().filter(|(_, count)| *count > 0);
        self.records.extend(changed);
    }

    /// Lets the service of group `name` rewrite `file`, the group's data.
    pub(super) fn reset_group(
        &mut self,
        disk: &mut dyn Disk,
        (name, cluster_id): (&str, u64),
        file: &Path,
    ) -> Result<(), Box<dyn Error>> {
        let Some((_, reset_time)) = self.groups.iter().find(|(group, _)| *group == name) else {
            return Ok(());
        };
        let reset = TimeReset {
            file,
            temporary: &file.with_file_name(TEMPORARY),
            cluster_id,
            time: self.to,
        };
        let records = reset_time(disk, &reset)
            .map_err(|error| format!("cannot reset the time of {GROUP}{name}: {error}"))?;
        self.count(records);
        Ok(clear(disk, reset.temporary)?)
    }
}

fn manifest_of(catalog: &Catalog, group: &str) -> Option<&'static Manifest> {
    let mut manifests = catalog.manifests.iter();
    manifests.find(|manifest| manifest.group.is_some_and(|spec| spec.name == group))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    const SECOND: u64 = 1_000_000_000;
    const DAY: u64 = 86_400 * SECOND;
    const TODAY: u64 = 1_800_000_000 * SECOND;
    const FUTURE: u64 = TODAY + 400 * DAY;
    const CATALOG: Catalog = Catalog {
        services: &[],
        manifests: &[],
        tables: holdfast_tables::Services::default,
    };

    fn position(time: u64) -> GroupPosition {
        GroupPosition {
            number: 0,
            index: 9,
            term: 2,
            time,
            on_disk: 7,
        }
    }

    fn head(taken_at: u64, time: u64) -> Head {
        Head {
            version: String::new(),
            data_version: 1,
            taken_at: rfc3339(UnixTime::from_nanos(taken_at)),
            cluster: String::new(),
            cluster_id: String::new(),
            node: 1,
            revision: 1,
            keys: 0,
            main: position(time),
            groups: BTreeMap::new(),
            left_out: Vec::new(),
            has_blobs: false,
            is_stale: false,
            unconfirmed: 0,
            has_auth: false,
        }
    }

    fn plan(head: &Head, now: u64) -> Result<Redated, ResetError> {
        Redated::plan(head, UnixTime::from_nanos(now), &CATALOG)
    }

    #[test]
    fn only_future_times_are_lowered() {
        let reset = plan(&head(TODAY, FUTURE), TODAY + DAY).unwrap();
        assert_eq!(reset.position(position(FUTURE)), position(TODAY + DAY));
        assert_eq!(reset.position(position(TODAY)), position(TODAY));
    }

    #[test]
    fn the_new_time_is_not_before_the_backup() {
        let reset = plan(&head(TODAY, FUTURE), TODAY - 5 * SECOND).unwrap();
        assert_eq!(reset.to.as_nanos(), TODAY);
    }

    #[test]
    fn reset_is_rejected_if_clocks_disagree_or_time_is_not_in_the_future() {
        for (taken_at, now) in [(TODAY, TODAY - DAY), (FUTURE, TODAY)] {
            let planned = plan(&head(taken_at, FUTURE), now);
            assert_matches!(planned, Err(ResetError::ClocksDisagree { .. }));
        }
        for (time, now) in [(FUTURE, FUTURE), (TODAY + SECOND, TODAY)] {
            let planned = plan(&head(TODAY, time), now);
            assert_matches!(planned, Err(ResetError::NotInFuture(_)));
        }
    }

    #[test]
    fn a_group_of_an_unknown_service_is_rejected() {
        let mut head = head(TODAY, TODAY);
        head.groups.insert("ledger".into(), position(FUTURE));
        let planned = plan(&head, TODAY);
        assert_matches!(planned, Err(ResetError::UnknownGroup(name)) if name == "ledger");
    }
}
