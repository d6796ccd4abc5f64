//! The operations that show models.

use super::{Named, OF_READS, READS};
use crate::{Model, Server, Version, VersionStats, record::no_model};
use holdfast_api::{
    Answer, Asked, Carrying, Consistency, Problem, Typed,
    call::cut,
    page::{ListRequest, Page, PageRequest, Position},
    show,
    table::Operation,
    units::{format_bytes, format_duration},
};
use holdfast_tensor::Spec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const PAGE: usize = 200;

/// Declares a read by its function and the function that shows its reply.
macro_rules! read {
    ($name:ident, $path:literal $id:literal, $summary:literal, $request:ty => $reply:ty, $verb:literal $places:expr, $run:ident, $show:expr $(, $fault:expr)?) => {
        #[doc = concat!($summary, ".")]
        pub struct $name;

        impl Typed for $name {
            type Request = $request;
            type Reply = $reply;

            const PATH: &'static str = $path;
            const OPERATION: Operation = Operation::read::<Self>($id, READS, $summary, "What was asked for.").refusing(OF_READS).verb($verb, $places);

            fn show(reply: &$reply) -> String {
                ($show)(reply)
            }

            $(fn fault(reply: &$reply) -> Option<String> {
                ($fault)(reply)
            })?

            fn carry_out(asked: Asked<'_>, request: $request) -> Carrying<'_, $reply> {
                Box::pin(async move { Ok($run(Server::of(asked.parts)?, request).await?.into()) })
            }
        }
    };
}
pub(super) use read;

/// A model with its versions.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelShown")]
pub struct Shown {
    /// The model.
    pub model: Model,
    /// Its versions, the newest first.
    pub versions: Vec<Version>,
}

/// The counters of a model at the node that was asked.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelStats")]
pub struct StatsReply {
    /// The revision that the node serves.
    pub revision: u64,
    /// The live version of that revision.
    pub live: Option<u64>,
    /// The versions that it has loaded since its start.
    pub versions: Vec<VersionStats>,
}

#[derive(Serialize, Deserialize)]
struct After(String);

impl Position for After {
    const LIST: u8 = 28;
}

async fn list(server: &Server, request: ListRequest) -> Result<Answer<Page<Model>>, Problem> {
    let PageRequest { limit, from } = request.page::<After>(PAGE)?;
    let after = from.map(|after| after.0).unwrap_or_default();
    let read = server.store().read(request.consistency, move |reader| {
        Model::after(reader, &after, limit + 1)
    });
    let mut models = read.await?;
    let next = cut(&mut models, limit, |last| After(last.name.clone()));
    Ok(Page::answer((models, next)))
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
    let own = name.clone();
    let read = server
        .store()
        .read(Consistency::Linearizable, move |reader| {
            Ok((Model::find(reader, &own)?, Version::all(reader, &own)?))
        });
    match read.await? {
        (Some(model), versions) if !model.is_deleted() => Ok(Shown { model, versions }),
        _ => Err(no_model(&name)),
    }
}

impl Version {
    /// Writes what it takes and gives, and how it runs, for people.
    pub fn text(&self) -> String {
        let specs = |specs: &[Spec]| {
            let classes = |spec: &Spec| match spec.labels.len() {
                0 => String::new(),
                1..=20 => format!(" for {}", spec.labels.join(", ")),
                count => format!(" for {count} classes"),
            };
            Vec::from_iter(specs.iter().map(|spec| format!("{spec}{}", classes(spec)))).join("; ")
        };
        let bits = if self.is_exact {
            ", with the same bits on every machine"
        } else {
            ""
        };
        let batches = if self.is_batched {
            ""
        } else {
            ", without batches"
        };
        let mut lines = vec![
            ("inputs", specs(&self.signature.inputs)),
            ("outputs", specs(&self.signature.outputs)),
            ("runtime", format!("{}{bits}{batches}", self.runtime)),
        ];
        lines.extend(
            (!self.columns.is_empty())
                .then(|| ("columns", format!("{:.400}", self.columns.join(", ")))),
        );
        show::lines(&lines)
    }
}

fn shown(Shown { model, versions }: &Shown) -> String {
    let (tuning, name) = (&model.tuning, &model.name);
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
                "{}% of the predictions, up to {}",
                tuning.log_percent,
                format_bytes(tuning.log_bytes)
            ),
        ),
    ]);
    let main = versions
        .iter()
        .find(|one| Some(one.number) == model.live)
        .or(versions.first());
    text += &main.map(Version::text).unwrap_or_default();
    for one in versions {
        let (file, sample) = (
            &one.file,
            if one.sample.is_some() {
                ", with a sample"
            } else {
                ""
            },
        );
        text += &format!(
            "version {}\t{}\t{}\t{:.12}, {}, {}{sample}\n",
            one.number,
            model.roles(one.number).join(", "),
            one.added,
            file.sha256,
            format_bytes(file.bytes),
            one.runtime
        );
    }
    text
}

async fn stats(server: &Server, Named { name }: Named) -> Result<StatsReply, Problem> {
    let Model { revision, live, .. } = server.shelf.find(&name, |_| true).await?.model;
    let all = server.shelf.stats().into_iter().map(|(one, _)| one);
    Ok(StatsReply {
        revision,
        live,
        versions: all.filter(|one| one.name == name).collect(),
    })
}

fn counted(reply: &StatsReply) -> String {
    let lines = reply.versions.iter().map(|one| {
        let mean = format_duration(Duration::from_nanos(one.answer_nanos / one.answered.max(1)));
        let drifted = one.drifted.map(|count| format!("; {count} drifted")).unwrap_or_default();
        format!(
            "version {}: {} answered in {mean} on average, with {} rows in {} runs; {} invalid, {} overloaded, {} late, {} unavailable, {} not logged, {} waiting{drifted}\n",
            one.version, one.answered, one.rows, one.runs, one.invalid, one.overloaded, one.late, one.unavailable, one.unlogged, one.waiting
        )
    });
    let live = reply
        .live
        .map(|live| format!(", in which version {live} is live"))
        .unwrap_or_default();
    format!("this node serves revision {}{live}\n", reply.revision) + &lines.collect::<String>()
}

read!(List, "/v1/models" "modelsList", "List the models", ListRequest => Page<Model>, "list" &[], list,
    |page: &Page<Model>| page.items.iter().map(line).collect());
read!(Get, "/v1/models/{name}" "modelsGet", "Show a model, its tensors and its versions", Named => Shown, "show" &[], get, shown);
read!(Stats, "/v1/models/{name}/stats" "modelsStats", "Show the requests, errors and times of a model at the node that is asked",
    Named => StatsReply, "stats" &[], stats, counted);
