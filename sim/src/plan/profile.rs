//! The baseline behaviour of the network and the disks, while no fault is active.

use serde::{Deserialize, Serialize};

/// The arrival order of packets on one link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PacketOrder {
    /// In send order, except for duplicates.
    #[default]
    Sent,
    /// Each packet has an independent delay, so packets may be reordered.
    Independent,
}

/// The network's baseline behaviour. Probabilities are per packet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetworkProfile {
    /// The minimum one-way delay, in nanoseconds.
    pub delay_min_ns: u64,
    /// The mean of the additional, exponentially distributed delay, in nanoseconds.
    pub delay_tail_ns: u64,
    /// Each directed link scales its delays by its own factor between `1 / variation` and `variation`, so the two
    /// directions of a link also differ. With 1, all links are identical.
    #[serde(default = "one")]
    pub variation: f64,
    /// The probability that a packet is lost.
    #[serde(default)]
    pub loss: f64,
    /// The probability that a packet arrives twice.
    #[serde(default)]
    pub duplication: f64,
    /// The maximum extra delay of a duplicate, in nanoseconds. The delay is log-uniform.
    #[serde(default = "millisecond")]
    pub duplicate_within_ns: u64,
    /// Whether packets can be reordered.
    #[serde(default)]
    pub order: PacketOrder,
    /// The bandwidth of one directed link, in bytes per second; unlimited if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
}

fn one() -> f64 {
    1.0
}

fn millisecond() -> u64 {
    1_000_000
}

impl Default for NetworkProfile {
    /// Returns an idle local network: a delay of about half a millisecond, and no loss.
    fn default() -> Self {
        NetworkProfile {
            delay_min_ns: 300_000,
            delay_tail_ns: 200_000,
            variation: 1.0,
            loss: 0.0,
            duplication: 0.0,
            duplicate_within_ns: millisecond(),
            order: PacketOrder::Sent,
            bytes_per_second: None,
        }
    }
}

/// A disk's latencies and failure rates. Probabilities are per operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskProfile {
    /// The latency of a read, in nanoseconds.
    pub read_ns: u64,
    /// The latency of a write to the page cache, in nanoseconds.
    pub write_ns: u64,
    /// The minimum latency of a file or directory sync, in nanoseconds.
    pub sync_min_ns: u64,
    /// The mean of the additional, exponentially distributed sync latency, in nanoseconds.
    pub sync_tail_ns: u64,
    /// The additional sync latency per dirty sector, in nanoseconds.
    #[serde(default)]
    pub sector_ns: u64,
    /// The probability that a read or write of several bytes is short.
    #[serde(default)]
    pub short_io: f64,
    /// The probability that a read fails.
    #[serde(default)]
    pub read_error: f64,
    /// The probability that a write fails.
    #[serde(default)]
    pub write_error: f64,
    /// The probability that a sync fails.
    #[serde(default)]
    pub sync_error: f64,
    /// The probability that an unsynced sector was already written back when it is overwritten. A power cut can then
    /// expose that intermediate version.
    #[serde(default)]
    pub write_back: f64,
    /// The effects of a power cut.
    #[serde(default)]
    pub power_cut: PowerCutProfile,
}

impl Default for DiskProfile {
    /// Returns a healthy SSD: a tenth of a millisecond per sync, and no errors.
    fn default() -> Self {
        DiskProfile {
            read_ns: 2_000,
            write_ns: 1_000,
            sync_min_ns: 50_000,
            sync_tail_ns: 50_000,
            sector_ns: 0,
            short_io: 0.0,
            read_error: 0.0,
            write_error: 0.0,
            sync_error: 0.0,
            write_back: 0.0,
            power_cut: PowerCutProfile::default(),
        }
    }
}

/// The effects of a power cut on unsynced data. Weights are relative, and at least one must be nonzero.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PowerCutProfile {
    /// The probability that a cut loses all unsynced data, file lengths and directory changes.
    pub lose_all: f64,
    /// The probability that a cut loses nothing at all.
    pub keep_all: f64,
    /// Weight: the sector was written. In all other cuts, the outcome of each 512-byte sector is drawn independently by
    /// these weights.
    pub keep: f64,
    /// Weight: the sector was not written.
    pub lose: f64,
    /// Weight: the sector was written up to, or from, a random byte.
    pub tear: f64,
    /// Weight: the changed bytes contain garbage.
    pub garbage: f64,
    /// The probability that an unsynced file length is persisted.
    pub keep_length: f64,
    /// The probability that an unsynced directory change is persisted.
    pub keep_name: f64,
    /// The probability that a directory persists its changes in order, as a journal does, so that losing one loses all
    /// later ones. Otherwise each is kept or lost independently.
    pub names_in_order: f64,
}

impl Default for PowerCutProfile {
    /// Returns a profile in which every outcome is possible.
    fn default() -> Self {
        PowerCutProfile {
            lose_all: 0.3,
            keep_all: 0.05,
            keep: 3.0,
            lose: 3.0,
            tear: 2.0,
            garbage: 1.0,
            keep_length: 0.5,
            keep_name: 0.5,
            names_in_order: 0.5,
        }
    }
}
