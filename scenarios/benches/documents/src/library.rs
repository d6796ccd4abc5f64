//! A common interface to the libraries, and the replay of a trace with each.

use crate::{
    heap,
    measure::{Result, cpu_seconds, on_cpu},
    trace::Trace,
};
use holdfast_crdt::{Document, Place, StateVector};

/// A document is opened again and again for so long, CPU seconds.
const LOADING: f64 = 0.1;

/// A copy of a document, in one library.
pub trait Library: Sized {
    /// An empty copy of this author.
    fn new(author: u64) -> Result<Self>;
    /// Makes the patches of one edit. Returns the update that tells others.
    fn edit(&mut self, patches: &[(u32, u32, String)]) -> Result<Vec<u8>>;
    /// Takes in an update of another copy.
    fn apply(&mut self, update: &[u8]) -> Result<()>;
    /// The whole document, as it is stored.
    fn store(&self) -> Result<Vec<u8>>;
    /// Opens a stored document.
    fn open(author: u64, stored: &[u8]) -> Result<Self>;
    /// The text.
    fn text(&self) -> String;
}

/// The CPU seconds and bytes that a library needed.
pub struct Taken {
    pub local: f64,
    pub remote: f64,
    pub load: f64,
    /// The heap of a document that was opened and read.
    pub read: f64,
    /// The same after one edit, for which some libraries unpack what they had left as it was stored.
    pub edited: f64,
    pub stored: f64,
}

/// Replays a trace, each author with a copy, and has one who only reads take in every edit.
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
    // Some libraries store less where a copy was written, others where it was read.
    let (written, read) = (copies[0].store()?, other.store()?);
    let stored = match written.len() < read.len() {
        true => written,
        false => read,
    };
    let (mut loads, began) = (0, cpu_seconds());
    let load = loop {
        let text = L::open(reader, &stored)?.text();
        loads += 1;
        let took = cpu_seconds() - began;
        trace.check(&text)?;
        if took > LOADING {
            break took / f64::from(loads);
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

/// The engine's documents.
pub struct Ours {
    author: u64,
    document: Document,
    place: Place,
}

impl Library for Ours {
    fn new(author: u64) -> Result<Ours> {
        Ok(Ours {
            author,
            document: Document::default(),
            place: Place::from("text"),
        })
    }

    fn edit(&mut self, patches: &[(u32, u32, String)]) -> Result<Vec<u8>> {
        let mut edit = self.document.edit(self.author);
        for (at, deleted, inserted) in patches {
            edit.delete(&self.place, *at, *deleted)?;
            edit.write(&self.place, *at, inserted)?;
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
        self.document.text(&self.place)
    }
}
