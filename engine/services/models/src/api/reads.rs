//! The operations that show models.

use super::{Named, READ_PROBLEMS, READS};
use crate::{Server, VersionStats, names::no_model, server::resolve};
use holdfast_api::{
    Consistency, HandlerFuture, Problem, RequestContext, Typed, TypedResponse,
    call::cut,
    operations,
    page::{ListRequest, Page, PageRequest, Position},
    show,
    table::Operation,
};
use holdfast_models_state::record::{Model, Version};
use holdfast_tensor::categories::{Categories, Feature};
use holdfast_units::{format_bytes, format_duration};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const PAGE: usize = 200;

/// Describes a read operation.
pub(super) const fn reading<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    Operation::read::<T>(id, READS, summary, "The requested resource.").with_errors(READ_PROBLEMS)
}

/// Turns a function of the model server into a handler.
pub(super) fn on_server<'a, Q: Send + 'a, R, T: Into<TypedResponse<R>>, F>(
    run: impl FnOnce(&'a Server, Q) -> F + Send + 'a,
) -> impl FnOnce(RequestContext<'a>, Q) -> HandlerFuture<'a, R>
where
    F: Future<Output = Result<T, Problem>> + Send,
{
    |context, request| {
        Box::pin(async move {
            let server: &Server = Server::of(context.parts)?;
            Ok(run(server, request).await?.into())
        })
    }
}

/// A model with its versions.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelShown")]
pub struct Shown {
    /// The model.
    pub model: Model,
    /// The versions, newest first.
    pub versions: Vec<Version>,
}

/// The counters of a model on the node that handled the request.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelStats")]
pub struct StatsReply {
    /// The revision that the node serves.
    pub revision: u64,
    /// The live version of that revision.
    pub live: Option<u64>,
    /// The versions that the node has loaded since it started.
    pub versions: Vec<VersionStats>,
}

/// A request for the categories of a version.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelCategoriesRequest")]
pub struct CategoriesRequest {
    /// The model name.
    pub name: String,
    /// The version; defaults to the live one.
    pub version: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct After(String);

impl Position for After {
    const LIST: u8 = 28;
}

async fn list(
    context: holdfast_api::RequestContext<'_>,
    request: ListRequest,
) -> Result<TypedResponse<Page<Model>>, Problem> {
    let server = Server::of(context.parts)?;
    let PageRequest { limit, from } = request.page::<After>(PAGE)?;
    let after = from.map(|after| after.0).unwrap_or_default();
    let read = server.store().read(request.consistency, move |reader| {
        Model::after(reader, &after, limit + 1)
    });
    let mut models = read.await?;
    let next = cut(&mut models, limit, |last| After(last.name.clone()));
    models.retain(|model| context.check_name(&model.name).is_ok());
    Ok(Page::response((models, next)))
}

fn line(model: &Model) -> String {
    let routed = model
        .routed()
        .into_iter()
        .map(|version| format!("version {version}: {}", model.roles(version).join(", ")));
    let state = model.is_unloaded.then(|| "unloaded".to_owned());
    format!(
        "{}\t{}\n",
        model.name,
        Vec::from_iter(state.into_iter().chain(routed)).join("; ")
    )
}

async fn get(server: &Server, Named { name }: Named) -> Result<Shown, Problem> {
    let owned_name = name.clone();
    let read = server
        .store()
        .read(Consistency::Linearizable, move |reader| {
            Ok((
                Model::find(reader, &owned_name)?,
                Version::all(reader, &owned_name)?,
            ))
        });
    match read.await? {
        (Some(model), versions) if !model.is_deleted() => Ok(Shown { model, versions }),
        _ => Err(no_model(&name)),
    }
}

fn shown(Shown { model, versions }: &Shown) -> String {
    let tuning = &model.tuning;
    let name = &model.name;
    let delay = format_duration(Duration::from_micros(tuning.delay_micros));
    let state = if model.is_unloaded { "; unloaded" } else { "" };
    let mut text = show::lines(&[
        (
            "model",
            format!(
                "{name} at /v2/models/{name}/infer, revision {}{state}",
                model.revision
            ),
        ),
        (
            "batches",
            format!(
                "rows {}, delay {delay}, queue {}, instances {}",
                tuning.batch_rows, tuning.queue, tuning.instances
            ),
        ),
        (
            "log",
            format!(
                "{}% of predictions, up to {}",
                tuning.log_percent,
                format_bytes(tuning.log_bytes)
            ),
        ),
    ]);
    let main = versions
        .iter()
        .find(|version| Some(version.number) == model.live)
        .or(versions.first());
    text += &main.map(Version::text).unwrap_or_default();
    for version in versions {
        let file = &version.file;
        let sample = if version.sample.is_some() {
            ", with a sample"
        } else {
            ""
        };
        text += &format!(
            "version {}\t{}\t{}\t{:.12}, {}, {}{sample}\n",
            version.number,
            model.roles(version.number).join(", "),
            version.added,
            file.sha256,
            format_bytes(file.bytes),
            version.runtime
        );
    }
    text
}

async fn stats(server: &Server, Named { name }: Named) -> Result<StatsReply, Problem> {
    let Model { revision, live, .. } = server.cache.find(&name, |_| true).await?.model;
    let all = server.cache.stats().into_iter().map(|(stats, _)| stats);
    Ok(StatsReply {
        revision,
        live,
        versions: all.filter(|stats| stats.name == name).collect(),
    })
}

async fn categories(server: &Server, request: CategoriesRequest) -> Result<Categories, Problem> {
    let served = server.current(&request.name).await?;
    let number = resolve(&served.model, &request.version.unwrap_or_default())?;
    let runner = server.cache.runner(&served, number).await?;
    Ok(runner.encoder.categories().clone())
}

fn category_lines(categories: &Categories) -> String {
    let line = |feature: &Feature| match &feature.values {
        Some(values) => format!("{}\t{}\n", feature.index, serde_json::json!(values)),
        None => format!("{}\tnot determined by the model file\n", feature.index),
    };
    categories.features.iter().map(line).collect()
}

fn counted(reply: &StatsReply) -> String {
    let lines = reply.versions.iter().map(|stats| {
        let mean = format_duration(Duration::from_nanos(stats.success_nanos / stats.succeeded.max(1)));
        let drifted = stats.drifted.map(|count| format!("; {count} drifted")).unwrap_or_default();
        format!(
            "version {}: {} served in {mean} on average, with {} rows in {} runs; {} invalid, {} overloaded, {} timed \
             out, {} unavailable, {} not logged, {} queued{drifted}\n",
            stats.version, stats.succeeded, stats.rows, stats.runs, stats.invalid, stats.overloaded, stats.late, stats.unavailable, stats.unlogged, stats.waiting
        )
    });
    let live = reply
        .live
        .map(|live| format!(", in which version {live} is live"))
        .unwrap_or_default();
    format!("this node serves revision {}{live}\n", reply.revision) + &lines.collect::<String>()
}

operations! {
    List: ListRequest => Page<Model>, at "/v1/models", by list,
        reading::<Self>("modelsList", "List models").verb("list", &[]),
        header: "NAME\tVERSIONS",
        show: |page| page.items.iter().map(line).collect();

    Get: Named => Shown, at "/v1/models/{name}", by on_server(get),
        reading::<Self>("modelsGet", "Show a model, its tensors and its versions").verb("show", &[]), show: shown;

    Stats: Named => StatsReply, at "/v1/models/{name}/stats", by on_server(stats),
        reading::<Self>("modelsStats", "Show a model's request counts, errors and latency on the contacted node").verb("stats", &[]),
        show: counted;

    GetCategories: CategoriesRequest => Categories, at "/v1/models/{name}/categories", by on_server(categories),
        reading::<Self>("modelsCategories", "List the categories of each categorical feature, in the order of their codes")
            .verb("categories", &[]),
        header: "COLUMN\tCATEGORIES",
        show: category_lines;
}
