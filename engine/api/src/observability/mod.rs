//! Request observability: metrics, traces, the slow-request log and the audit log.

#[doc(hidden)]
pub mod admin_trail;
pub mod audit;
pub mod metrics;
mod prometheus;
#[doc(hidden)]
pub mod telemetry;
