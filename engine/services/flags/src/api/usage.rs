//! Reports how often flags are evaluated, and which are stale.

use super::{
    read::ListFlagsRequest,
    sets::{default_set, newest},
};
use crate::{
    DEFAULT_SET, LiveSet, definitions,
    live::live,
    scopes::READS,
    service::MAX_VERSIONS,
    usage_tables::{self, Stored},
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, backend::READ,
    operations, show, table::Operation,
};
use holdfast_flags::{FlagSet, Library, difference};
use holdfast_tables::{Reader, SqlError};
use holdfast_units::time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// The evaluations of the flags of a set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FlagUsageReply {
    /// The variants that were evaluated, sorted by flag.
    variants: Vec<VariantUsage>,
}

/// The evaluations of a flag that had one result.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct VariantUsage {
    /// The flag key.
    flag: String,
    /// The variant. Absent if callers got their own default.
    variant: Option<String>,
    /// The number of evaluations of this flag alone, including those that Unleash's SDKs report.
    evaluations: u64,
    /// The number of evaluations as part of a request for all flags.
    bulk_evaluations: u64,
    /// The time at which `evaluations` last grew.
    #[schemars(extend("format" = "date-time"))]
    last_evaluated_at: Option<String>,
}

/// A request to list stale flags.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StaleFlagsRequest {
    /// The flag set.
    #[serde(default = "default_set")]
    set: String,
    /// The period to examine, such as 30d (the default).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    period: Option<String>,
}

/// The flags that can probably be removed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StaleFlagsReply {
    /// The flags that have not changed during the period, and were not evaluated or always had the same result.
    flags: Vec<StaleFlag>,
    /// The reasons why the counts are incomplete.
    warnings: Vec<String>,
}

/// A stale flag.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StaleFlag {
    /// The flag key.
    flag: String,
    /// The reason.
    reason: String,
}

operations! {
    /// Counts evaluations.
    ShowUsage: ListFlagsRequest => FlagUsageReply, at "/v1/flags/usage", by show_usage,
        Operation::read::<Self>("flagsUsage", READS, "Count evaluations by flag and variant", "The counts.")
            .with_errors(&[&[P::NotFound], READ]).verb("usage", &[]),
        header: "FLAG\tVARIANT\tEVALUATIONS\tBULK\tLAST",
        show: |reply| show::columns(&reply.variants, &["flag", "variant", "evaluations", "bulk_evaluations", "last_evaluated_at"]);

    /// Lists stale flags.
    ListStale: StaleFlagsRequest => StaleFlagsReply, at "/v1/flags/stale", by list_stale,
        Operation::read::<Self>("flagsStale", READS, "List flags that are unused or always have the same result", "The flags.")
            .with_errors(&[&[P::NotFound], READ]).verb("stale", &[]),
        show: |reply| {
            let warnings = reply.warnings.iter().map(|warning| format!("warning: {warning}\n"));
            show::columns(&reply.flags, &["flag", "reason"]) + &warnings.collect::<String>()
        };
}

/// Returns a set and its usage, including this node's latest counts.
async fn load(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<(Arc<LiveSet>, Vec<Stored>), Problem> {
    context.check_name(name)?;
    let set = newest(context, name).await?;
    // Counts that cannot be stored now are retried.
    let _ = live(context.parts).usage().flush().await;
    let name = name.to_owned();
    let stored = context
        .backend
        .read_tables(Consistency::Linearizable, move |reader| {
            usage_tables::stored(reader, &name)
        });
    Ok((set, stored.await?))
}

async fn show_usage(
    context: RequestContext<'_>,
    request: ListFlagsRequest,
) -> HandlerResult<FlagUsageReply> {
    let (_, stored) = load(&context, &request.set).await?;
    let variants = stored.into_iter().map(|entry| VariantUsage {
        flag: entry.flag,
        variant: Some(entry.variant).filter(|name| !name.is_empty()),
        evaluations: entry.counts.single,
        bulk_evaluations: entry.counts.bulk,
        last_evaluated_at: entry.evaluated_at.map(time::format),
    });
    Ok(FlagUsageReply {
        variants: variants.collect(),
    }
    .into())
}

/// Returns the file that was active at a time, or the oldest one if the history no longer reaches it.
fn definition_at(reader: Reader<'_>, set: &str, time: u64) -> Result<Option<String>, SqlError> {
    let history = definitions::history(reader, set, None, MAX_VERSIONS as usize)?;
    let oldest = history.last().filter(|oldest| oldest.version > 1);
    let Some(active) = history.iter().find(|applied| applied.at <= time).or(oldest) else {
        return Ok(None);
    };
    Ok(
        definitions::definition_of(reader, set, Some(active.version))?
            .map(|applied| applied.definition),
    )
}

async fn list_stale(
    context: RequestContext<'_>,
    request: StaleFlagsRequest,
) -> HandlerResult<StaleFlagsReply> {
    let period = holdfast_units::parse_duration(request.period.as_deref().unwrap_or("30d"));
    let period = period.map_err(|reason| {
        Problem::bad_request(format!("period: {reason}")).with("field", "period")
    })?;
    let (set, stored) = load(&context, &request.set).await?;
    let cutoff = u128::from(context.backend.host.unix_time().as_nanos())
        .saturating_sub(period.as_nanos()) as u64;
    let name = request.set.clone();
    let read = context
        .backend
        .read_tables(Consistency::Stale, move |reader| {
            Ok((
                usage_tables::counted_since(reader, &name)?,
                definition_at(reader, &name, cutoff)?,
            ))
        });
    let (counted_since, old) = read.await?;
    if counted_since.is_none_or(|since| since > cutoff) {
        let warning =
            "evaluations have not been counted for the whole period: choose a shorter `period`";
        return Ok(StaleFlagsReply {
            flags: Vec::new(),
            warnings: vec![warning.to_owned()],
        }
        .into());
    }

    // Unleash's SDKs report their evaluations, but name no set.
    let libraries = live(context.parts)
        .usage()
        .libraries(&request.set)
        .await?
        .into_iter();
    let silent =
        libraries.filter(|library| *library != Library::Unleash || request.set != DEFAULT_SET);
    let mut warnings: Vec<String> = silent
        .map(|library| format!("{library} clients evaluate this set locally, and may use any flag"))
        .collect();
    if stored
        .iter()
        .any(|entry| entry.counts.bulk > 0 && entry.updated_at >= cutoff)
    {
        warnings.push("some clients request all flags at once, and may use any of them".to_owned());
    }
    let old = old
        .and_then(|definition| FlagSet::read(&definition).ok())
        .unwrap_or_default()
        .0;
    Ok(StaleFlagsReply {
        flags: stale(&old, &set.flags, &stored, cutoff),
        warnings,
    }
    .into())
}

fn stale(old: &FlagSet, current: &FlagSet, stored: &[Stored], cutoff: u64) -> Vec<StaleFlag> {
    let changed: BTreeSet<String> = difference(old, current, &[], 0)
        .into_iter()
        .map(|entry| entry.flag)
        .collect();
    let needed: BTreeSet<&str> = current
        .flags()
        .flat_map(|flag| flag.prerequisites())
        .collect();
    let unchanged = current
        .flags()
        .filter(|flag| !changed.contains(flag.key()) && !needed.contains(flag.key()));
    let stale = unchanged.filter_map(|flag| {
        let rest = &stored[stored.partition_point(|entry| entry.flag.as_str() < flag.key())..];
        let flag_entries = || rest.iter().take_while(|entry| entry.flag == flag.key());
        let recent: Vec<&Stored> = flag_entries()
            .filter(|entry| entry.updated_at >= cutoff)
            .collect();
        let reason = match recent[..] {
            _ if flag_entries().all(|entry| entry.evaluated_at < Some(cutoff)) => {
                "not evaluated".to_owned()
            }
            [only] if only.variant.is_empty() => "always the caller's default".to_owned(),
            [only] => format!("always `{}`", only.variant),
            _ => return None,
        };
        Some(StaleFlag {
            flag: flag.key().to_owned(),
            reason,
        })
    });
    stale.collect()
}
