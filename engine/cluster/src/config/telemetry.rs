use holdfast_api::ConfigError;
use holdfast_api::telemetry::Exporter;
use serde::Deserialize;
use std::time::Duration;

/// `[telemetry]`. The slow-request log, and the export of traces.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct TelemetrySection {
    /// Log a line with the target `slow_request` for a request that takes at least this long, up to ten per second. Zero
    /// disables this.
    #[serde(deserialize_with = "holdfast_units::duration")]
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
    /// Validates the section. An error names its key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.sample_percent > 100 {
            return Err(ConfigError::new(
                "telemetry.sample_percent must be at most 100",
            ));
        }
        let Some(endpoint) = &self.otlp_endpoint else {
            let message = "telemetry.sample_percent has no effect without telemetry.otlp_endpoint";
            if self.sample_percent > 0 {
                return Err(ConfigError::new(message));
            }
            return Ok(());
        };
        if let Err(error) = Exporter::request(endpoint) {
            return Err(ConfigError::new(format!(
                "telemetry.otlp_endpoint: {error}"
            )));
        }
        Ok(())
    }
}
