//! The task that scans the shares and hashes new files.
//!
//! A scan first lists all shares and publishes the files with known hashes. It then hashes the share with the least
//! work, smallest file first. A user's request interrupts it between slices, so nothing waits for a large file.

use super::{
    Item, Origin, Scanned, Share,
    error::ShareError,
    origin::{Hashing, blobs},
    publish,
    walk::{Skipped, Walk, check_root},
};
use crate::{
    service::Shared,
    stored,
    tasks::{lock, until},
};
use holdfast_gnutella::{Sha1, SharedFile};
use holdfast_host::Moment;
use std::{cmp::Reverse, collections::BTreeMap, io, sync::Arc, time::Duration};

const HASHES: &str = "hashes";
/// Interval at which a long scan publishes its files and saves its hashes.
const CHECKPOINT: Duration = Duration::from_secs(10);
/// Minimum delay between scans, unless a user requests one.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The delay is also at least this multiple of the scan's duration.
const PAUSE_FACTOR: u32 = 10;

type Hashes = BTreeMap<Arc<Origin>, [u8; 20]>;

struct Scanner {
    shared: Arc<Shared>,
    hashes: Hashes,
    is_saved: bool,
    /// The files whose hashing was interrupted.
    interrupted: Vec<Hashing>,
}

/// A share during a scan.
struct Work {
    share: Share,
    items: Vec<Item>,
    /// Sorted by size, largest first.
    unhashed: Vec<(String, Arc<Origin>)>,
    unhashed_bytes: u64,
    skipped: Skipped,
}

fn item(name: String, origin: Arc<Origin>, sha1: Sha1) -> Item {
    let file = Arc::new(SharedFile {
        name,
        size: origin.bytes(),
        sha1,
    });
    Item { file, origin }
}

/// Scans all shares at startup, on request, after a change is detected, and periodically.
pub(crate) async fn run(shared: Arc<Shared>) {
    let host = &shared.host;
    let shares = &shared.shares;
    let path = shared.directory.join(HASHES);
    let hashes = host
        .blocking(move |disk| stored::load_cache(disk, &path))
        .await;
    let mut scanner = Scanner {
        shared: shared.clone(),
        hashes,
        is_saved: true,
        interrupted: Vec::new(),
    };
    loop {
        let (round, all) = {
            let mut state = lock(&shares.state);
            state.is_stale = false;
            (state.requested, Vec::from_iter(state.all.keys().cloned()))
        };
        let began = host.now();
        if !scanner.scan(all, round).await {
            continue;
        }
        scanner.interrupted.clear();
        scanner.forget_unused();
        scanner.save().await;
        lock(&shares.state).done = round;
        shares.changed.notify_waiters();
        let is_requested = || lock(&shares.state).requested > round;
        let pause = (host.now().since(began) * PAUSE_FACTOR)
            .max(MIN_PAUSE)
            .min(shared.section.rescan);
        let _ = host
            .timeout(
                pause,
                until(&shares.changed, || is_requested().then_some(())),
            )
            .await;
        let is_due = || (is_requested() || lock(&shares.state).is_stale).then_some(());
        let _ = host
            .timeout(
                shared.section.rescan - pause,
                until(&shares.changed, is_due),
            )
            .await;
    }
}

impl Scanner {
    async fn find(&self, share: &Share) -> Result<(Vec<(String, Origin)>, Skipped), ShareError> {
        let host = &self.shared.host;
        let markers = self.shared.shares.markers.clone();
        match share.clone() {
            Share::Blob { id, name } => {
                let bytes = blobs(&self.shared)?.size(&id).await?;
                Ok((vec![(name, Origin::Blob { id, bytes })], Skipped::default()))
            }
            Share::Path(root) => {
                let mut walk = Walk::new(root.clone(), markers.clone());
                host.blocking(move |disk| check_root(disk, &root, &markers))
                    .await?;
                while !walk.is_done() {
                    walk = host
                        .blocking(move |disk| {
                            walk.advance(disk);
                            walk
                        })
                        .await;
                }
                Ok((walk.found, walk.skipped))
            }
        }
    }

    /// Scans these shares for the request numbered `round`. Returns false if a later request interrupts it.
    async fn scan(&mut self, all: Vec<Share>, round: u64) -> bool {
        let mut works = Vec::new();
        for share in all {
            let work = self.list(share).await;
            // Files without a modification time are rehashed in every scan, and stay published meanwhile.
            let is_new = self.update(&work.share, |scanned| scanned.items.is_empty()) == Some(true);
            if is_new || work.unhashed.is_empty() {
                self.store(&work);
            }
            self.update(&work.share, |scanned| {
                scanned.unhashed_bytes = work.unhashed_bytes
            });
            works.push(work);
        }
        publish(&self.shared).await;
        works.sort_by_key(|work| work.unhashed_bytes);
        for mut work in works {
            if !work.unhashed.is_empty() && !self.hash(&mut work, round).await {
                return false;
            }
            self.update(&work.share, |scanned| scanned.round = round);
        }
        true
    }

    async fn list(&self, share: Share) -> Work {
        let found = self.find(&share).await;
        self.update(&share, |scanned| {
            scanned.fault = found.as_ref().err().map(ShareError::to_string)
        });
        let (found, skipped) = found.unwrap_or_else(|reason| {
            let mut skipped = Skipped::default();
            skipped.note(&share, reason);
            (Vec::new(), skipped)
        });
        let mut items = Vec::new();
        let mut unhashed = Vec::new();
        for (name, origin) in found {
            match self.hashes.get_key_value(&origin) {
                Some((origin, hash)) => items.push(item(name, origin.clone(), Sha1(*hash))),
                None => unhashed.push((name, Arc::new(origin))),
            }
        }
        unhashed.sort_by_key(|(_, origin)| Reverse(origin.bytes()));
        let unhashed_bytes = unhashed.iter().fold(0, |sum: u64, (_, origin)| {
            sum.saturating_add(origin.bytes())
        });
        Work {
            share,
            items,
            unhashed,
            unhashed_bytes,
            skipped,
        }
    }

    /// Hashes and publishes the new files of a share. Returns false if a later request interrupts it.
    async fn hash(&mut self, work: &mut Work, round: u64) -> bool {
        let shared = self.shared.clone();
        let mut checkpoint = shared.host.now();
        let mut offered = work.items.len();
        while let Some((name, origin)) = work.unhashed.pop() {
            let interrupted = self
                .interrupted
                .extract_if(.., |hashing| hashing.origin == origin)
                .next();
            let mut hashing = interrupted.unwrap_or_else(|| Hashing::new(origin.clone()));
            let hashed = loop {
                if let Some(hashed) = hashing.advance(&shared).await.transpose() {
                    break hashed;
                }
                let left = work.unhashed_bytes.saturating_sub(hashing.done_bytes);
                self.update(&work.share, |scanned| scanned.unhashed_bytes = left);
                if self.is_overtaken(round) {
                    self.interrupted.push(hashing);
                    return false;
                }
                if offered < work.items.len() && shared.host.now().since(checkpoint) >= CHECKPOINT {
                    (checkpoint, offered) = self.offer(work).await;
                }
            };
            self.take(work, name, origin, hashed);
            if self.is_overtaken(round) {
                return false;
            }
            if shared.host.now().since(checkpoint) >= CHECKPOINT {
                (checkpoint, offered) = self.offer(work).await;
            }
        }
        self.offer(work).await;
        true
    }

    fn is_overtaken(&self, round: u64) -> bool {
        lock(&self.shared.shares.state).requested > round
    }

    fn take(
        &mut self,
        work: &mut Work,
        name: String,
        origin: Arc<Origin>,
        hashed: io::Result<Sha1>,
    ) {
        work.unhashed_bytes = work.unhashed_bytes.saturating_sub(origin.bytes());
        self.update(&work.share, |scanned| {
            scanned.unhashed_bytes = work.unhashed_bytes
        });
        match (hashed, &*origin) {
            (Err(error), Origin::File { path, .. }) => work.skipped.note(path.display(), error),
            (Err(error), Origin::Blob { .. }) => work.skipped.note(&work.share, error),
            (Ok(hash), _) => {
                if origin.shows_changes() {
                    self.hashes.insert(origin.clone(), hash.0);
                    self.is_saved = false;
                }
                work.items.push(item(name, origin, hash));
            }
        }
    }

    /// Publishes the files hashed so far and saves their hashes. Returns the current time and the file count.
    async fn offer(&mut self, work: &Work) -> (Moment, usize) {
        self.store(work);
        publish(&self.shared).await;
        self.save().await;
        (self.shared.host.now(), work.items.len())
    }

    /// Changes the state of a share, unless it was removed.
    fn update<T>(&self, share: &Share, change: impl FnOnce(&mut Scanned) -> T) -> Option<T> {
        lock(&self.shared.shares.state)
            .all
            .get_mut(share)
            .map(change)
    }

    fn store(
        &self,
        Work {
            share,
            items,
            skipped,
            ..
        }: &Work,
    ) {
        let mut items = items.clone();
        items.sort_by(|left, other| left.origin.cmp(&other.origin));
        let is_same = self.update(share, |known| {
            if skipped.count > known.skipped.count {
                tracing::warn!(%share, count = skipped.count, first = skipped.reasons.first(), "skipped files in a Gnutella share");
            }
            let is_same = known.items.iter().map(identity).eq(items.iter().map(identity));
            known.items = items.into();
            known.skipped = skipped.clone();
            is_same
        });
        lock(&self.shared.shares.state).is_published &= is_same != Some(false);
    }

    fn forget_unused(&mut self) {
        let state = lock(&self.shared.shares.state);
        // An empty share may be a disk that is not mounted yet, so keep its hashes.
        let absent = state.all.iter().filter_map(|(share, scanned)| match share {
            Share::Path(root) if scanned.items.is_empty() => Some(root.clone()),
            _ => None,
        });
        let absent = Vec::from_iter(absent);
        let lists = Vec::from_iter(state.all.values().map(|scanned| scanned.items.clone()));
        drop(state);
        let before = self.hashes.len();
        self.hashes.retain(|origin, _| {
            let is_in = |list: &Arc<[Item]>| list.binary_search_by(|item| item.origin.cmp(origin)).is_ok();
            lists.iter().any(is_in)
                || matches!(&**origin, Origin::File { path, .. } if absent.iter().any(|root| path.starts_with(root)))
        });
        self.is_saved &= self.hashes.len() == before;
    }

    async fn save(&mut self) {
        if self.is_saved {
            return;
        }
        let directory = self.shared.directory.clone();
        let hashes = self.hashes.clone();
        match self
            .shared
            .host
            .blocking(move |disk| stored::save(disk, &directory, HASHES, &hashes))
            .await
        {
            Ok(()) => self.is_saved = true,
            Err(error) => tracing::warn!(%error, "failed to save the Gnutella hash cache"),
        }
    }
}

fn identity(item: &Item) -> (&Origin, Sha1) {
    (&item.origin, item.file.sha1)
}
