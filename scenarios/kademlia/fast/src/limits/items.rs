//! An item store against the rules of BEP 44, with invalid puts and with operations at the instant of an expiry.

use super::{Checked, address, expect, random_bytes};
use holdfast_kademlia::{
    Id, PutRequest, Request, SWEEP_INTERVAL, SignedPut,
    bencode::Raw,
    item::{self, Found, ItemError, SecretKey},
    items::{ItemLimits, ItemStore},
    krpc::{Item, MutablePut, Put},
};
use holdfast_sim::draw::SeededRng;
use std::collections::BTreeMap;

const STEPS: u32 = 50;

/// A put, and why it is invalid.
#[derive(Clone)]
struct Offer {
    request: PutRequest,
    flaw: Option<(ItemError, i64)>,
}

impl Offer {
    fn draw(key: &SecretKey, rng: &mut SeededRng) -> Offer {
        let mut value = format!("i{}e", rng.range(0, 2)).into_bytes();
        let mut salt = vec![b's'; *rng.pick(&[0, 0, 64])];
        let mut sequence = rng.range(0, 4) as i64;
        let is_mutable = rng.chance(0.75);
        let flaw = match rng.range(0, if is_mutable { 18 } else { 6 }) {
            0 => {
                value = [&b"997:"[..], &[b'v'; 997]].concat();
                Some((ItemError::ValueTooLong(1_001), 205))
            }
            1 => {
                value = format!("d1:b0:1:{}0:e", rng.pick(&['a', 'b'])).into_bytes();
                Some((ItemError::NotCanonical, 203))
            }
            6 => {
                salt = vec![b's'; 65];
                Some((ItemError::SaltTooLong(65), 207))
            }
            7 => {
                sequence = -1;
                Some((ItemError::NegativeSequence, 203))
            }
            8 | 9 => Some((ItemError::WrongSignature, 206)),
            10 => Some((ItemError::UnusableKey, 206)),
            _ => None,
        };
        let mutable = is_mutable.then(|| {
            let signature = key.sign(&salt, sequence, Raw::parse(&value).expect("it is bencode"));
            let cas = rng.chance(0.3).then(|| rng.range(0, 4) as i64);
            let mut signed = SignedPut {
                key: *key.public(),
                salt,
                sequence,
                signature: signature.unwrap_or([0; 64]),
                cas,
            };
            match flaw {
                Some((ItemError::WrongSignature, _)) => {
                    signed.signature[rng.range(0, 64) as usize] ^= 1
                }
                // The neutral element of the curve.
                Some((ItemError::UnusableKey, _)) => {
                    signed.key = std::array::from_fn(|at| u8::from(at == 0))
                }
                _ => {}
            }
            signed
        });
        Offer {
            request: PutRequest { value, mutable },
            flaw,
        }
    }

    fn put(&self) -> Put<'_> {
        let mutable = self.request.mutable.as_ref().map(|signed| MutablePut {
            key: &signed.key,
            salt: &signed.salt,
            sequence: signed.sequence,
            signature: &signed.signature,
            cas: signed.cas,
        });
        Put {
            token: b"",
            value: Raw::parse(&self.request.value).expect("it is bencode"),
            mutable,
        }
    }

    fn target(&self) -> Id {
        let put = self.put();
        put.mutable
            .map_or(item::immutable_target(put.value), |signed| {
                item::mutable_target(signed.key, signed.salt)
            })
    }

    /// Returns the item as it is sent to a reader that has the version `known`.
    fn item(&self, known: Option<i64>) -> Item<'_> {
        let Put { value, mutable, .. } = self.put();
        let sequence = mutable.map(|signed| signed.sequence);
        if sequence.is_some() && sequence <= known {
            return Item {
                sequence,
                ..Item::default()
            };
        }
        Item {
            value: Some(value),
            key: mutable.map(|signed| signed.key),
            sequence,
            signature: mutable.map(|signed| signed.signature),
        }
    }

    /// Returns the error code of a node that holds `stored`.
    fn rejection(&self, stored: Option<&Offer>) -> Option<i64> {
        let flaw = self.flaw.map(|(_, code)| code);
        let Some(((new, old), stored)) = self
            .put()
            .mutable
            .zip(stored.and_then(|stored| stored.put().mutable))
            .zip(stored)
        else {
            return flaw;
        };
        let is_current = new.sequence > old.sequence
            || (new.sequence == old.sequence && self.request.value == stored.request.value);
        match flaw {
            Some(203 | 205 | 207) => flaw,
            _ if new.cas.is_some_and(|cas| cas != old.sequence) => Some(301),
            _ if !is_current => Some(302),
            _ => flaw,
        }
    }

    /// Checks that a publisher and a reader notice the flaw, and that a reader notices a wrong or incomplete item.
    fn check_verification(&self, key: &SecretKey, rng: &mut SeededRng) -> Checked {
        let put = self.put();
        let flaw = self.flaw.map(|(error, _)| error);
        let request = Request::Put(self.request.clone());
        expect(
            "the target of a put",
            flaw.map_or(Ok(self.target()), Err),
            request.target(),
        )?;
        if let Some(signed) = put.mutable {
            let unsignable = self
                .flaw
                .filter(|(_, code)| *code != 206)
                .map(|(error, _)| error);
            expect(
                "the error of signing",
                unsignable,
                key.sign(signed.salt, signed.sequence, put.value).err(),
            )?;
        }

        let mut item = self.item(None);
        let mut target = self.target();
        let expected = match rng.range(0, 8) {
            0 => item.value.take().map(|_| ItemError::Missing("v")),
            1 => item.key.take().map(|_| ItemError::Missing("k")),
            2 => item.signature.take().map(|_| ItemError::Missing("sig")),
            3 => item.sequence.take().map(|_| ItemError::Missing("seq")),
            4 if flaw.is_none() => {
                target = Id::new(random_bytes(rng));
                Some(ItemError::WrongTarget)
            }
            _ => None,
        };
        let salt = put.mutable.map_or(&[][..], |signed| signed.salt);
        expect(
            "the error of verifying a found item",
            expected.or(flaw),
            Found::verify(&item, target, salt).err(),
        )
    }
}

fn check_sweep(store: &mut ItemStore, model: &BTreeMap<Id, (Offer, u64)>, now: u64) -> Checked {
    store.expire(now);
    let live = Vec::from_iter(model.values().filter(|(_, expiry)| *expiry > now));
    if now.is_multiple_of(SWEEP_INTERVAL) {
        let bytes: usize = live
            .iter()
            .map(|(stored, _)| stored.request.value.len())
            .sum();
        let actual = (store.len(), store.is_empty(), store.value_bytes());
        expect(
            "the items and bytes after a sweep",
            (live.len(), live.is_empty(), bytes),
            actual,
        )?;
    }
    if let Some(first) = live.iter().map(|(_, expiry)| *expiry).min() {
        let is_timely = store
            .next_expiry()
            .is_some_and(|at| now < at && at < first + SWEEP_INTERVAL);
        expect(
            "whether a sweep is scheduled for the next expiry",
            true,
            is_timely,
        )?;
    }
    Ok(())
}

pub fn check(rng: &mut SeededRng) -> Checked {
    let key = SecretKey::from_seed(&random_bytes(rng));
    let limits = ItemLimits {
        lifetime: rng.range(2, 9) * SWEEP_INTERVAL / 2,
        ..ItemLimits::default()
    };
    let mut store = ItemStore::default();
    let mut model = BTreeMap::<Id, (Offer, u64)>::new();
    let mut now = 0;
    for _ in 0..STEPS {
        now += rng.range(0, 2) * SWEEP_INTERVAL / 2;
        let offer = Offer::draw(&key, rng);
        if offer.flaw.is_some() || rng.chance(0.3) {
            offer.check_verification(&key, rng)?;
        }
        let target = offer.target();
        let rejection = offer.rejection(
            model
                .get(&target)
                .filter(|(_, expiry)| *expiry > now)
                .map(|(stored, _)| stored),
        );
        let result = store.put(
            now,
            Id::ZERO,
            &offer.put(),
            (*address(0, 1).ip()).into(),
            &limits,
            None,
        );
        expect(
            "the result of a put",
            rejection.map_or(Ok(target), Err),
            result.map_err(|code| code.number()),
        )?;
        if rejection.is_none() {
            model.insert(target, (offer, now + limits.lifetime));
        }

        for (target, (stored, expiry)) in &model {
            let known = rng.chance(0.5).then(|| rng.range(0, 4) as i64);
            expect(
                "a stored item",
                (now < *expiry).then(|| stored.item(known)),
                store.get(now, *target, known),
            )?;
        }
        if rng.chance(0.3) {
            continue;
        }
        check_sweep(&mut store, &model, now)?;
    }
    Ok(())
}
