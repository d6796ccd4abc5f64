//! Scheduled backups, and their retention.

use super::Recipients;
use crate::{api::Backups, config::BackupSection};
use holdfast_api::{auth::Actor, parse_rfc3339, rfc3339};
use holdfast_host::UnixTime;
use holdfast_objects::{S3Section, Store, Upload};
use holdfast_replica::Consistency;
use std::{error::Error, time::Duration};

const PREFIX: &str = "scheduled-";
/// The maximum delay after a failed backup, and between two looks at the wall clock.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

type AnyError = Box<dyn Error + Send + Sync>;

/// Takes backups for as long as the future is polled. `report` receives the error of each attempt, or `None`.
pub(crate) async fn run(
    backups: &Backups,
    section: &BackupSection,
    s3: &S3Section,
    report: impl Fn(Option<String>),
) {
    let Some(directory) = &section.directory else {
        return;
    };
    let host = &backups.node.host;
    // Until then, this node cannot know whether the cluster is able to take a backup.
    let mut standing = backups.node.replica.disk().standing();
    if standing
        .wait_for(|standing| standing.leader.is_some())
        .await
        .is_err()
    {
        return;
    }
    let store = match Store::open(host, directory, s3).await {
        Ok(store) => store,
        Err(error) => return report(Some(format!("{}: {error}", directory.display()))),
    };

    let mut failures = 0;
    loop {
        let delay = match take_if_due(backups, section, &store).await {
            Ok(delay) => {
                failures = 0;
                report(None);
                delay
            }
            Err(error) => {
                failures += 1;
                // One failure is normal while a node starts.
                if failures > 1 {
                    report(Some(format!("{}: {error}", directory.display())));
                }
                section.interval.min(Duration::from_secs(2) * failures)
            }
        };
        host.sleep(delay.min(RETRY_INTERVAL)).await;
    }
}

/// Returns the time until the next backup is due.
async fn take_if_due(
    backups: &Backups,
    section: &BackupSection,
    store: &Store,
) -> Result<Duration, AnyError> {
    let names = store.list("", "").await?;
    // Other files are never removed.
    let mut existing: Vec<_> = names
        .iter()
        .filter_map(|name| Some((time_of(name)?, name)))
        .collect();
    let now = backups.node.host.unix_time();
    // A name from the future, left by a wrong clock, must not suppress backups.
    let ages = existing
        .iter()
        .filter_map(|(time, _)| now.as_nanos().checked_sub(time.as_nanos()));
    let age = ages.min();
    if let Some(age) = age {
        let newest = UnixTime::from_nanos(now.as_nanos() - age);
        backups.node.findings().last_backup.get_or_insert(newest);
    }
    let age = age.map(Duration::from_nanos);
    if let Some(age) = age.filter(|age| *age < section.interval) {
        return Ok(section.interval - age);
    }

    for name in names.iter().filter(|name| is_left_by_crash(name)) {
        store.delete(name).await?;
    }
    let recipients = Recipients::parse(&section.encrypt_to)?;
    let name = file_name(now, &recipients);
    let mut upload = store.upload(&name);
    if let Err(error) = write(backups, &recipients, &mut upload).await {
        upload.abort().await;
        return Err(error);
    }
    upload.finish().await?;

    // Names from the future go first. Otherwise they would outlive the backups taken since the clock was corrected.
    existing.sort_by_key(|(time, _)| (*time <= now, *time));
    let excess = (existing.len() + 1).saturating_sub(section.keep as usize);
    for (_, old) in &existing[..excess] {
        store.delete(old).await?;
    }
    tracing::info!(file = %format_args!("{store}/{name}"), "scheduled backup saved");
    Ok(Duration::ZERO)
}

fn is_left_by_crash(name: &str) -> bool {
    let is_hidden_backup = name
        .strip_prefix('.')
        .is_some_and(|name| name.starts_with(PREFIX));
    name == "scheduled.partial" || is_hidden_backup && name.ends_with(".partial")
}

async fn write(
    backups: &Backups,
    recipients: &Recipients,
    upload: &mut Upload,
) -> Result<(), AnyError> {
    let started = backups
        .start(Actor::Anonymous, Consistency::Linearizable, None)
        .await;
    let mut chunks = started.map_err(|problem| problem.detail)?;
    let (mut encryption, mut decoder) = (recipients.encrypt()?, super::Decoder::default());
    while let Some(chunk) = chunks.recv().await {
        let chunk = chunk.map_err(|_| "the backup was interrupted; see the node's log")?;
        decoder.feed(&chunk);
        while let Some(frame) = decoder.frame()? {
            if let super::Frame::Head(head) = frame
                && let Some(name) = head.left_out.first()
            {
                return Err(format!(
                    "`{name}` is disabled on this node, so the backup would lack it"
                )
                .into());
            }
        }
        upload.write(&encryption.update(&chunk)?).await?;
    }
    decoder.finish()?;
    Ok(upload.write(&encryption.finish()?).await?)
}

/// Returns a name such as `scheduled-2027-01-31T020000Z.backup`.
fn file_name(time: UnixTime, recipients: &Recipients) -> String {
    let time: String = rfc3339(time)
        .chars()
        .take("YYYY-MM-DDTHH:MM:SS".len())
        .filter(|it| *it != ':')
        .collect();
    format!("{PREFIX}{time}Z.{}", recipients.extension())
}

fn time_of(name: &str) -> Option<UnixTime> {
    let name = name.strip_prefix(PREFIX)?;
    let time = name
        .strip_suffix(".age")
        .unwrap_or(name)
        .strip_suffix(".backup")?;
    let (hour, rest) = time.split_at_checked("YYYY-MM-DDTHH".len())?;
    let (minute, second) = rest.split_at_checked(2)?;
    parse_rfc3339(&format!("{hour}:{minute}:{second}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_scheduled_backups_have_a_time() {
        let time = parse_rfc3339("2027-01-31T02:03:04Z").expect("a time");
        let name = file_name(time, &Recipients::default());
        assert_eq!(name, "scheduled-2027-01-31T020304Z.backup");
        assert_eq!(
            (time_of(&name), time_of(&format!("{name}.age"))),
            (Some(time), Some(time))
        );
        for other in [
            &format!(".{name}.0123.partial"),
            "holdfast-2027-01-31T020304Z.backup",
            "scheduled-ä.backup",
            &format!("{name}.old"),
        ] {
            assert_eq!(time_of(other), None, "{other}");
        }
    }
}
