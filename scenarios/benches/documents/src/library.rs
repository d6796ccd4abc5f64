//! A common interface to the libraries, and the replay of a trace with each.

use crate::{
    heap,
    measure::{Result, cpu_seconds, on_cpu},
    trace::Trace,
};
use holdfast_crdt::{Document, StateVector, TypeRef};

/// The CPU time spent repeatedly opening a document, in seconds.
const LOADING: f64 = 0.1;

/// A replica of a document in one library.
pub trait Library: Sized {
    /// Creates an empty replica for `author`.
    fn new(author: u64) -> Result<Self>;
    /// Applies the patches of one edit. Returns the update for the other replicas.
    fn edit(&mut self, patches: &[(u32, u32, String)]) -> Result<Vec<u8>>;
    /// Applies an update from another replica.
    fn apply(&mut self, update: &[u8]) -> Result<()>;
    /// Encodes the whole document for storage.
    fn store(&self) -> Result<Vec<u8>>;
    /// Opens a stored document.
    fn open(author: u64, stored: &[u8]) -> Result<Self>;
    /// Returns the text.
    fn text(&self) -> String;
}

/// The CPU time (in seconds) and bytes that a library used.
pub struct Taken {
    pub local: f64,
    pub remote: f64,
    pub load: f64,
    /// The heap size of a document after opening and reading it.
    pub read: f64,
    /// The heap size after one more edit, which makes some libraries decode data that they load lazily.
    pub edited: f64,
    pub stored: f64,
}

/// Replays a trace with one replica per author, then applies every edit to a read-only replica.
pub fn replay<L: Library>(trace: &Trace) -> Result<Taken> {
    let mut copies = (1..=trace.authors as u64)
        .map(L::new)
        .collect::<Result<Vec<L>>>()?;
    let reader = trace.authors as u64 + 1;
    let mut updates: Vec<Vec<u8>> = Vec::with_capacity(trace.edits.len());
    let mut local = 0.0;
    for turn in &trace.turns {
        let copy = &mut copies[turn.author];
        for edit in &turn.seen {
            copy.apply(&updates[*edit])?;
        }
        let began = cpu_seconds();
        for edit in &trace.edits[turn.edits.clone()] {
            updates.push(copy.edit(&edit.patches)?);
        }
        local += cpu_seconds() - began;
    }
    let (other, remote) = on_cpu(|| -> Result<L> {
        let mut other = L::new(reader)?;
        for update in &updates {
            other.apply(update)?;
        }
        Ok(other)
    });
    let other = other?;
    trace.check(&other.text())?;
    // Depending on the library, either an author's or the reader's replica has the smaller encoding.
    let written = copies[0].store()?;
    let read = other.store()?;
    let stored = if written.len() < read.len() {
        written
    } else {
        read
    };
    let mut loads = 0;
    let began = cpu_seconds();
    let load = loop {
        let text = L::open(reader, &stored)?.text();
        loads += 1;
        let elapsed = cpu_seconds() - began;
        trace.check(&text)?;
        if elapsed > LOADING {
            break elapsed / f64::from(loads);
        }
    };
    let (opened, read) = heap::grown(|| -> Result<L> {
        let opened = L::open(reader, &stored)?;
        opened.text();
        Ok(opened)
    });
    let mut opened = opened?;
    let (edited, more) = heap::grown(|| opened.edit(&[(0, 0, "a".to_owned())]).map(drop));
    edited?;
    Ok(Taken {
        local,
        remote,
        load,
        read,
        edited: read + more,
        stored: stored.len() as f64,
    })
}

/// Holdfast's document implementation.
pub struct Ours {
    author: u64,
    document: Document,
    type_ref: TypeRef,
}

impl Library for Ours {
    fn new(author: u64) -> Result<Ours> {
        Ok(Ours {
            author,
            document: Document::default(),
            type_ref: TypeRef::from("text"),
        })
    }

    fn edit(&mut self, patches: &[(u32, u32, String)]) -> Result<Vec<u8>> {
        let mut edit = self.document.edit(self.author);
        for (at, deleted, inserted) in patches {
            edit.delete(&self.type_ref, *at, *deleted)?;
            edit.write(&self.type_ref, *at, inserted)?;
        }
        Ok(edit.finish().ok_or("the edit produced no update")?)
    }

    fn apply(&mut self, update: &[u8]) -> Result<()> {
        Ok(self.document.apply(update)?)
    }

    fn store(&self) -> Result<Vec<u8>> {
        Ok(self.document.encode(&StateVector::default()))
    }

    fn open(author: u64, stored: &[u8]) -> Result<Ours> {
        let mut opened = Ours::new(author)?;
        opened.apply(stored)?;
        Ok(opened)
    }

    fn text(&self) -> String {
        self.document.text(&self.type_ref)
    }
}
