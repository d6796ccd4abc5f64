//! Updates in the Yjs format (v1): insertions and deletions.

use crate::{
    any::Any,
    wire::{Malformed, Reader, put_buffer, put_number},
};
use std::{borrow::Cow, collections::BTreeMap, fmt};

/// The ID of a unit in a document: its client and that client's sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// The client that inserted the unit. Yjs picks a new random ID for each session.
    pub client: u64,
    /// The number of units that the client had inserted before this one.
    pub clock: u32,
}

/// The number of units that a document has from each client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateVector(pub BTreeMap<u64, u32>);

impl StateVector {
    /// Returns the number of units from a client.
    pub fn get(&self, client: u64) -> u32 {
        self.0.get(&client).copied().unwrap_or(0)
    }

    /// Decodes a state vector.
    ///
    /// # Errors
    /// Fails if the bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<StateVector, Malformed> {
        let mut reader = Reader(bytes);
        let mut clocks = BTreeMap::new();
        for _ in 0..reader.number()? {
            let client = reader.number()?;
            clocks.insert(client, reader.count()?);
        }
        reader.end()?;
        Ok(StateVector(clocks))
    }

    /// Encodes the state vector in the Yjs format.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_number(&mut out, self.0.len() as u64);
        for (client, clock) in self.0.iter().rev() {
            put_number(&mut out, *client);
            put_number(&mut out, (*clock).into());
        }
        out
    }
}

/// The content type of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Units that were deleted together with their containing type. Their position is unknown.
    Gone,
    Deleted,
    /// Legacy values, each stored as JSON text.
    Json,
    Binary,
    /// Counted in UTF-16 code units.
    Text,
    Embed,
    /// The start or end of a mark in a rich text.
    Format,
    /// A text, map, array or XML node, which holds further units.
    Type,
    Any,
    /// A reference to a subdocument.
    Document,
    /// A gap: units that are not in this update, but that another replica may have.
    Skip,
}

const KINDS: [Kind; 11] = [
    Kind::Gone,
    Kind::Deleted,
    Kind::Json,
    Kind::Binary,
    Kind::Text,
    Kind::Embed,
    Kind::Format,
    Kind::Type,
    Kind::Any,
    Kind::Document,
    Kind::Skip,
];

/// The flag bits in a run's first byte. The other bits hold the kind.
const ORIGIN: u8 = 0x80;
const RIGHT_ORIGIN: u8 = 0x40;
const KEY: u8 = 0x20;

/// The parent of a run, which is explicit only if the run has no origins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Parent<'a> {
    /// The same parent as the run's origins.
    OfNeighbours,
    Root(&'a str),
    Unit(Id),
}

/// Units that one client inserted consecutively.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Run<'a> {
    pub clock: u32,
    /// The number of units.
    pub length: u32,
    /// The unit to the left of the first unit at insertion time.
    pub origin: Option<Id>,
    /// The unit to the right of the run at insertion time.
    pub right_origin: Option<Id>,
    pub parent: Parent<'a>,
    /// The map key or attribute name, if the run is its value.
    pub key: Option<&'a str>,
    pub kind: Kind,
    /// The encoded content, without its count or length prefix.
    pub bytes: &'a [u8],
}

/// The runs of one client, in clock order.
pub(crate) type Block<'a> = (u64, Vec<Run<'a>>);

/// The delete set: for each client, ranges given as a start clock and a length.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Deletions(pub BTreeMap<u64, Vec<(u32, u32)>>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Update<'a> {
    pub blocks: Vec<Block<'a>>,
    pub deletions: Deletions,
}

impl<'a> Update<'a> {
    pub fn decode(bytes: &'a [u8]) -> Result<Update<'a>, Malformed> {
        let mut reader = Reader(bytes);
        let mut blocks = Vec::new();
        for _ in 0..reader.number()? {
            let count = reader.number()?;
            let client = reader.number()?;
            let mut clock = reader.count()?;
            // Each run takes at least two bytes.
            let mut runs = Vec::with_capacity((count as usize).min(reader.0.len() / 2));
            for _ in 0..count {
                let run = Run::read(&mut reader, clock)?;
                clock = clock.checked_add(run.length).ok_or(Malformed::TooLarge)?;
                if run.length > 0 {
                    runs.push(run);
                }
            }
            blocks.push((client, runs));
        }
        let deletions = Deletions::read(&mut reader)?;
        reader.end()?;
        Ok(Update { blocks, deletions })
    }

    /// Encodes the update. Runs may overlap or leave gaps.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        for (client, runs) in &self.blocks {
            let mut runs = runs.iter().filter(|run| run.kind != Kind::Skip).peekable();
            let Some(first) = runs.peek() else { continue };
            let mut next = first.clock;
            writer.begin(*client, next);
            for run in runs {
                if run.clock > next {
                    writer.run(&Run::skip(next, run.clock - next));
                }
                let end = run.clock + run.length;
                if run.clock >= next {
                    writer.run(run);
                } else if end > next {
                    let (_, rest) = cut(run.kind, run.bytes, next - run.clock);
                    writer.run(&run.behind(*client, next - run.clock, &rest));
                }
                next = next.max(end);
            }
        }
        writer.end(&self.deletions)
    }
}

impl<'a> Run<'a> {
    /// Creates a run that represents a gap.
    fn skip(clock: u32, length: u32) -> Run<'a> {
        Run {
            clock,
            length,
            origin: None,
            right_origin: None,
            parent: Parent::OfNeighbours,
            key: None,
            kind: Kind::Skip,
            bytes: &[],
        }
    }

    /// Returns the run without its first `before` units. `bytes` is the content of the remaining units.
    pub fn behind(self, client: u64, before: u32, bytes: &'a [u8]) -> Run<'a> {
        let clock = self.clock + before;
        let last = Id {
            client,
            clock: clock - 1,
        };
        let has_position = !matches!(self.kind, Kind::Gone | Kind::Skip);
        Run {
            clock,
            length: self.length - before,
            origin: has_position.then_some(last),
            bytes,
            ..self
        }
    }

    fn read(reader: &mut Reader<'a>, clock: u32) -> Result<Run<'a>, Malformed> {
        let info = reader.byte()?;
        let number = info & 0x1f;
        let kind = KINDS.get(usize::from(number));
        let kind = *kind.ok_or(Malformed::Unknown {
            what: "content",
            number: number.into(),
        })?;
        let mut run = Run {
            kind,
            ..Run::skip(clock, 1)
        };
        if matches!(kind, Kind::Gone | Kind::Skip) {
            run.length = reader.count()?;
            return Ok(run);
        }
        if info & ORIGIN != 0 {
            run.origin = Some(read_id(reader)?);
        }
        if info & RIGHT_ORIGIN != 0 {
            run.right_origin = Some(read_id(reader)?);
        }
        if info & (ORIGIN | RIGHT_ORIGIN) == 0 {
            run.parent = match reader.number()? {
                1 => Parent::Root(reader.text()?),
                _ => Parent::Unit(read_id(reader)?),
            };
            if info & KEY != 0 {
                run.key = Some(reader.text()?);
            }
        }
        match kind {
            Kind::Deleted => run.length = reader.count()?,
            Kind::Text => {
                let text = reader.text()?;
                run.bytes = text.as_bytes();
                run.length = units(text);
            }
            Kind::Json | Kind::Any => {
                run.length = reader.count()?;
                run.bytes = reader.raw(|reader| {
                    (0..run.length).try_for_each(|_| match kind {
                        Kind::Any => Any::skip(reader),
                        _ => reader.text().map(drop),
                    })
                })?;
            }
            _ => {
                run.bytes = reader.raw(|reader| match kind {
                    Kind::Binary => reader.buffer().map(drop),
                    Kind::Embed => read_json(reader),
                    Kind::Format => {
                        reader.text()?;
                        read_json(reader)
                    }
                    Kind::Type => Shape::read(reader).map(drop),
                    _ => {
                        reader.text()?;
                        Any::skip(reader)
                    }
                })?;
            }
        }
        Ok(run)
    }
}

fn read_id(reader: &mut Reader<'_>) -> Result<Id, Malformed> {
    Ok(Id {
        client: reader.number()?,
        clock: reader.count()?,
    })
}

fn read_json(reader: &mut Reader<'_>) -> Result<(), Malformed> {
    let text = reader.text()?;
    let parsed: Result<serde::de::IgnoredAny, _> = serde_json::from_str(text);
    parsed.map(drop).map_err(|_| Malformed::NotJson)
}

/// Returns the length of a string in UTF-16 code units.
pub(crate) fn units(text: &str) -> u32 {
    if text.is_ascii() {
        text.len() as u32
    } else {
        text.chars().map(|char| char.len_utf16() as u32).sum()
    }
}

/// Splits a run's content after `after` units. Splitting a surrogate pair produces two replacement characters, as in
/// JavaScript.
pub(crate) fn cut(kind: Kind, bytes: &[u8], after: u32) -> (Cow<'_, [u8]>, Cow<'_, [u8]>) {
    let split_bytes = |offset: usize| {
        let (left, right) = bytes.split_at(offset);
        (left.into(), right.into())
    };
    match kind {
        Kind::Text => {
            let text = std::str::from_utf8(bytes).expect("text content is UTF-8");
            if units(text) as usize == bytes.len() {
                return split_bytes(after as usize);
            }
            let mut passed = 0;
            for (offset, char) in text.char_indices() {
                if passed == after {
                    return split_bytes(offset);
                }
                passed += char.len_utf16() as u32;
                if passed > after {
                    let left = [&bytes[..offset], REPLACEMENT].concat();
                    let right = [REPLACEMENT, &bytes[offset + char.len_utf8()..]].concat();
                    return (left.into(), right.into());
                }
            }
            split_bytes(bytes.len())
        }
        Kind::Any | Kind::Json => {
            let mut reader = Reader(bytes);
            for _ in 0..after {
                let skipped = match kind {
                    Kind::Any => Any::skip(&mut reader),
                    _ => reader.text().map(drop),
                };
                skipped.expect("content was validated when it was decoded");
            }
            split_bytes(bytes.len() - reader.0.len())
        }
        _ => split_bytes(0),
    }
}

const REPLACEMENT: &[u8] = "\u{fffd}".as_bytes();

/// The kind of a shared type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape<'a> {
    /// A list of values.
    Array,
    /// A map from names to values.
    Map,
    /// Plain or rich text.
    Text,
    /// An XML element with this name.
    XmlElement(&'a str),
    /// A list of XML nodes.
    XmlFragment,
    /// An XML element that is rendered by the hook with this name.
    XmlHook(&'a str),
    /// An XML text node.
    XmlText,
}

impl fmt::Display for Shape<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Shape::Array => "array",
            Shape::Map => "map",
            Shape::Text => "text",
            _ => "piece of XML",
        })
    }
}

impl<'a> Shape<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Shape<'a>, Malformed> {
        Ok(match reader.number()? {
            0 => Shape::Array,
            1 => Shape::Map,
            2 => Shape::Text,
            3 => Shape::XmlElement(reader.text()?),
            4 => Shape::XmlFragment,
            5 => Shape::XmlHook(reader.text()?),
            6 => Shape::XmlText,
            number => {
                return Err(Malformed::Unknown {
                    what: "type",
                    number,
                });
            }
        })
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) {
        let (number, name) = match self {
            Shape::Array => (0, None),
            Shape::Map => (1, None),
            Shape::Text => (2, None),
            Shape::XmlElement(name) => (3, Some(name)),
            Shape::XmlFragment => (4, None),
            Shape::XmlHook(name) => (5, Some(name)),
            Shape::XmlText => (6, None),
        };
        out.push(number);
        if let Some(name) = name {
            put_buffer(out, name.as_bytes());
        }
    }
}

impl Deletions {
    fn read(reader: &mut Reader<'_>) -> Result<Deletions, Malformed> {
        let mut all = BTreeMap::new();
        for _ in 0..reader.number()? {
            let client = reader.number()?;
            let ranges: &mut Vec<_> = all.entry(client).or_default();
            for _ in 0..reader.number()? {
                let clock = reader.count()?;
                let length = reader.count()?;
                clock.checked_add(length).ok_or(Malformed::TooLarge)?;
                ranges.push((clock, length));
            }
        }
        Ok(Deletions(all))
    }

    /// Adds a range, extending the last range if the two are contiguous.
    pub fn add(&mut self, client: u64, clock: u32, length: u32) {
        let ranges = self.0.entry(client).or_default();
        match ranges.last_mut() {
            Some((begin, known)) if *begin + *known == clock => *known += length,
            _ => ranges.push((clock, length)),
        }
    }

    /// Sorts the ranges and merges contiguous ones.
    pub fn join(&mut self) {
        for (client, mut ranges) in std::mem::take(&mut self.0) {
            ranges.sort_unstable();
            for (clock, length) in ranges {
                self.add(client, clock, length);
            }
        }
    }
}

/// An update encoder that merges consecutive runs.
#[derive(Default)]
pub(crate) struct Writer {
    out: Vec<u8>,
    blocks: u64,
    runs: u64,
    client: u64,
    clock: u32,
    /// The encoded runs of the current block.
    body: Vec<u8>,
    /// The last run, which the next run may extend. Its bytes are in `content`.
    last: Option<PendingRun>,
    content: Vec<u8>,
}

/// A pending run whose bytes are stored separately.
struct PendingRun {
    clock: u32,
    length: u32,
    right_origin: Option<Id>,
    kind: Kind,
    /// The encoded info byte, origins and parent.
    head: Vec<u8>,
}

impl Writer {
    /// Starts the block of another client.
    pub fn begin(&mut self, client: u64, clock: u32) {
        self.close();
        self.client = client;
        self.clock = clock;
    }

    pub fn run(&mut self, run: &Run<'_>) {
        if let Some(last) = &mut self.last
            && last.is_continued_by(self.client, run)
        {
            last.length += run.length;
            self.content.extend_from_slice(run.bytes);
            return;
        }
        self.flush();
        let mut head = Vec::new();
        let number = KINDS.iter().position(|kind| *kind == run.kind);
        let mut info = number.expect("KINDS lists every kind") as u8;
        if !matches!(run.kind, Kind::Gone | Kind::Skip) {
            if run.origin.is_some() {
                info |= ORIGIN;
            }
            if run.right_origin.is_some() {
                info |= RIGHT_ORIGIN;
            }
            if run.key.is_some() {
                info |= KEY;
            }
            head.push(info);
            for id in [run.origin, run.right_origin].into_iter().flatten() {
                put_number(&mut head, id.client);
                put_number(&mut head, id.clock.into());
            }
            if run.origin.is_none() && run.right_origin.is_none() {
                match run.parent {
                    Parent::Root(name) => {
                        head.push(1);
                        put_buffer(&mut head, name.as_bytes());
                    }
                    Parent::Unit(id) => {
                        head.push(0);
                        put_number(&mut head, id.client);
                        put_number(&mut head, id.clock.into());
                    }
                    Parent::OfNeighbours => {
                        unreachable!("a run without origins has an explicit parent")
                    }
                }
                if let Some(key) = run.key {
                    put_buffer(&mut head, key.as_bytes());
                }
            }
        } else {
            head.push(info);
        }
        self.last = Some(PendingRun {
            clock: run.clock,
            length: run.length,
            right_origin: run.right_origin,
            kind: run.kind,
            head,
        });
        self.content.extend_from_slice(run.bytes);
    }

    /// Writes the pending run.
    fn flush(&mut self) {
        let Some(last) = self.last.take() else { return };
        self.runs += 1;
        self.body.extend_from_slice(&last.head);
        match last.kind {
            Kind::Gone | Kind::Skip | Kind::Deleted => {
                put_number(&mut self.body, last.length.into())
            }
            Kind::Text => put_number(&mut self.body, self.content.len() as u64),
            Kind::Json | Kind::Any => put_number(&mut self.body, last.length.into()),
            _ => {}
        }
        self.body.append(&mut self.content);
    }

    fn close(&mut self) {
        self.flush();
        if self.runs == 0 {
            return;
        }
        self.blocks += 1;
        put_number(&mut self.out, self.runs);
        put_number(&mut self.out, self.client);
        put_number(&mut self.out, self.clock.into());
        self.out.append(&mut self.body);
        self.runs = 0;
    }

    pub fn end(mut self, deletions: &Deletions) -> Vec<u8> {
        self.close();
        let mut all = Vec::with_capacity(self.out.len() + 16);
        put_number(&mut all, self.blocks);
        all.append(&mut self.out);
        let ranges = deletions.0.iter().filter(|(_, ranges)| !ranges.is_empty());
        put_number(&mut all, ranges.clone().count() as u64);
        for (client, ranges) in ranges.rev() {
            put_number(&mut all, *client);
            put_number(&mut all, ranges.len() as u64);
            for (clock, length) in ranges {
                put_number(&mut all, (*clock).into());
                put_number(&mut all, (*length).into());
            }
        }
        all
    }
}

impl PendingRun {
    fn is_continued_by(&self, client: u64, run: &Run<'_>) -> bool {
        let clock = self.clock + self.length;
        if run.kind != self.kind || run.clock != clock {
            return false;
        }
        let is_behind = run.origin
            == Some(Id {
                client,
                clock: clock - 1,
            })
            && run.right_origin == self.right_origin;
        match self.kind {
            Kind::Gone | Kind::Skip => true,
            Kind::Deleted | Kind::Text | Kind::Any | Kind::Json => is_behind,
            _ => false,
        }
    }
}
