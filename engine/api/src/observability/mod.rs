//! Request observability: metrics, traces, the slow-request log and the audit log.

pub mod admin_trail;
pub mod audit;
pub mod metrics;
mod prometheus;
pub mod telemetry;
