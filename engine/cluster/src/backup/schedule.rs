//! Scheduled backups, and their retention.
//!
//! A node removes only the backups of its own cluster's history. The others may be all that is left of a cluster that has
//! lost its disks, or may belong to the production cluster that this one was restored from.

use super::{BackupName, Backups, Recipients, name};
use crate::config::BackupSection;
use holdfast_api::auth::Actor;
use holdfast_objects::{S3Section, Store, Upload};
use holdfast_planted::planted;
use holdfast_replica::{Consistency, GroupCommand};
use rand_chacha::rand_core::Rng;
use std::{error::Error, time::Duration};

/// The maximum delay after a failed backup, and between two looks at the wall clock.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

type AnyError = Box<dyn Error + Send + Sync>;

/// Takes backups for as long as the future is polled. After each attempt, `report` receives the text of the alarm, or `None`.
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
    let mut status = backups.node.replica.disk().standing();
    if status
        .wait_for(|status| status.leader.is_some())
        .await
        .is_err()
    {
        return;
    }
    let failure = |error: &dyn Error| {
        let directory = directory.display();
        format!("the scheduled backup has failed: {directory}: {error}")
    };
    let store = match Store::open(host, directory, s3).await {
        Ok(store) => store,
        Err(error) => return report(Some(failure(&error))),
    };

    let mut failures = 0;
    loop {
        let delay = match attempt(backups, section, &store).await {
            Ok((delay, alarm)) => {
                failures = 0;
                report(alarm);
                delay
            }
            Err(error) => {
                failures += 1;
                // One failure is normal while a node starts.
                if failures > 1 {
                    report(Some(failure(&*error)));
                }
                section.interval.min(Duration::from_secs(2) * failures)
            }
        };
        host.sleep(delay.min(RETRY_INTERVAL)).await;
    }
}

/// Returns the time until the next backup is due, and the alarm about the backups of other clusters.
async fn attempt(
    backups: &Backups,
    section: &BackupSection,
    store: &Store,
) -> Result<(Duration, Option<String>), AnyError> {
    let history = history_id(backups).await?;
    let names = store.list("", "").await?;
    let delay = take_if_due(backups, section, store, history, &names).await?;

    let is_foreign = |name: &&String| {
        let owner = BackupName::parse(name).and_then(|name| name.history);
        owner.is_some_and(|owner| owner != history)
    };
    let alarm = names.iter().rfind(is_foreign).map(|newest| {
        format!(
            "{store} has backups of another cluster, or from before a restore or recovery, such as {newest}. If this \
             cluster has lost its data, restore them; otherwise move them away"
        )
    });
    Ok((delay, alarm))
}

async fn history_id(backups: &Backups) -> Result<u64, AnyError> {
    let replica = &backups.node.replica;
    let mut status = replica.disk().standing();
    // A single member gets a data ID only when something needs one.
    let is_sole_member = status.borrow().is_alone;
    if is_sole_member && replica.disk().history_id().is_none() {
        let data_id = replica.host().rng("data-id").next_u64().max(1);
        let command = GroupCommand::Mark { data_id };
        replica.change_group(command).await??;
        status.wait_for(|status| status.data_id != 0).await?;
    }
    let history = replica.disk().history_id();
    Ok(history.ok_or("not all members have been reachable yet")?)
}

/// Returns the time until the next backup is due. `names` are the files in the store.
async fn take_if_due(
    backups: &Backups,
    section: &BackupSection,
    store: &Store,
    history: u64,
    names: &[String],
) -> Result<Duration, AnyError> {
    let owns_all = planted!("foreign-backups-deleted");
    let is_own = |name: &BackupName| {
        name.history
            .is_some_and(|owner| owner == history || owns_all)
    };
    let mut existing: Vec<_> = names
        .iter()
        .filter_map(|name| Some((BackupName::parse(name).filter(is_own)?.time, name)))
        .collect();

    let now = backups.node.host.unix_time();
    // A name from the future, left by a wrong clock, must not suppress backups.
    let times = existing.iter().map(|(time, _)| *time);
    if let Some(newest) = times.filter(|time| *time <= now).max() {
        backups.node.findings().last_backup.get_or_insert(newest);
        let age = Duration::from_nanos(now.as_nanos() - newest.as_nanos());
        if age < section.interval {
            return Ok(section.interval - age);
        }
    }

    let is_left_by_crash =
        |name: &&String| BackupName::parse_partial(name).is_some_and(|name| is_own(&name));
    for name in names.iter().filter(is_left_by_crash) {
        store.delete(name).await?;
    }
    let recipients = Recipients::parse(&section.encrypt_to)?;
    let name = name::scheduled(now, history, recipients.extension());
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

async fn write(
    backups: &Backups,
    recipients: &Recipients,
    upload: &mut Upload,
) -> Result<(), AnyError> {
    let started = backups
        .start(Actor::Anonymous, Consistency::Linearizable, None)
        .await;
    let mut chunks = started.map_err(|problem| problem.detail)?;
    let mut encryption = recipients.encrypt()?;
    let mut decoder = super::Decoder::default();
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
