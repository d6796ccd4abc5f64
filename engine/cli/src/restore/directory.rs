//! Lists the backups in a directory or below an `s3://` prefix, and finds the newest.

use crate::{Failure, os::s3, print_json, table::Table};
use holdfast_api::rfc3339;
use holdfast_cluster::backup::BackupName;
use holdfast_host::{Host, UnixTime};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The time by which a backup may be dated ahead of this machine's clock.
const MAX_FUTURE_NANOS: u64 = 3_600 * 1_000_000_000;

/// The backups whose names `engine backup` or a schedule has chosen, oldest first.
pub(super) struct Backups(Vec<(BackupName, PathBuf)>);

impl Backups {
    pub async fn find(host: &Host, directory: &Path) -> Result<Backups, Failure> {
        let list = async { s3::open_store(host, directory).await?.list("", "").await };
        let failed = |error| Failure::Incomplete(format!("{}: {error}", directory.display()));
        let backups = Backups::new(directory, &list.await.map_err(failed)?);
        if backups.0.is_empty() {
            return Err(Failure::Incomplete(format!(
                "{}: no backups named scheduled-TIME or holdfast-TIME were found",
                directory.display()
            )));
        }
        Ok(backups)
    }

    fn new(directory: &Path, names: &[String]) -> Backups {
        let parse = |name: &String| Some((BackupName::parse(name)?, directory.join(name)));
        let mut backups = Vec::from_iter(names.iter().filter_map(parse));
        backups.sort_by_key(|(name, _)| name.time);
        Backups(backups)
    }

    pub fn print(&self) -> std::io::Result<()> {
        let row = |(name, file): &(BackupName, PathBuf)| {
            let history = history_of(name).unwrap_or_else(|| "-".to_owned());
            format!("{}\t{history}\t{}\n", rfc3339(name.time), file.display())
        };
        Table::new("TAKEN\tHISTORY\tFILE").print(&String::from_iter(self.0.iter().map(row)))
    }

    pub fn print_json(&self) -> std::io::Result<()> {
        let backups = self.0.iter().map(|(name, file)| {
            serde_json::json!({"taken_at": rfc3339(name.time), "history": history_of(name), "file": file})
        });
        print_json(&serde_json::json!({"backups": Vec::from_iter(backups)}))
    }

    /// Fails if that would be a guess: a cluster that has restarted empty takes newer backups than the one that it replaces.
    pub fn newest(&self, now: UnixTime) -> Result<PathBuf, Failure> {
        let newest = BTreeMap::from_iter(self.0.iter().map(|backup| (backup.0.history, backup)));
        let problem = match Vec::from_iter(newest.values())[..] {
            [(name, _)] if name.history.is_none() && self.0.len() > 1 => {
                "the names do not show whether the backups are of one cluster. The newest"
            }
            [(name, file)] if name.time.as_nanos() <= now.as_nanos() + MAX_FUTURE_NANOS => {
                return Ok(file.clone());
            }
            [_] => "the newest backup is dated in the future",
            _ => "the backups may be of different clusters. The newest of each history",
        };
        let files = newest
            .values()
            .map(|(_, file)| format!("\n  {}", file.display()));
        Err(Failure::Invalid(format!(
            "{problem}:{}\nCompare them with --list and --check, and name the file to restore",
            String::from_iter(files)
        )))
    }
}

fn history_of(name: &BackupName) -> Option<String> {
    name.history.map(|history| format!("{history:016x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn newest(names: &[&str]) -> Option<PathBuf> {
        let names = Vec::from_iter(names.iter().map(|name| format!("{name}.backup")));
        let now = holdfast_api::parse_rfc3339("2027-02-01T00:00:00Z").unwrap();
        Backups::new(Path::new("s3://b/p"), &names).newest(now).ok()
    }

    #[test]
    fn the_newest_backup_is_chosen_only_within_one_history() {
        let older = "scheduled-2027-01-30T000000Z-000000000000000a";
        let newer = "scheduled-2027-01-31T000000Z-000000000000000a";
        let expected = PathBuf::from(format!("s3://b/p/{newer}.backup"));
        assert_eq!(newest(&[newer, "notes", older]), Some(expected));

        for other in [
            "scheduled-2027-01-29T000000Z-000000000000000b",
            "scheduled-2027-01-29T000000Z",
            "scheduled-2028-01-01T000000Z-000000000000000a",
        ] {
            assert_eq!(newest(&[older, newer, other]), None, "{other}");
        }

        let manual = ["holdfast-2027-01-30T000000Z", "holdfast-2027-01-31T000000Z"];
        assert!(newest(&manual[..1]).is_some());
        assert_eq!(newest(&manual), None);
    }
}
