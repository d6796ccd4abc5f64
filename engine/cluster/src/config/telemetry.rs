use holdfast_api::{telemetry::Exporter, units};
use serde::Deserialize;
use std::time::Duration;

/// `[telemetry]`. The slow-request log, and the export of traces.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct TelemetrySection {
    /// Log a line with the target `slow_request` for a request that takes at least this long, up to ten per second. Zero
    /// disables this.
    #[serde(deserialize_with = "units::duration")]
    pub slow_request: Duration,
    /// The URL of an OpenTelemetry collector that accepts OTLP over HTTP, such as `http://127.0.0.1:4318`. Without it, no
    /// spans are exported.
    pub otlp_endpoint: Option<String>,
    /// The percentage of requests without a `traceparent` header that are traced. The others follow their caller's decision.
    pub sample_percent: u8,
}

impl Default for TelemetrySection {
    fn default() -> Self {
        TelemetrySection {
            slow_request: Duration::from_secs(1),
            otlp_endpoint: None,
            sample_percent: 0,
        }
    }
}

impl TelemetrySection {
    /// Returns the first error, naming its key.
    #[doc(hidden)]
    pub fn validation_error(&self) -> Option<String> {
        if self.sample_percent > 100 {
            return Some("telemetry.sample_percent must be at most 100".to_owned());
        }
        let Some(endpoint) = &self.otlp_endpoint else {
            let message = "telemetry.sample_percent has no effect without telemetry.otlp_endpoint";
            return (self.sample_percent > 0).then(|| message.to_owned());
        };
        let error = Exporter::request(endpoint).err()?;
        Some(format!("telemetry.otlp_endpoint: {error}"))
    }
}
