//! Compact event encoding. Most fields are 0 or small, and packing them is cheaper than allocating more memory.

use crate::{Balances, Event, Transfer, digest::Digest, records::Field as _};

/// The number of events per chunk. A list grows by adding chunks, so it is never moved as a whole.
const CHUNK: usize = 1 << 12;

/// The size of the fixed header: timestamp, id, accounts, ledger, code, flags and value lengths.
const HEAD: usize = 44;

/// The number of values that follow the header.
const VALUES: usize = 15;

/// The size of a value in bytes, indexed by its 2-bit length code.
const LENGTHS: [usize; 4] = [0, 4, 8, 16];

/// Maximum size of a packed event, in bytes.
const MAX_PACKED_BYTES: usize = HEAD + VALUES * 16;

/// Maximum size of a chunk, in bytes.
pub(crate) const MAX_CHUNK: usize = CHUNK * MAX_PACKED_BYTES;

/// A list of events in timestamp order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Events {
    chunks: Vec<Chunk>,
    /// The digest of the events that precede this list.
    before: u64,
    /// The sum of the hashes of all events, including the preceding ones.
    digest: u64,
}

#[derive(Clone, Debug, Default)]
struct Chunk {
    starts: Vec<u32>,
    /// The packed events, followed by spare capacity.
    bytes: Vec<u8>,
    end: usize,
}

impl Events {
    pub(crate) fn heap_bytes(&self) -> usize {
        let size = |chunk: &Chunk| size_of_val(&*chunk.starts) + chunk.bytes.len();
        self.chunks.iter().map(size).sum()
    }

    pub(crate) fn len(&self) -> usize {
        let last = self.chunks.last().map_or(CHUNK, |chunk| chunk.starts.len());
        self.chunks.len() * CHUNK + last - CHUNK
    }

    #[inline(always)]
    pub(crate) fn push(&mut self, event: &Event) {
        if self
            .chunks
            .last()
            .is_none_or(|chunk| chunk.starts.len() == CHUNK)
        {
            self.start_chunk();
        }
        let chunk = self.chunks.last_mut().expect("it was started");
        if chunk.bytes.len() < chunk.end + MAX_PACKED_BYTES {
            chunk.bytes.resize(chunk.end * 2 + MAX_PACKED_BYTES, 0);
        }
        chunk.starts.push(chunk.end as u32);
        let buffer = chunk.bytes[chunk.end..].first_chunk_mut();
        let (length, hash) = pack(event, buffer.expect("it was made"));
        chunk.end += length;
        self.digest = self.digest.wrapping_add(hash);
    }

    #[cold]
    fn start_chunk(&mut self) {
        // Assume that the new chunk will be about as large as the previous one.
        let before = self.chunks.last().map_or(0, |chunk| chunk.end);
        let (starts, bytes) = match before {
            0 => (Vec::new(), Vec::new()),
            _ => (
                Vec::with_capacity(CHUNK),
                vec![0; before + before / 16 + MAX_PACKED_BYTES],
            ),
        };
        self.chunks.push(Chunk {
            starts,
            bytes,
            end: 0,
        });
    }

    /// Creates an empty list that continues one with the given digest.
    pub(crate) fn after(digest: u64) -> Events {
        Events {
            chunks: Vec::new(),
            before: digest,
            digest,
        }
    }

    /// Returns the digest of the list that this one continues.
    pub(crate) fn before_digest(&self) -> u64 {
        self.before
    }

    /// Returns all events in packed form.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Packed<'_>> {
        self.chunks().flat_map(Packed::all)
    }

    /// Returns the packed bytes of each chunk.
    pub(crate) fn chunks(&self) -> impl Iterator<Item = &[u8]> {
        self.chunks.iter().map(|chunk| &chunk.bytes[..chunk.end])
    }

    /// Returns a hash of all events, including those of the list that this one continues.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns an event as written by [`pack`], possibly followed by other bytes.
    #[inline]
    pub(crate) fn packed(&self, position: usize) -> &[u8] {
        let chunk = &self.chunks[position / CHUNK];
        &chunk.bytes[chunk.starts[position % CHUNK] as usize..]
    }

    pub(crate) fn timestamp(&self, position: usize) -> u64 {
        u64::from_le_bytes(*self.packed(position).first_chunk().expect("it has a head"))
    }

    #[inline]
    pub(crate) fn id(&self, position: usize) -> u128 {
        u128::from_le_bytes(self.packed(position)[8..24].try_into().expect("16 bytes"))
    }

    /// Returns the numbers of an event's debit and credit accounts.
    #[inline]
    pub(crate) fn accounts(&self, position: usize) -> (u32, u32) {
        let accounts = u64::take(&self.packed(position)[24..32]);
        (accounts as u32, (accounts >> 32) as u32)
    }

    /// Returns the number of events before `time`.
    pub(crate) fn before(&self, time: u64) -> usize {
        let mut from = 0;
        let mut to = self.len();
        while from < to {
            let middle = from.midpoint(to);
            if self.timestamp(middle) < time {
                from = middle + 1;
            } else {
                to = middle;
            }
        }
        from
    }
}

/// Writes the values of an event.
struct Packer<'a> {
    bytes: &'a mut [u8; MAX_PACKED_BYTES],
    end: usize,
    /// A 2-bit length code for each value.
    lengths: u32,
    shift: u32,
    hash: Digest,
}

impl Packer<'_> {
    #[inline(always)]
    fn add(&mut self, value: u128) {
        if value != 0 {
            let length =
                1 + u32::from(value > u32::MAX.into()) + u32::from(value > u64::MAX.into());
            value.put(&mut self.bytes[self.end..self.end + 16]);
            self.end += LENGTHS[length as usize];
            self.lengths |= length << self.shift;
            self.hash.add_long(value);
        }
        self.shift += 2;
    }

    #[inline(always)]
    fn add_balances(&mut self, balances: &Balances) {
        self.add(balances.debits_pending);
        self.add(balances.debits_posted);
        self.add(balances.credits_pending);
        self.add(balances.credits_posted);
    }
}

/// Packs an event, and returns its size in bytes and its hash.
#[inline(always)]
fn pack(event: &Event, bytes: &mut [u8; MAX_PACKED_BYTES]) -> (usize, u64) {
    let transfer = &event.transfer;
    let reserved_at = if event.is_expiry() {
        transfer.timestamp
    } else {
        0
    };
    let mut packer = Packer {
        bytes,
        end: HEAD,
        lengths: 0,
        shift: 0,
        hash: Digest::default(),
    };
    packer.add(transfer.amount);
    packer.add(transfer.pending_id);
    packer.add(transfer.user_data_128);
    packer.add(transfer.user_data_64.into());
    packer.add((u64::from(transfer.timeout) << 32 | u64::from(transfer.user_data_32)).into());
    packer.add(reserved_at.into());
    packer.add(
        (u32::from(event.credit_account_flags) << 16 | u32::from(event.debit_account_flags)).into(),
    );
    packer.add_balances(&event.debit_account);
    packer.add_balances(&event.credit_account);
    let Packer {
        bytes,
        end,
        lengths,
        mut hash,
        ..
    } = packer;
    let accounts =
        u64::from(event.credit_account_number) << 32 | u64::from(event.debit_account_number);
    let kind = u64::from(transfer.flags) << 48
        | u64::from(transfer.code) << 32
        | u64::from(transfer.ledger);
    hash.add_long(transfer.id);
    hash.add_long(u128::from(accounts) << 64 | u128::from(event.timestamp));
    hash.add_long(u128::from(lengths) << 64 | u128::from(kind));
    event.timestamp.put(&mut bytes[..8]);
    transfer.id.put(&mut bytes[8..24]);
    accounts.put(&mut bytes[24..32]);
    kind.put(&mut bytes[32..40]);
    lengths.put(&mut bytes[40..44]);
    (end, hash.0)
}

/// A packed event. The crate's README shows the layout.
#[derive(Clone, Copy, Debug)]
pub struct Packed<'a>(&'a [u8]);

impl<'a> Packed<'a> {
    /// Splits off the first event and returns it with the remaining bytes, or `None` if it is truncated.
    #[inline]
    pub fn first(bytes: &'a [u8]) -> Option<(Packed<'a>, &'a [u8])> {
        let length = bytes.first_chunk::<HEAD>().map(packed_length)?;
        let (event, rest) = bytes.split_at_checked(length)?;
        Some((Packed(event), rest))
    }

    /// Iterates over consecutive packed events.
    pub fn all(mut bytes: &'a [u8]) -> impl Iterator<Item = Packed<'a>> {
        std::iter::from_fn(move || {
            let (event, rest) = Packed::first(bytes)?;
            bytes = rest;
            Some(event)
        })
    }

    /// Returns the packed bytes.
    pub fn bytes(self) -> &'a [u8] {
        self.0
    }

    /// Returns the event's timestamp.
    #[inline]
    pub fn timestamp(self) -> u64 {
        u64::take(&self.0[..8])
    }

    /// Unpacks the event. `account` maps an account number to its id.
    #[inline]
    pub fn unpack(self, account: impl Fn(u32) -> u128) -> Event {
        unpack(self.0, account)
    }
}

/// Returns the size of a packed event, given its header.
#[inline]
fn packed_length(head: &[u8; HEAD]) -> usize {
    const LOW_BITS: u32 = 0x5555_5555 >> (32 - 2 * VALUES);
    let lengths = u32::from_le_bytes(*head.last_chunk().expect("4 bytes"));
    let low = lengths & LOW_BITS;
    let high = lengths >> 1 & LOW_BITS;
    // The low bit of a code counts 4 bytes, the high bit 8, and both together another 4.
    HEAD + 4 * (low.count_ones() + 2 * high.count_ones() + (low & high).count_ones()) as usize
}

/// Unpacks an event. `account` maps an account number to its id.
#[inline]
pub(crate) fn unpack(bytes: &[u8], account: impl Fn(u32) -> u128) -> Event {
    let (head, mut rest) = bytes.split_first_chunk::<HEAD>().expect("it has a head");
    let number = |from: usize, to: usize| {
        let mut number = [0; 16];
        number[..to - from].copy_from_slice(&head[from..to]);
        u128::from_le_bytes(number)
    };
    let lengths = number(40, 44) as u32;
    let values: [u128; VALUES] = std::array::from_fn(|index| {
        let (value, after) = rest.split_at(LENGTHS[(lengths >> (2 * index) & 3) as usize]);
        rest = after;
        // A copy of a variable length would be a function call.
        match value.len() {
            0 => 0,
            4 => u32::take(value).into(),
            8 => u64::take(value).into(),
            _ => u128::take(value),
        }
    });
    let [
        amount,
        pending_id,
        user_data_128,
        user_data_64,
        small,
        reserved_at,
        flags,
        sums @ ..,
    ] = values;
    let balances = |first: usize| Balances {
        debits_pending: sums[first],
        debits_posted: sums[first + 1],
        credits_pending: sums[first + 2],
        credits_posted: sums[first + 3],
    };
    let timestamp = number(0, 8) as u64;
    let debit = number(24, 28) as u32;
    let credit = number(28, 32) as u32;
    Event {
        transfer: Transfer {
            id: number(8, 24),
            debit_account_id: account(debit),
            credit_account_id: account(credit),
            amount,
            pending_id,
            user_data_128,
            user_data_64: user_data_64 as u64,
            user_data_32: small as u32,
            timeout: (small >> 32) as u32,
            ledger: number(32, 36) as u32,
            code: number(36, 38) as u16,
            flags: number(38, 40) as u16,
            timestamp: if reserved_at == 0 {
                timestamp
            } else {
                reserved_at as u64
            },
        },
        debit_account: balances(0),
        credit_account: balances(4),
        timestamp,
        debit_account_flags: flags as u16,
        credit_account_flags: (flags >> 16) as u16,
        debit_account_number: debit,
        credit_account_number: credit,
    }
}
