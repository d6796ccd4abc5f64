//! The names of backup files. They show when a backup was taken and whose it is, even if it is encrypted.

use holdfast_api::{parse_rfc3339, rfc3339};
use holdfast_host::UnixTime;

const SCHEDULED: &str = "scheduled-";
const MANUAL: &str = "holdfast-";

/// The content of a name such as `scheduled-2027-01-31T020000Z-5f0c1e2d3a4b6978.backup`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupName {
    /// The time of the backup.
    pub time: UnixTime,
    /// The [history](holdfast_replica::DiskHandle::history_id) of its cluster. Manual backups have none, nor do those that
    /// earlier releases have scheduled.
    pub history: Option<u64>,
}

impl BackupName {
    /// Parses the name of a scheduled backup, or the default name of a manual one.
    pub fn parse(name: &str) -> Option<BackupName> {
        let name = name.strip_suffix(".age").unwrap_or(name);
        let name = name.strip_suffix(".backup")?;
        let Some(rest) = name.strip_prefix(SCHEDULED) else {
            let time = parse_time(name.strip_prefix(MANUAL)?)?;
            return Some(BackupName {
                time,
                history: None,
            });
        };

        let (time, suffix) = rest.split_at(rest.find('Z')? + 1);
        let history = match suffix {
            "" => None,
            _ => Some(parse_history(suffix.strip_prefix('-')?)?),
        };
        let time = parse_time(time)?;
        Some(BackupName { time, history })
    }

    /// Parses the name of the temporary file of an unfinished backup.
    pub(super) fn parse_partial(name: &str) -> Option<BackupName> {
        let name = name.strip_prefix('.')?.strip_suffix(".partial")?;
        let (name, _upload_id) = name.rsplit_once('.')?;
        BackupName::parse(name)
    }
}

/// Returns the name of a scheduled backup.
pub(super) fn scheduled(time: UnixTime, history: u64, extension: &str) -> String {
    let time = rfc3339(time)[.."YYYY-MM-DDTHH:MM:SS".len()].replace(':', "");
    format!("{SCHEDULED}{time}Z-{history:016x}.{extension}")
}

/// Parses an RFC 3339 time without its colons.
fn parse_time(time: &str) -> Option<UnixTime> {
    let (hour, rest) = time.split_at_checked("YYYY-MM-DDTHH".len())?;
    let (minute, second) = rest.split_at_checked(2)?;
    parse_rfc3339(&format!("{hour}:{minute}:{second}"))
}

fn parse_history(digits: &str) -> Option<u64> {
    let history = u64::from_str_radix(digits, 16).ok()?;
    (format!("{history:016x}") == digits).then_some(history)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_name_encodes_timestamp_and_history_id() {
        let time = parse_rfc3339("2027-01-31T02:03:04Z").expect("a time");
        let name = scheduled(time, 0xab, "backup");
        assert_eq!(name, "scheduled-2027-01-31T020304Z-00000000000000ab.backup");

        let with = |history| Some(BackupName { time, history });
        let partial = format!(".{name}.0123.partial");
        assert_eq!(BackupName::parse_partial(&partial), with(Some(0xab)));
        for (name, expected) in [
            (name.as_str(), with(Some(0xab))),
            (&format!("{name}.age"), with(Some(0xab))),
            ("scheduled-2027-01-31T020304Z.backup", with(None)),
            ("holdfast-2027-01-31T020304Z.backup.age", with(None)),
            ("holdfast-2027-01-31T020304Z-00000000000000ab.backup", None),
            ("scheduled-2027-01-31T020304Z-ab.backup", None),
            ("scheduled-2027-01-31T020304Z-+0000000000000ab.backup", None),
            ("scheduled-äZ.backup", None),
            (&format!("{name}.old"), None),
            (&partial, None),
        ] {
            assert_eq!(BackupName::parse(name), expected, "{name}");
        }
    }
}
