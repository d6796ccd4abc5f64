//! The experiment lifecycle: saving a plan, starting and stopping.

use super::{READ_PROBLEMS, READS, WRITE_PROBLEMS, WRITES, experiments_handle};
use crate::{
    Experiment, Experiments, FlagChange, FlagRule, Refresh, State,
    apply::{Command, Order},
    lookup,
    record::{Allocation, Record},
    rules::Enrolment,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, RequestContext, Scope, Typed, TypedResponse, operations,
    page::{ListRequest, Page, Position},
    show,
    table::{Operation, Reply},
};
use holdfast_experiment::Design;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// The additional scope required for an experiment with flags.
const FLAGS: Scope = Scope::new("flags:write");
/// The additional scope required to see the rules of an experiment's flags.
const FLAG_READS: Scope = Scope::new("flags:read");
const LOCAL_SDKS: &str = "Unleash and GrowthBook SDKs that evaluate locally keep the flag's own rules for all users; see `engine flags clients`.\n";
const PAGE: usize = 100;
const MAX_REASON_BYTES: usize = 1_000;

/// A request that identifies an experiment.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentName")]
pub struct Named {
    /// The experiment ID.
    pub id: String,
}

/// A plan as JSON or YAML text. A JSON object is also accepted.
#[derive(Clone, Debug, Serialize)]
pub struct PlanText(pub String);

impl<'de> Deserialize<'de> for PlanText {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<PlanText, D::Error> {
        Ok(PlanText(match Value::deserialize(from)? {
            Value::String(text) => text,
            object => object.to_string(),
        }))
    }
}

/// A request to save a plan.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentApplyRequest")]
pub struct ApplyRequest {
    /// The plan, in JSON or YAML.
    #[schemars(with = "String", extend("format" = "file"))]
    pub plan: PlanText,
}

/// A request to stop an experiment.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentStopRequest")]
pub struct StopRequest {
    /// The experiment ID.
    pub id: String,
    /// The reason, which is stored with the experiment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// A request to roll out one variant to the whole audience.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentShipRequest")]
pub struct ShipRequest {
    /// The experiment ID.
    pub id: String,
    /// The variant.
    pub variant: String,
}

/// A request to start an experiment.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentStartRequest")]
pub struct StartRequest {
    /// The experiment ID.
    id: String,
    /// The rules of the flag that the experiment replaces, as `show` numbers them: 2, or 2,3, or FLAG=2 for factors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaces: Option<String>,
}

/// A request to roll out one variant to the whole audience.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentShipRequest")]
pub struct ShipRulesRequest {
    /// The experiment ID.
    id: String,
    /// The variant.
    variant: String,
    /// The rules of the flag that the variant replaces, if they differ from those of the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaces: Option<String>,
}

/// An experiment with the users whom it enrols.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentWithEnrolment")]
pub struct WithEnrolment {
    #[serde(flatten)]
    experiment: Experiment,
    /// The users whom its flags leave to it. It requires the scope `flags:read` or `flags:write`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    enrolment: Option<Enrolment>,
}

impl WithEnrolment {
    pub(super) async fn new(
        context: &RequestContext<'_>,
        design: &Design,
        experiment: Experiment,
    ) -> Result<WithEnrolment, Problem> {
        let may_read = [FLAG_READS, FLAGS]
            .into_iter()
            .any(|scope| context.identity.check(scope).is_ok());
        let states = experiments_handle(context.parts)
            .flag_states(design)
            .await?;
        let enrolment = states.enrolment().filter(|_| may_read);
        Ok(WithEnrolment {
            experiment,
            enrolment,
        })
    }

    pub(super) fn text(&self) -> String {
        let enrolment = self.enrolment.iter();
        enrolment.fold(text(&self.experiment), |text, enrolment| {
            text + &enrolment.description + "\n"
        })
    }
}

fn text(experiment: &Experiment) -> String {
    let id = &experiment.id;
    match experiment.state {
        State::Draft => format!(
            "`{id}` is a draft; run `engine experiments start {id}` to freeze its plan and start it\n{}",
            experiment.sizing.text()
        ),
        State::Running => format!(
            "`{id}` has been running since {}\n",
            experiment.started.as_deref().unwrap_or_default()
        ),
        State::Stopped => {
            let shipped = experiment
                .shipped
                .as_ref()
                .map(|variant| format!("the shipped variant is `{variant}`\n"));
            let time = experiment.stopped.as_deref().unwrap_or_default();
            let reason = experiment.reason.as_deref().unwrap_or_default();
            format!(
                "`{id}` was stopped at {time}: {reason}\n{}",
                shipped.unwrap_or_default()
            )
        }
    }
}

/// Proposes a command. Returns the experiment, and whether the request was a replay.
async fn propose(
    context: &RequestContext<'_>,
    id: String,
    order: Order,
) -> Result<(Experiment, bool), Problem> {
    let has_flags = matches!(
        order,
        Order::Start { flags: Some(_), .. } | Order::Stop { flags: Some(_), .. }
    );
    let proposed = context
        .propose::<Experiments>(&Command { id, order })
        .await?;
    // Refresh the flags, so that the next evaluation on this node sees the change.
    if let Some(Refresh(refresh)) = context.parts.get().filter(|_| has_flags) {
        refresh().await;
    }
    Ok((proposed.outcome?.view()?, proposed.replayed))
}

async fn carry(
    context: &RequestContext<'_>,
    id: String,
    order: Order,
) -> HandlerResult<Experiment> {
    let (experiment, is_replay) = propose(context, id, order).await?;
    Ok(TypedResponse::from(experiment).replayed(is_replay))
}

/// Adds the enrolment to the result of a command. The command has taken effect, so a failed read only omits it.
async fn with_enrolment(
    context: &RequestContext<'_>,
    design: &Design,
    (experiment, is_replay): (Experiment, bool),
) -> TypedResponse<WithEnrolment> {
    let reply = WithEnrolment::new(context, design, experiment.clone()).await;
    let reply = reply.unwrap_or(WithEnrolment {
        experiment,
        enrolment: None,
    });
    TypedResponse::from(reply).replayed(is_replay)
}

/// Returns a flag change that serves variants. It requires permission to change flags, and admin permission for a
/// protected set.
pub(super) fn giving(
    context: &RequestContext<'_>,
    design: &Design,
    action: &str,
    rules: Vec<FlagRule>,
) -> Result<Option<FlagChange>, Problem> {
    let change = FlagChange::of(design, &context.identity.actor.to_string(), action);
    change
        .iter()
        .try_for_each(|_| context.identity.check(FLAGS))?;
    let is_approved = context.identity.check(Scope::ADMIN).is_ok();
    Ok(change.map(|change| FlagChange {
        rules,
        is_approved,
        ..change
    }))
}

async fn apply(context: RequestContext<'_>, request: ApplyRequest) -> HandlerResult<Experiment> {
    let (_, (experiment, is_replay)) = save(&context, request).await?;
    Ok(TypedResponse::from(experiment).replayed(is_replay))
}

async fn apply_draft(
    context: RequestContext<'_>,
    request: ApplyRequest,
) -> HandlerResult<WithEnrolment> {
    let (design, saved) = save(&context, request).await?;
    Ok(with_enrolment(&context, &design, saved).await)
}

async fn save(
    context: &RequestContext<'_>,
    request: ApplyRequest,
) -> Result<(Design, (Experiment, bool)), Problem> {
    let design =
        Design::read(&request.plan.0).map_err(|error| Problem::bad_request(error.to_string()))?;
    if ["events", "exposures"].contains(&design.plan.id.as_str()) {
        return Err(Problem::bad_request(
            "id: `events` and `exposures` are reserved, because they are used in API paths",
        ));
    }
    if design.has_flags() && design.start.is_some() {
        return Err(Problem::bad_request(
            "start: must be omitted for an experiment with a flag, which begins when it is started",
        ));
    }
    if design.has_queries() {
        // The queries run with the node's own permissions.
        context.identity.check(Scope::ADMIN)?;
        experiments_handle(context.parts)
            .check_queries(&design)
            .await?;
    }
    let plan = design.definition();
    // With its defaults filled in, the plan may exceed the size limit.
    Design::read(&plan).map_err(|error| Problem::bad_request(error.to_string()))?;
    let author = context.identity.actor.to_string();
    let saved = propose(context, design.plan.id.clone(), Order::Put { plan, author }).await?;
    Ok((design, saved))
}

async fn start(context: RequestContext<'_>, Named { id }: Named) -> HandlerResult<Experiment> {
    let (_, (experiment, is_replay)) = begin(&context, StartRequest { id, replaces: None }).await?;
    Ok(TypedResponse::from(experiment).replayed(is_replay))
}

async fn start_on_rules(
    context: RequestContext<'_>,
    request: StartRequest,
) -> HandlerResult<WithEnrolment> {
    let (design, started) = begin(&context, request).await?;
    Ok(with_enrolment(&context, &design, started).await)
}

async fn begin(
    context: &RequestContext<'_>,
    StartRequest { id, replaces }: StartRequest,
) -> Result<(Design, (Experiment, bool)), Problem> {
    let handle = experiments_handle(context.parts);
    let record = lookup::record(context.backend, &id).await?;
    handle.store()?;
    let design = record.design()?;
    let running = context
        .backend
        .read_tables(Consistency::Stale, Record::running);
    let allocation = Allocation::among(&design, &running.await?);

    // Check the permission first, because an error about the flag shows its rules.
    let mut flags = giving(context, &design, "starts", Vec::new())?;
    let named = handle.named_rules(&design, replaces.as_deref()).await?;
    let states = handle.flag_states(&design).await?;
    match (&mut flags, record.started, record.stopped) {
        (Some(change), None, _) => {
            change.rules = states.starting_rules(&named, allocation.first_slot)?
        }
        (Some(_), Some(_), None) => states.check_unchanged(&named)?,
        _ => {}
    }

    let order = Order::Start {
        plan: record.plan,
        allocation,
        flags,
    };
    let started = propose(context, id, order).await?;
    Ok((design, started))
}

async fn stop(
    context: RequestContext<'_>,
    StopRequest { id, reason }: StopRequest,
) -> Result<TypedResponse<Experiment>, Problem> {
    let design = lookup::started(context.backend, &id).await?.design()?;
    let actor = context.identity.actor.to_string();
    let reason = reason.unwrap_or_else(|| "manual stop".to_owned());
    if reason.len() > MAX_REASON_BYTES {
        return Err(Problem::bad_request(format!(
            "reason: must not exceed {MAX_REASON_BYTES} bytes"
        )));
    }
    let flags = FlagChange::of(&design, &actor, "is stopped");
    carry(
        &context,
        id,
        Order::Stop {
            reason,
            shipped: None,
            is_automatic: false,
            flags,
        },
    )
    .await
}

async fn ship(
    context: RequestContext<'_>,
    ShipRequest { id, variant }: ShipRequest,
) -> HandlerResult<Experiment> {
    ship_on_rules(
        context,
        ShipRulesRequest {
            id,
            variant,
            replaces: None,
        },
    )
    .await
}

async fn ship_on_rules(
    context: RequestContext<'_>,
    ShipRulesRequest {
        id,
        variant,
        replaces,
    }: ShipRulesRequest,
) -> HandlerResult<Experiment> {
    let handle = experiments_handle(context.parts);
    let record = lookup::started(context.backend, &id).await?;
    let design = record.design()?;

    let mut flags = giving(&context, &design, &format!("ships {variant}"), Vec::new())?;
    let named = handle.named_rules(&design, replaces.as_deref()).await?;
    // Shipping the same variant again changes nothing, however the flag has changed since.
    if record.shipped.as_ref() != Some(&variant) {
        let rules = handle
            .flag_states(&design)
            .await?
            .shipping_rules(&named, &variant)?;
        flags = flags.map(|change| FlagChange { rules, ..change });
    }

    let order = Order::Stop {
        reason: "a variant was shipped".to_owned(),
        shipped: Some(variant),
        is_automatic: false,
        flags,
    };
    carry(&context, id, order).await
}

async fn delete(
    context: RequestContext<'_>,
    Named { id }: Named,
) -> Result<TypedResponse<Experiment>, Problem> {
    carry(&context, id, Order::Delete).await
}

/// Describes a mutating operation that returns the experiment.
pub(super) const fn changing<T: Typed>(
    method: Method,
    id: &'static str,
    summary: &'static str,
) -> Operation {
    let reply = Reply::json::<T::Reply>("The experiment.");
    Operation::change::<T>(method, id, WRITES, summary, reply).with_errors(WRITE_PROBLEMS)
}

operations! {
    Apply: ApplyRequest => Experiment, at "/v1/experiments", by apply,
        changing::<Self>(Method::POST, "experimentsApply", "Validate a plan and save it as a draft")
            .with_body::<Self>("The plan.").verb("apply", &[("plan", "")]), show: text;

    Delete: Named => Experiment, at "/v1/experiments/{id}", by delete,
        changing::<Self>(Method::DELETE, "experimentsDelete", "Delete a draft").verb("delete", &[]),
        show: |experiment| format!("deleted draft `{}`\n", experiment.id);

    Start: Named => Experiment, at "/v1/experiments/{id}/start", by start,
        changing::<Self>(Method::POST, "experimentsStart", "Freeze the plan and start assigning variants through its flags").verb("start", &[]),
        show: text;

    /// Saves a draft, and returns whom it would enrol. It serves the route of [`Apply`].
    ApplyDraft: ApplyRequest => WithEnrolment, at Apply::PATH, by apply_draft,
        changing::<Self>(Method::POST, "experimentsApply", "Validate a plan, save it as a draft, and show whom it would enrol")
            .with_body::<Self>("The plan.").verb("apply", &[("plan", "")]), show: WithEnrolment::text;

    /// Starts an experiment on some rules of its flags. It serves the route of [`Start`].
    StartOnRules: StartRequest => WithEnrolment, at Start::PATH, by start_on_rules,
        changing::<Self>(Method::POST, "experimentsStart", "Freeze the plan and start assigning variants through its flags").verb("start", &[]),
        show: |reply| reply.text() + if reply.experiment.plan.flag.is_some() { LOCAL_SDKS } else { "" };

    /// Ships a variant to the users of some rules. It serves the route of [`Ship`].
    ShipOnRules: ShipRulesRequest => Experiment, at Ship::PATH, by ship_on_rules,
        changing::<Self>(Method::POST, "experimentsShip", "Stop an experiment and roll out one variant to its whole audience")
            .with_body::<Self>("The variant.").verb("ship", &[("variant", "")]), show: text;

    Stop: StopRequest => Experiment, at "/v1/experiments/{id}/stop", by stop,
        changing::<Self>(Method::POST, "experimentsStop", "Stop an experiment and restore the previous rules of its flags")
            .with_body::<Self>("The reason.").verb("stop", &[]), show: text;

    Ship: ShipRequest => Experiment, at "/v1/experiments/{id}/ship", by ship,
        changing::<Self>(Method::POST, "experimentsShip", "Stop an experiment and roll out one variant to its whole audience")
            .with_body::<Self>("The variant.").verb("ship", &[("variant", "")]), show: text;

    /// Returns an experiment. The route also sends its phases and its whole plan, which this type omits.
    Get: Named => Experiment, at "/v1/experiments/{id}", by get,
        Operation::read::<Self>(
            "experimentsGet",
            READS,
            "Show an experiment and its plan",
            "The experiment.",
        )
        .with_errors(READ_PROBLEMS)
        .verb("show", &[]),
        show: show_get;

    /// Lists the experiments.
    List: ListRequest => Page<Experiment>, at "/v1/experiments", by list,
        Operation::read::<Self>(
            "experimentsList",
            READS,
            "List experiments",
            "A page of experiments, ordered by ID.",
        )
        .with_errors(READ_PROBLEMS)
        .verb("list", &[]),
        header: "ID\tSTATE\tSTARTED\tSTOPPED\tSHIPPED",
        show: show_list;
}

async fn get(context: RequestContext<'_>, request: Named) -> HandlerResult<Experiment> {
    Ok(lookup::record(context.backend, &request.id)
        .await?
        .view()?
        .into())
}

fn show_get(reply: &Experiment) -> String {
    format!(
        "{}{}\n",
        text(reply),
        serde_json::to_string_pretty(&reply.plan).expect("a plan encodes")
    )
}

#[derive(Serialize, Deserialize)]
struct After(String);

impl Position for After {
    const LIST: u8 = 27;
}

async fn list(
    context: RequestContext<'_>,
    request: ListRequest,
) -> HandlerResult<Page<Experiment>> {
    let read = |tables: holdfast_tables::Reader<'_>, after: Option<After>, limit| {
        Record::page(
            tables,
            &after.map(|after| after.0).unwrap_or_default(),
            limit,
        )
    };
    let (records, next) = context
        .list(&request, PAGE, read, |record| After(record.id.clone()))
        .await?;
    Ok(Page::response((
        records
            .into_iter()
            .map(Record::view)
            .collect::<Result<_, _>>()?,
        next,
    )))
}

fn show_list(reply: &Page<Experiment>) -> String {
    show::columns(
        &reply.items,
        &["id", "state", "started", "stopped", "shipped"],
    )
}
