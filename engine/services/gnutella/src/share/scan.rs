//! The task that scans the shares and hashes new files.

use super::{
    Item, Origin, Scanned, Share,
    origin::blobs,
    publish,
    walk::{Skipped, Walk, check_root},
};
use crate::{
    service::Shared,
    stored,
    tasks::{lock, until},
};
use holdfast_gnutella::{Sha1, SharedFile};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const HASHES: &str = "hashes";
/// A long scan offers its files and saves its hashes this often.
const CHECKPOINT: Duration = Duration::from_secs(30);
/// The shortest pause after a scan, unless a user asks for one.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The pause is also at least this many times as long as the scan.
const PAUSE_FACTOR: u32 = 10;

type Hashes = BTreeMap<Arc<Origin>, [u8; 20]>;

struct Scanner {
    shared: Arc<Shared>,
    hashes: Hashes,
    is_saved: bool,
}

/// Scans all shares at the start, on request, after a change was noticed, and periodically.
pub(crate) async fn run(shared: Arc<Shared>) {
    let (host, shares) = (&shared.host, &shared.shares);
    let path = shared.folder.join(HASHES);
    let hashes = host
        .blocking(move |disk| stored::load_or_default(disk, &path))
        .await;
    let mut scanner = Scanner {
        shared: shared.clone(),
        hashes,
        is_saved: true,
    };
    loop {
        let (round, all) = {
            let mut state = lock(&shares.state);
            state.is_stale = false;
            (state.asked, Vec::from_iter(state.all.keys().cloned()))
        };
        let began = host.now();
        for share in &all {
            scanner.scan(share).await;
        }
        publish(&shared).await;
        scanner.forget_unused();
        scanner.save().await;
        lock(&shares.state).done = round;
        shares.changed.notify_waiters();
        let is_asked = || lock(&shares.state).asked > round;
        let pause = (host.now().since(began) * PAUSE_FACTOR)
            .max(MIN_PAUSE)
            .min(shared.section.rescan);
        let _ = host
            .timeout(pause, until(&shares.changed, || is_asked().then_some(())))
            .await;
        let is_due = || (is_asked() || lock(&shares.state).is_stale).then_some(());
        let _ = host
            .timeout(
                shared.section.rescan - pause,
                until(&shares.changed, is_due),
            )
            .await;
    }
}

impl Scanner {
    async fn find(&self, share: &Share) -> Result<(Vec<(String, Origin)>, Skipped), String> {
        let (host, signs) = (&self.shared.host, self.shared.shares.signs.clone());
        match share.clone() {
            Share::Blob { id, name } => {
                let size = async { blobs(&self.shared)?.size(&id).await };
                let bytes = size.await.map_err(|error| error.to_string())?;
                Ok((vec![(name, Origin::Blob { id, bytes })], Skipped::default()))
            }
            Share::Path(root) => {
                let mut walk = Walk::new(root.clone(), signs.clone());
                host.blocking(move |disk| check_root(disk, &root, &signs))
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

    async fn scan(&mut self, share: &Share) {
        let shared = self.shared.clone();
        let (found, mut skipped) = self.find(share).await.unwrap_or_else(|why| {
            let mut skipped = Skipped::default();
            skipped.note(share, why);
            (Vec::new(), skipped)
        });
        let item = |name, origin: Arc<Origin>, sha1| {
            let size = origin.bytes();
            Item {
                file: Arc::new(SharedFile { name, size, sha1 }),
                origin,
            }
        };
        let (mut items, mut unhashed) = (Vec::new(), Vec::new());
        for (name, origin) in found {
            match self.hashes.get_key_value(&origin) {
                Some((origin, hash)) => items.push(item(name, origin.clone(), Sha1(*hash))),
                None => unhashed.push((name, Arc::new(origin))),
            }
        }
        let is_wanted = || lock(&shared.shares.state).all.contains_key(share);
        let mut checkpoint = shared.host.now();
        for (name, origin) in unhashed {
            if !is_wanted() {
                return;
            }
            match (origin.hash(&shared, is_wanted).await, &*origin) {
                (Err(error), Origin::File { path, .. }) => skipped.note(path.display(), error),
                (Err(error), Origin::Blob { .. }) => skipped.note(share, error),
                (Ok(hash), _) => {
                    if origin.shows_changes() {
                        self.hashes.insert(origin.clone(), hash.0);
                        self.is_saved = false;
                    }
                    items.push(item(name, origin, hash));
                }
            }
            if shared.host.now().since(checkpoint) >= CHECKPOINT {
                self.store(share, items.clone(), skipped.clone());
                publish(&shared).await;
                self.save().await;
                checkpoint = shared.host.now();
            }
        }
        self.store(share, items, skipped);
    }

    fn store(&self, share: &Share, mut items: Vec<Item>, skipped: Skipped) {
        items.sort_by(|one, other| one.origin.cmp(&other.origin));
        let mut state = lock(&self.shared.shares.state);
        let Some(known) = state.all.get_mut(share) else {
            return;
        };
        let is_same = known
            .items
            .iter()
            .map(identity)
            .eq(items.iter().map(identity));
        if skipped.count > known.skipped.count {
            tracing::warn!(%share, count = skipped.count, first = skipped.reasons.first(), "Gnutella skips files of a share");
        }
        *known = Scanned {
            items: items.into(),
            skipped,
        };
        state.is_published &= is_same;
    }

    fn forget_unused(&mut self) {
        let state = lock(&self.shared.shares.state);
        // A share without files may be a disk that is not mounted yet. Its hashes stay.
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
        let (folder, hashes) = (self.shared.folder.clone(), self.hashes.clone());
        match self
            .shared
            .host
            .blocking(move |disk| stored::save(disk, &folder, HASHES, &hashes))
            .await
        {
            Ok(()) => self.is_saved = true,
            Err(error) => tracing::warn!(%error, "Gnutella cannot save its cache of hashes"),
        }
    }
}

fn identity(item: &Item) -> (&Origin, Sha1) {
    (&item.origin, item.file.sha1)
}
