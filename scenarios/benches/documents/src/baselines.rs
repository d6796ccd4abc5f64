//! Other libraries, each used as its documentation recommends for a live editor.

use crate::{
    Player,
    library::{Library, replay},
    measure::Result,
};
use diamond_types::{
    AgentId,
    list::{
        ListCRDT,
        encoding::{ENCODE_FULL, ENCODE_PATCH},
    },
};
use loro::{ExportMode, LoroDoc, LoroText, Subscription};
use std::{
    mem,
    sync::{Arc, Mutex},
};
use yrs::{
    Doc, GetString, ReadTxn, StateVector, Text, TextRef, Transact, Update, updates::decoder::Decode,
};

/// All baseline libraries.
pub const ALL: [Player; 3] = [
    ("yrs", replay::<Yrs>),
    ("loro", replay::<Loro>),
    ("diamond-types", replay::<Diamond>),
];

/// Yrs, the Rust port of Yjs, with one transaction per edit.
struct Yrs {
    document: Doc,
    text: TextRef,
}

impl Library for Yrs {
    fn new(author: u64) -> Result<Yrs> {
        let document = Doc::with_client_id(author);
        let text = document.get_or_insert_text("text");
        Ok(Yrs { document, text })
    }

    fn edit(&mut self, patches: &[(u32, u32, String)]) -> Result<Vec<u8>> {
        let mut edit = self.document.transact_mut();
        for (at, deleted, inserted) in patches {
            if *deleted > 0 {
                self.text.remove_range(&mut edit, *at, *deleted);
            }
            if !inserted.is_empty() {
                self.text.insert(&mut edit, *at, inserted);
            }
        }
        Ok(edit.encode_update_v1())
    }

    fn apply(&mut self, update: &[u8]) -> Result<()> {
        let update = Update::decode_v1(update)?;
        Ok(self.document.transact_mut().apply_update(update)?)
    }

    /// Uses the v2 encoding, which is recommended for whole documents.
    fn store(&self) -> Result<Vec<u8>> {
        let all = StateVector::default();
        Ok(self.document.transact().encode_state_as_update_v2(&all))
    }

    fn open(author: u64, stored: &[u8]) -> Result<Yrs> {
        let opened = Yrs::new(author)?;
        let update = Update::decode_v2(stored)?;
        opened.document.transact_mut().apply_update(update)?;
        Ok(opened)
    }

    fn text(&self) -> String {
        self.text.get_string(&self.document.transact())
    }
}

/// Loro, with one commit per edit. Updates come from the local update subscription. Documents are stored as snapshots
/// with history.
struct Loro {
    document: LoroDoc,
    text: LoroText,
    updates: Arc<Mutex<Vec<u8>>>,
    _subscription: Subscription,
}

impl Loro {
    fn of(author: u64, document: LoroDoc) -> Result<Loro> {
        document.set_peer_id(author)?;
        let updates = Arc::new(Mutex::new(Vec::new()));
        let own = updates.clone();
        let subscription = document.subscribe_local_update(Box::new(move |update| {
            own.lock().expect("no panic under this lock").extend(update);
            true
        }));
        Ok(Loro {
            text: document.get_text("text"),
            document,
            updates: updates,
            _subscription: subscription,
        })
    }
}

impl Library for Loro {
    fn new(author: u64) -> Result<Loro> {
        Loro::of(author, LoroDoc::new())
    }

    fn edit(&mut self, patches: &[(u32, u32, String)]) -> Result<Vec<u8>> {
        for (at, deleted, inserted) in patches {
            if *deleted > 0 {
                self.text.delete(*at as usize, *deleted as usize)?;
            }
            if !inserted.is_empty() {
                self.text.insert(*at as usize, inserted)?;
            }
        }
        self.document.commit();
        let mut updates = self.updates.lock().expect("no panic under this lock");
        Ok(mem::take(&mut *updates))
    }

    fn apply(&mut self, update: &[u8]) -> Result<()> {
        self.document.import(update)?;
        Ok(())
    }

    fn store(&self) -> Result<Vec<u8>> {
        Ok(self.document.export(ExportMode::Snapshot)?)
    }

    fn open(author: u64, stored: &[u8]) -> Result<Loro> {
        Loro::of(author, LoroDoc::from_snapshot(stored)?)
    }

    fn text(&self) -> String {
        self.text.to_string()
    }
}

/// The published version of diamond-types, which is older than the implementation described in its paper.
struct Diamond {
    document: ListCRDT,
    agent: AgentId,
}

impl Diamond {
    fn of(author: u64, mut document: ListCRDT) -> Diamond {
        let agent = document.get_or_create_agent_id(&author.to_string());
        Diamond { document, agent }
    }
}

impl Library for Diamond {
    fn new(author: u64) -> Result<Diamond> {
        Ok(Diamond::of(author, ListCRDT::new()))
    }

    fn edit(&mut self, patches: &[(u32, u32, String)]) -> Result<Vec<u8>> {
        let before = self.document.oplog.local_version();
        for (at, deleted, inserted) in patches {
            let at = *at as usize;
            if *deleted > 0 {
                let range = at..at + *deleted as usize;
                self.document.delete_without_content(self.agent, range);
            }
            if !inserted.is_empty() {
                self.document.insert(self.agent, at, inserted);
            }
        }
        Ok(self.document.oplog.encode_from(ENCODE_PATCH, &before))
    }

    fn apply(&mut self, update: &[u8]) -> Result<()> {
        let merged = self.document.merge_data_and_ff(update);
        merged.map_err(|error| format!("diamond-types: {error:?}"))?;
        Ok(())
    }

    fn store(&self) -> Result<Vec<u8>> {
        Ok(self.document.oplog.encode(ENCODE_FULL))
    }

    fn open(author: u64, stored: &[u8]) -> Result<Diamond> {
        let opened = ListCRDT::load_from(stored);
        let opened = opened.map_err(|error| format!("diamond-types: {error:?}"))?;
        Ok(Diamond::of(author, opened))
    }

    fn text(&self) -> String {
        self.document.branch.content().to_string()
    }
}
