//! Integration tests of flag evaluation.

mod audit;
mod buckets;
mod cases;
mod edits;
mod formats;
mod growthbook;
mod rollouts;
mod rules;
mod unleash_dates;
mod unleash_export;
mod values;
mod versions;
mod yaml;
