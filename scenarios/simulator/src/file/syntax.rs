//! The tables and keys of a scenario file.

use serde::{Deserialize, Deserializer, de::Error};
use std::{collections::BTreeMap, fmt, time::Duration};
use toml::{Table, Value};

/// The longest time that a file can name.
const MAX_TIME: Duration = Duration::from_secs(365 * 24 * 3_600);

/// A time or duration in nanoseconds, written as `"1.5s"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Time(pub u64);

impl Time {
    pub const fn millis(milliseconds: u64) -> Time {
        Time(milliseconds * 1_000_000)
    }

    pub fn duration(self) -> Duration {
        Duration::from_nanos(self.0)
    }

    pub fn parse(text: &str) -> Result<Time, String> {
        match holdfast_units::parse_duration(text)? {
            duration if duration > MAX_TIME => Err(format!("`{text}` is more than a year")),
            duration => Ok(Time(duration.as_nanos() as u64)),
        }
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Time, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::String(text) => Time::parse(&text).map_err(D::Error::custom),
            other => Err(D::Error::custom(format!(
                "{other} needs a unit, as in \"5s\" or \"150ms\""
            ))),
        }
    }
}

/// Writes the exact value.
impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scale, digits, unit) = match self.0 {
            1..1_000_000_000 => (1_000_000, 6, "ms"),
            _ => (1_000_000_000, 9, "s"),
        };
        let number = format!("{}.{:0digits$}", self.0 / scale, self.0 % scale);
        write!(
            f,
            "{}{unit}",
            number.trim_end_matches('0').trim_end_matches('.')
        )
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct File {
    pub nodes: u32,
    pub cluster: bool,
    pub duration: Time,
    pub seed: Option<u64>,
    pub seeds: Option<u64>,
    pub config: Table,
    pub node: BTreeMap<String, Table>,
    pub network: Network,
    pub disk: Disk,
    pub regions: BTreeMap<String, Vec<u32>>,
    pub link: Vec<Link>,
    pub workload: Vec<Workload>,
    pub request: Vec<Request>,
    pub fault: Vec<Table>,
    pub random: Option<Random>,
    pub expect: Expect,
    pub sweep: Table,
    pub replay: Table,
}

impl Default for File {
    fn default() -> File {
        File {
            nodes: 3,
            cluster: true,
            duration: Time::millis(20_000),
            seed: None,
            seeds: None,
            config: Table::new(),
            node: BTreeMap::new(),
            network: Network::default(),
            disk: Disk::default(),
            regions: BTreeMap::new(),
            link: Vec::new(),
            workload: Vec::new(),
            request: Vec::new(),
            fault: Vec::new(),
            random: None,
            expect: Expect::default(),
            sweep: Table::new(),
            replay: Table::new(),
        }
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Network {
    pub latency: Option<Time>,
    pub jitter: Option<Time>,
    pub loss: Option<f64>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Disk {
    pub sync: Option<Time>,
}

/// The additional one-way latency between two regions.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Link {
    pub between: Vec<String>,
    pub latency: Time,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Workload {
    pub kind: String,
    pub clients: Option<u32>,
    pub interval: Option<Time>,
    pub timeout: Option<Time>,
    pub region: Option<String>,
    #[serde(default)]
    pub expect: Expect,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    #[serde(default)]
    pub at: Time,
    pub node: Option<Value>,
    pub get: Option<String>,
    pub put: Option<String>,
    pub post: Option<String>,
    pub patch: Option<String>,
    pub delete: Option<String>,
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    pub body: Option<Value>,
    pub timeout: Option<Time>,
    pub within: Option<Time>,
    pub status: Option<Value>,
    pub contains: Option<Value>,
    pub json: Option<Value>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Random {
    pub faults: Option<Vec<String>>,
    pub max_down: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Expect {
    pub writes_resume_within: Option<Time>,
    pub availability: Option<f64>,
    pub p99_latency: Option<Time>,
}
