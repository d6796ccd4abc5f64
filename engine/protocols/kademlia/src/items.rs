//! Storage for the items that other nodes put on this node (BEP 44).

use crate::bencode::Raw;
use crate::expiry::{SECOND, sweep_time};
use crate::item::{self, ItemError, MutableItem};
use crate::krpc::{ErrorCode, Item, KEY_LEN, Put, SIGNATURE_LEN};
use crate::source::{Shares, Source};
use crate::{Id, Nanos};
use holdfast_planted::planted;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The limits of an [`ItemStore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ItemLimits {
    /// The maximum number of items. Each takes at most [`item::VALUE_LIMIT_BYTES`] bytes plus about 250 bytes of
    /// overhead.
    pub items: usize,
    /// The lifetime of an item after a put, in nanoseconds (BEP 44, "Expiration").
    pub lifetime: Nanos,
}

impl Default for ItemLimits {
    /// Returns limits of 1000 items, which take at most 1.3 MB, and a lifetime of two hours.
    fn default() -> ItemLimits {
        ItemLimits {
            items: 1_000,
            lifetime: 7_200 * SECOND,
        }
    }
}

/// A node's item store.
///
/// When the store is full, it picks the source that created the most items and evicts that source's item farthest from
/// the node's id. If that would be the new item, the put is rejected.
#[derive(Clone, Debug)]
pub struct ItemStore {
    items: BTreeMap<Id, Stored>,
    /// The source that first stored each item.
    shares: Shares,
    /// The earliest time at which an item needs to be removed.
    sweep_at: Nanos,
}

#[derive(Clone, Debug)]
struct Stored {
    source: Source,
    expires: Nanos,
    /// The bencoded value, exactly as received.
    value: Box<[u8]>,
    signed: Option<Box<Signed>>,
}

/// The additional fields of a mutable item. The salt is not stored, since requesters already know it.
#[derive(Clone, Debug)]
struct Signed {
    key: [u8; KEY_LEN],
    sequence: i64,
    signature: [u8; SIGNATURE_LEN],
}

/// The effect that a put would have.
enum Effect {
    /// The value is already stored, and its lifetime is extended.
    Refresh,
    /// The item replaces an older version.
    Replace,
    /// The item is new, and evicts the given item, if any.
    Insert(Option<Id>),
}

impl Default for ItemStore {
    fn default() -> ItemStore {
        ItemStore {
            items: BTreeMap::new(),
            shares: Shares::default(),
            sweep_at: Nanos::MAX,
        }
    }
}

impl ItemStore {
    /// Stores an item sent by `from` on the node with id `own`, and returns its target. The caller must have validated
    /// the token.
    ///
    /// The put is rejected, leaving the store unchanged, with:
    ///
    /// - [`ErrorCode::ValueTooBig`] or [`ErrorCode::SaltTooBig`] if it exceeds the limits in [`item`];
    /// - [`ErrorCode::CasMismatch`] if the stored item's sequence number differs from `cas`;
    /// - [`ErrorCode::SequenceTooLow`] if the stored item has a higher sequence number, or the same number and a
    ///   different value;
    /// - [`ErrorCode::InvalidSignature`] if the signature does not verify;
    /// - [`ErrorCode::Protocol`] if the value is not canonical, the sequence number is negative, or a different item
    ///   has the same target, which requires a SHA-1 collision;
    /// - [`ErrorCode::Server`] if the store is full.
    ///
    /// The signature is verified last because it is the most expensive check. Verification is skipped if the identical
    /// item is already stored, as happens when a publisher republishes every hour.
    pub fn put(
        &mut self,
        now: Nanos,
        own: Id,
        put: &Put<'_>,
        from: IpAddr,
        limits: &ItemLimits,
    ) -> Result<Id, ErrorCode> {
        check_form(put).map_err(code)?;
        let source = Source::of(from);
        let target = target(put);
        // Treat an expired item as absent.
        self.expire_at(now, target);
        let effect = match self.items.get(&target) {
            Some(stored) => stored.effect(put)?,
            None => Effect::Insert(self.victim(now, own, source, target, limits)?),
        };
        if let Some(mutable) = put.mutable
            && !self.has_signature(target, put)
            && !planted!("signature-unchecked")
        {
            let item = MutableItem::of_put(mutable, put.value);
            item.verify().map_err(code)?;
        }
        let expires = now.saturating_add(limits.lifetime);
        match effect {
            Effect::Refresh => {
                if let Some(stored) = self.items.get_mut(&target) {
                    stored.expires = expires;
                }
            }
            Effect::Replace => {
                if let Some(stored) = self.items.get_mut(&target) {
                    *stored = Stored::new(put, stored.source, expires);
                }
            }
            Effect::Insert(victim) => {
                if let Some(victim) = victim {
                    self.remove(victim);
                }
                self.shares.add(source, target);
                let stored = Stored::new(put, source, expires);
                self.items.insert(target, stored);
            }
        }
        self.sweep_at = self.sweep_at.min(sweep_time(expires));
        Ok(target)
    }

    /// Returns the item stored under `target`. For a mutable item that is not newer than `sequence`, returns only its
    /// sequence number (BEP 44, "get message").
    pub fn get(&self, now: Nanos, target: Id, sequence: Option<i64>) -> Option<Item<'_>> {
        let stored = self.items.get(&target)?;
        if stored.expires <= now {
            return None;
        }
        let signed = stored.signed.as_deref();
        let known = signed.filter(|signed| sequence.is_some_and(|known| signed.sequence <= known));
        if let Some(known) = known {
            return Some(Item {
                sequence: Some(known.sequence),
                ..Item::default()
            });
        }
        Some(Item {
            // The value was validated when it was stored.
            value: Some(Raw::parse(&stored.value).ok()?),
            key: signed.map(|signed| &signed.key),
            sequence: signed.map(|signed| signed.sequence),
            signature: signed.map(|signed| &signed.signature),
        })
    }

    /// Removes expired items if a sweep is due. Cheap otherwise.
    pub fn expire(&mut self, now: Nanos) {
        if now < self.sweep_at {
            return;
        }
        let mut earliest = Nanos::MAX;
        self.items.retain(|target, stored| {
            let is_live = now < stored.expires;
            if is_live {
                earliest = earliest.min(stored.expires);
            } else {
                self.shares.remove(stored.source, *target);
            }
            is_live
        });
        self.sweep_at = sweep_time(earliest);
    }

    /// Returns the time at which [`ItemStore::expire`] next has work to do, or `None` if there are no items.
    pub fn next_expiry(&self) -> Option<Nanos> {
        (self.sweep_at != Nanos::MAX).then_some(self.sweep_at)
    }

    /// Returns the number of stored items, including expired ones that have not been swept.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Returns whether the store is empty.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns the heap usage in bytes, excluding B-tree overhead. Visits every item.
    pub fn heap_bytes(&self) -> usize {
        let items = self.items.values().map(|stored| {
            let signed = stored.signed.as_ref().map_or(0, |_| size_of::<Signed>());
            size_of::<(Id, Stored)>() + stored.value.len() + signed
        });
        items.sum::<usize>() + self.shares.heap_bytes()
    }

    /// Returns the total size of all values in bytes.
    pub fn value_bytes(&self) -> usize {
        self.items.values().map(|stored| stored.value.len()).sum()
    }

    /// Returns the item to evict for a new one, if the store is full.
    fn victim(
        &mut self,
        now: Nanos,
        own: Id,
        source: Source,
        target: Id,
        limits: &ItemLimits,
    ) -> Result<Option<Id>, ErrorCode> {
        if self.items.len() >= limits.items {
            self.expire(now);
        }
        if self.items.len() < limits.items {
            return Ok(None);
        }
        let victim = self.shares.victim(own, source, target);
        victim.map(Some).ok_or(ErrorCode::Server)
    }

    fn expire_at(&mut self, now: Nanos, target: Id) {
        if self
            .items
            .get(&target)
            .is_some_and(|stored| stored.expires <= now)
        {
            self.remove(target);
        }
    }

    fn remove(&mut self, target: Id) {
        if let Some(stored) = self.items.remove(&target) {
            self.shares.remove(stored.source, target);
        }
    }

    /// Returns whether the signature of `put` is already stored with the same key, sequence number and value, and
    /// therefore already verified.
    fn has_signature(&self, target: Id, put: &Put<'_>) -> bool {
        let stored = self.items.get(&target);
        let signed = stored.and_then(|stored| Some((&stored.value, stored.signed.as_ref()?)));
        signed
            .zip(put.mutable)
            .is_some_and(|((value, signed), put_signed)| {
                signed.key == *put_signed.key
                    && signed.sequence == put_signed.sequence
                    && signed.signature == *put_signed.signature
                    && **value == *put.value.bytes()
            })
    }
}

impl Stored {
    fn new(put: &Put<'_>, source: Source, expires: Nanos) -> Stored {
        let signed = put.mutable.map(|mutable| Signed {
            key: *mutable.key,
            sequence: mutable.sequence,
            signature: *mutable.signature,
        });
        Stored {
            source,
            expires,
            value: if planted!("value-reencoded") {
                reencoded(put.value).into()
            } else {
                put.value.bytes().into()
            },
            signed: signed.map(Box::new),
        }
    }

    /// Returns the effect of a put on this existing item (BEP 44, "put message" and "CAS").
    fn effect(&self, put: &Put<'_>) -> Result<Effect, ErrorCode> {
        let is_same_value = *self.value == *put.value.bytes();
        let (signed, put) = match (&self.signed, put.mutable) {
            (None, None) if is_same_value => return Ok(Effect::Refresh),
            (Some(signed), Some(put)) if signed.key == *put.key => (signed, put),
            _ => return Err(ErrorCode::Protocol),
        };
        let is_expected = |cas| {
            if planted!("cas-at-least") {
                signed.sequence >= cas
            } else {
                signed.sequence == cas
            }
        };
        // Check `cas` first: a compare-and-swap client needs this specific error to learn that its read was stale.
        if !put.cas.is_none_or(is_expected) {
            return Err(ErrorCode::CasMismatch);
        }
        if planted!("last-put-wins") {
            return Ok(Effect::Replace);
        }

        match put.sequence.cmp(&signed.sequence) {
            std::cmp::Ordering::Greater => Ok(Effect::Replace),
            std::cmp::Ordering::Equal if is_same_value => Ok(Effect::Refresh),
            // For two values with the same sequence number, the first wins. Otherwise the result would depend on
            // message order.
            _ => Err(ErrorCode::SequenceTooLow),
        }
    }
}

/// Runs the stateless checks on a put, except for the signature. The datagram decoder has already run the same checks.
fn check_form(put: &Put<'_>) -> Result<(), ItemError> {
    item::check_value(put.value)?;
    let Some(mutable) = put.mutable else {
        return Ok(());
    };
    item::check_salt(mutable.salt)?;
    if mutable.sequence < 0 {
        Err(ItemError::NegativeSequence)
    } else {
        Ok(())
    }
}

/// Maps an item error to the KRPC error code that rejects the put.
fn code(error: ItemError) -> ErrorCode {
    match error {
        ItemError::ValueTooLong(_) => ErrorCode::ValueTooBig,
        ItemError::SaltTooLong(_) => ErrorCode::SaltTooBig,
        ItemError::UnusableKey | ItemError::WrongSignature => ErrorCode::InvalidSignature,
        ItemError::NotCanonical
        | ItemError::NegativeSequence
        | ItemError::WrongTarget
        | ItemError::Missing(_) => ErrorCode::Protocol,
    }
}

fn target(put: &Put<'_>) -> Id {
    match put.mutable {
        None => item::immutable_target(put.value),
        Some(mutable) if planted!("salt-left-out") => item::mutable_target(mutable.key, b""),
        Some(mutable) => item::mutable_target(mutable.key, mutable.salt),
    }
}

/// Re-encodes a value with 64-bit integers, for the planted bug `value-reencoded`.
fn reencoded(value: Raw<'_>) -> Vec<u8> {
    let mut decoder = value.decoder();
    match decoder.value() {
        Ok(crate::bencode::Value::Integer(integer)) => {
            let mut out = Vec::new();
            crate::bencode::write_integer(&mut out, integer.to_i64().unwrap_or(i64::MAX));
            out
        }
        _ => value.bytes().to_vec(),
    }
}
