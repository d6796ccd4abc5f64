use crate::{counts::Counts, update::Kind};
use std::collections::BTreeMap;

/// The sentinel for a missing item, list or type.
pub(crate) const NONE: u32 = u32::MAX;

/// A unit, identified by the document's index for its client and by its clock. [`NOTHING`] means no unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unit {
    pub client: u32,
    pub clock: u32,
}

pub(crate) const NOTHING: Unit = Unit {
    client: NONE,
    clock: 0,
};

/// A run of adjacent units that one client inserted consecutively.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Item {
    /// The first unit.
    pub first: Unit,
    /// The number of units.
    pub length: u32,
    /// The unit to the left of the first unit at insertion time.
    pub origin: Unit,
    /// The unit to the right of the run at insertion time.
    pub right_origin: Unit,
    /// The neighbours in the list.
    pub left: u32,
    pub right: u32,
    /// The containing list, or `NONE` for [`Kind::Gone`].
    pub list: u32,
    /// The item's leaf in the list's [`Counts`], if the list has them.
    pub leaf: u32,
    /// The offset of the item's bytes in the document's content, or the type index if the item is a type.
    pub begin: u32,
    pub bytes: u32,
    pub kind: Kind,
}

impl Item {
    /// Creates an item that is not yet in a list and has no stored content.
    pub fn new(kind: Kind, first: Unit, length: u32, origin: Unit, right_origin: Unit) -> Item {
        Item {
            first,
            length,
            origin,
            right_origin,
            left: NONE,
            right: NONE,
            list: NONE,
            leaf: NONE,
            begin: 0,
            bytes: 0,
            kind,
        }
    }

    /// Returns the clock after the last unit.
    pub fn end(&self) -> u32 {
        self.first.clock + self.length
    }

    pub fn last(&self) -> Unit {
        Unit {
            client: self.first.client,
            clock: self.end() - 1,
        }
    }

    pub fn is_deleted(&self) -> bool {
        matches!(self.kind, Kind::Deleted | Kind::Gone)
    }

    /// Returns the item's contribution to the length of its list: zero for deleted items and marks.
    pub fn count(&self) -> u32 {
        match self.kind {
            Kind::Deleted | Kind::Gone | Kind::Format => 0,
            _ => self.length,
        }
    }

    /// Returns whether this kind of item can be extended with consecutive units.
    pub fn can_grow(&self) -> bool {
        matches!(
            self.kind,
            Kind::Deleted | Kind::Text | Kind::Any | Kind::Json
        )
    }
}

/// A list of items: the content of a text or array, or the history of a map member's values, of which the last is
/// current.
#[derive(Clone, Debug)]
pub(crate) struct List {
    /// The type that owns the list.
    pub owner: u32,
    /// The member's name.
    pub key: Option<Box<str>>,
    pub first: u32,
    pub last: u32,
    /// The number of items.
    pub items: u32,
    /// The number of items that are marks.
    pub marks: u32,
    /// The sum of all items' counts.
    pub length: u32,
    /// The position index, built on the first lookup that needs it.
    pub counts: Option<Box<Counts>>,
}

impl List {
    pub fn new(owner: u32, key: Option<Box<str>>) -> List {
        List {
            owner,
            key,
            first: NONE,
            last: NONE,
            items: 0,
            marks: 0,
            length: 0,
            counts: None,
        }
    }
}

/// A text, map, array or XML node.
#[derive(Clone, Debug)]
pub(crate) struct Type {
    /// The item that holds this type, or `NONE` for a root type.
    pub item: u32,
    /// The name of a root type.
    pub name: Box<str>,
    /// The encoded shape. It is unknown for root types.
    pub shape: Box<[u8]>,
    /// The list of its units.
    pub list: u32,
    /// The lists of its members' values, by name.
    pub members: BTreeMap<Box<str>, u32>,
}
