//! Starts jobs.

use super::{
    List, WRITE_PROBLEMS, WRITES,
    jobs::{change, job_reply},
};
use crate::{Command, CrawlHandle, CrawlJob, Options, index::Definition};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind, RequestContext, Scope, operations,
    table::{Operation, Reply},
};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request to start a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CrawlStartRequest")]
pub struct StartRequest {
    /// The start URLs, rules and budgets.
    #[serde(flatten)]
    pub options: Options,
    /// Run the scripts of each page in Chromium before reading it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub render: bool,
    /// Also rank the index by meaning, with this embedding model (NAME or NAME@VERSION). The index keeps the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub embedding_model: Option<String>,
}

impl From<Options> for StartRequest {
    fn from(options: Options) -> StartRequest {
        StartRequest {
            options,
            ..StartRequest::default()
        }
    }
}

operations! {
    /// Starts a job.
    StartJob: StartRequest => CrawlJob, at List::PATH, by start,
        Operation::change::<Self>(
            Method::POST,
            "crawlStart",
            WRITES,
            "Start a crawl job on a server",
            Reply {
                status: 201,
                ..Reply::json::<CrawlJob>("The job.")
            },
        )
        .with_body::<Self>("The start URLs, rules and budgets.")
        .with_errors(WRITE_PROBLEMS)
        .verb("start", &[("urls", ""), ("ignore_parameters", "ignore-parameter")]),
        show: |job| format!("{}\n", job.id);

    /// Starts a job that neither renders nor embeds its pages.
    Start: Options => CrawlJob, at List::PATH, by |context, options: Options| start(context, options.into()),
        StartJob::OPERATION, show: StartJob::show;
}

async fn start(context: RequestContext<'_>, request: StartRequest) -> HandlerResult<CrawlJob> {
    let options = request.options.checked().map_err(Problem::bad_request)?;
    let handle = CrawlHandle::of(context.parts)?;
    if request.render && !handle.has_chromium {
        return Err(Problem::bad_request(
            "`render` is not available: set `chromium.path` on all members",
        ));
    }
    if options.index.is_some() {
        if !handle.has_search {
            return Err(Problem::bad_request(
                "`index` is not available: search is not enabled on this node",
            ));
        }
        context.identity.check(Scope::new("search:write"))?;
    }
    if let Some(model) = &request.embedding_model {
        let index = options
            .index
            .as_ref()
            .ok_or_else(|| Problem::bad_request("`embedding_model` requires `index`"))?;
        context.identity.check(Scope::new("models:infer"))?;
        set_model(handle, index, model).await?;
    }

    let command = Command::Start(serde_json::to_string(&options).expect("options encode"));
    if request.render || options.index.is_some() {
        Ok(job_reply(
            handle
                .run(context.caller(), command, Some(request.render))
                .await?,
        ))
    } else {
        change(&context, command).await
    }
}

/// Makes a model that of an index, unless it has another: their vectors would not be comparable.
async fn set_model(handle: &CrawlHandle, name: &str, model: &str) -> Result<(), Problem> {
    let index = handle
        .index
        .as_ref()
        .and_then(|index| index.as_site_index());
    let index = index
        .ok_or_else(|| Problem::bad_request("the index does not support `embedding_model`"))?;
    let (model, vectors) = index.embed(model, vec!["a".to_owned()]).await?;
    let definition = Definition {
        model: Some((&model, vectors.concat().len())),
        ..Definition::default()
    };
    match definition.apply(index, name).await? {
        Some(other) if other != model => Err(Problem::new(
            ProblemKind::WrongStatus,
            format!(
                "the index {name} uses the model {other}; to use {model}, crawl into a new index"
            ),
        )),
        _ => Ok(()),
    }
}
