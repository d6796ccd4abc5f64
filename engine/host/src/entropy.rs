use rand_chacha::ChaCha8Rng;

/// The source of all randomness.
pub trait Entropy: Send + Sync + 'static {
    /// Returns a new generator for `purpose`. In production the operating system seeds it. In simulation it is
    /// determined by the seed, node, incarnation, purpose, and number of earlier calls with this purpose.
    fn rng(&self, purpose: &str) -> ChaCha8Rng;
}
