//! Bucketing of users, or other units, for percentage rollouts.

/// A bucketing algorithm. A flag set selects the one used by the client libraries that evaluate it locally.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Algorithm {
    /// flagd: 32-bit MurmurHash3 of the salt and the unit in UTF-8.
    #[default]
    Murmur3,
    /// Unleash rollouts: MurmurHash3 of the salt, a colon and the unit, in steps of 1%.
    Unleash,
    /// Unleash variants: the same hash with a different seed and any number of buckets.
    UnleashVariants,
    /// GrowthBook hash version 2: 32-bit FNV-1a, in steps of 0.01%.
    GrowthBook,
}

/// The seed with which Unleash's libraries choose variants.
const UNLEASH_VARIANTS: u32 = 86_028_157;

/// An algorithm initialized with a salt. Buckets under different salts are independent.
#[derive(Clone, Debug)]
pub struct Salted(State);

#[derive(Clone, Debug)]
enum State {
    Murmur3(Murmur3),
    Unleash(Murmur3),
    GrowthBook(Box<str>),
}

impl Salted {
    /// Initializes `algorithm` with a salt, such as a flag name.
    pub fn new(algorithm: Algorithm, salt: &str) -> Salted {
        let hash = |seed, parts: &[&str]| {
            let mut hash = Murmur3::new(seed);
            parts.iter().for_each(|part| hash.write(part.as_bytes()));
            hash
        };
        Salted(match algorithm {
            Algorithm::Murmur3 => State::Murmur3(hash(0, &[salt])),
            Algorithm::Unleash => State::Unleash(hash(0, &[salt, ":"])),
            Algorithm::UnleashVariants => State::Unleash(hash(UNLEASH_VARIANTS, &[salt, ":"])),
            Algorithm::GrowthBook => State::GrowthBook(salt.into()),
        })
    }

    /// Returns the bucket of `unit` among `total` equal buckets.
    pub fn bucket(&self, unit: &str, total: u32) -> u32 {
        let scaled = |value: u32, range: u64| (u64::from(value) * u64::from(total) / range) as u32;
        match &self.0 {
            State::Murmur3(hash) => scaled(hash.of(unit), 1 << 32),
            State::Unleash(hash) => hash.of(unit) % total.max(1),
            State::GrowthBook(salt) => scaled(growthbook(salt, unit), GROWTHBOOK_BUCKETS.into()),
        }
    }
}

/// Returns the bucket of `unit` under `salt`, among `total` equal buckets.
pub fn bucket(algorithm: Algorithm, salt: &str, unit: &str, total: u32) -> u32 {
    Salted::new(algorithm, salt).bucket(unit, total)
}

const GROWTHBOOK_BUCKETS: u32 = 10_000;

fn growthbook(salt: &str, unit: &str) -> u32 {
    fnv(&fnv(&format!("{salt}{unit}")).to_string()) % GROWTHBOOK_BUCKETS
}

/// Returns GrowthBook's hash of `unit`, at least 0 and below 1, or `None` for an unknown hash `version`.
pub fn growthbook_hash(salt: &str, unit: &str, version: u64) -> Option<f64> {
    match version {
        1 => Some(f64::from(fnv(&format!("{unit}{salt}")) % 1_000) / 1_000.0),
        2 => Some(f64::from(growthbook(salt, unit)) / f64::from(GROWTHBOOK_BUCKETS)),
        _ => None,
    }
}

/// Computes 32-bit FNV-1a over UTF-16 code units, as in JavaScript.
fn fnv(text: &str) -> u32 {
    text.encode_utf16().fold(0x811c_9dc5, |hash, unit| {
        (hash ^ u32::from(unit)).wrapping_mul(0x0100_0193)
    })
}

/// An incremental MurmurHash3_x86_32 hasher.
#[derive(Clone, Copy, Debug, Default)]
pub struct Murmur3 {
    hash: u32,
    /// Bytes that do not fill a block yet, in little-endian order.
    rest: u32,
    length: u32,
}

impl Murmur3 {
    /// Creates the state for a seed.
    pub fn new(seed: u32) -> Murmur3 {
        Murmur3 {
            hash: seed,
            ..Murmur3::default()
        }
    }

    /// Appends `last` and returns the hash.
    pub fn of(mut self, last: &str) -> u32 {
        self.write(last.as_bytes());
        self.finish()
    }

    /// Appends bytes.
    pub fn write(&mut self, bytes: &[u8]) {
        let waiting = 8 * (self.length % 4);
        let (blocks, rest) = bytes.as_chunks::<4>();
        for block in blocks {
            let bytes = u64::from(u32::from_le_bytes(*block)) << waiting | u64::from(self.rest);
            self.block(bytes as u32);
            self.rest = (bytes >> 32) as u32;
        }
        self.length = self.length.wrapping_add(4 * blocks.len() as u32);
        rest.iter().for_each(|byte| self.push(*byte));
    }

    fn push(&mut self, byte: u8) {
        self.rest |= u32::from(byte) << (8 * (self.length % 4));
        self.length = self.length.wrapping_add(1);
        if self.length.is_multiple_of(4) {
            self.block(self.rest);
            self.rest = 0;
        }
    }

    fn block(&mut self, block: u32) {
        self.hash ^= scramble(block);
        self.hash = self
            .hash
            .rotate_left(13)
            .wrapping_mul(5)
            .wrapping_add(0xe654_6b64);
    }

    fn finish(self) -> u32 {
        let mut hash = self.hash ^ scramble(self.rest) ^ self.length;
        hash = (hash ^ (hash >> 16)).wrapping_mul(0x85eb_ca6b);
        hash = (hash ^ (hash >> 13)).wrapping_mul(0xc2b2_ae35);
        hash ^ (hash >> 16)
    }
}

fn scramble(block: u32) -> u32 {
    let block = block.wrapping_mul(0xcc9e_2d51).rotate_left(15);
    block.wrapping_mul(0x1b87_3593)
}
