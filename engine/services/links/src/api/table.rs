//! The link checker's part of the route table.

use super::types::{JobEvent, JobReply, JobsReply, LinksReport, NewJobRequest, ResultsReply};
use super::{events, report};
use crate::{CheckJob, Links, PackedLinks};
use holdfast_api::{
    ProblemKind as P, Scope,
    backend::{COMMAND, READ},
    table::{
        Access, BodyLimit, Caching, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody, Routes, Run, schema_of,
    },
};
use http::Method;

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "links",
    about: "The broken-link checker. A job crawls a site, checks each distinct target once, and records a result for every \
     link on every page. Timestamps are RFC 3339 strings.",
    paths: &[
        Path {
            template: "/v1/links/jobs",
            label: "links-jobs",
            parameters: &[],
            operations: &[LIST, CREATE],
        },
        Path {
            template: "/v1/links/jobs/{id}",
            label: "links-job",
            parameters: &[JOB],
            operations: &[GET, DELETE],
        },
        Path {
            template: "/v1/links/jobs/{id}/cancel",
            label: "links-cancel",
            parameters: &[JOB],
            operations: &[CANCEL],
        },
        Path {
            template: "/v1/links/jobs/{id}/resume",
            label: "links-resume",
            parameters: &[JOB],
            operations: &[RESUME],
        },
        Path {
            template: "/v1/links/jobs/{id}/results",
            label: "links-results",
            parameters: &[JOB],
            operations: &[RESULTS],
        },
        Path {
            template: "/v1/links/jobs/{id}/report",
            label: "links-report",
            parameters: &[JOB],
            operations: &[REPORT],
        },
        Path {
            template: "/v1/links/jobs/{id}/events",
            label: "links-events",
            parameters: &[JOB],
            operations: &[EVENTS],
        },
    ],
    tables: Some(|services| {
        services
            .with(Links)
            .with(PackedLinks)
            .coupled(&[holdfast_tables::OUTBOX, "links"])
    }),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const JOB: Parameter = Parameter {
    name: "id",
    location: ParameterLocation::Path,
    kind: Kind::Digits(32),
    about: "The job ID: 32 hexadecimal digits.",
};
const IF_MATCH: Parameter = Parameter::header(
    "If-Match",
    "Apply the request only if the job has this `ETag` (RFC 9110, §13.1.1). The progress of a running job does not \
     affect the match.",
);
const IF_NONE_MATCH: Parameter = Parameter::header(
    "If-None-Match",
    "Return the job only if its `ETag` differs from this one (RFC 9110, §13.1.2).",
);
const IDEMPOTENCY_KEY: Parameter = Parameter::header(
    "Idempotency-Key",
    "A unique key for this request. A retry with the same key is not executed again; it returns the original outcome \
     with `Idempotent-Replayed: true`. Keys are retained for one day.",
);
const FILTER: Parameter = Parameter::query(
    "filter",
    Kind::Choice(&[
        "all",
        "broken",
        "newly_broken",
        "alive",
        "moved",
        "dead",
        "blocked",
        "throttled",
        "flaky",
        "fragment_missing",
        "soft404",
        "redirect_loop",
        "tls_problem",
        "unverifiable",
    ]),
    "Return only broken links, links newly broken since the previous run, or links with the given verdict.",
);
const LAST_EVENT_ID: Parameter = Parameter::header(
    "Last-Event-ID",
    "The ID of the last event received. If that was the final event, the response is 204. Otherwise it has no effect, \
     because every event carries the full state.",
);

const ETAG: (&str, &str) = (
    "ETag",
    "The job's version and, while it is running, its progress, as a quoted string.",
);
const NAMED: &[P] = &[P::NotFound];
const CHANGED: &[P] = &[
    P::NotFound,
    P::PreconditionFailed,
    P::WrongStatus,
    P::ReadTimeout,
];
const STREAMED: &[P] = &[P::NotFound, P::Overloaded, P::Unavailable];

const LIST: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "linksListJobs",
    summary: "List jobs, newest first",
    access: Access::Scope(Scope::LINKS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[Parameter::LIMIT, Parameter::CURSOR, Parameter::CONSISTENCY],
    request: None,
    reply: Reply::json::<JobsReply>("A page of jobs."),
    errors: &[&[P::InvalidCursor], READ],
    run: |call| Box::pin(super::list_jobs(call)),
};

const CREATE: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "linksCreateJob",
    summary: "Create a link check job",
    access: Access::Scope(Scope::LINKS_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[IDEMPOTENCY_KEY],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<NewJobRequest>()),
        limit: BodyLimit::Body,
        about: "The site, the options and the schedule.",
    }),
    reply: Reply {
        status: 201,
        about: "The job was created and queued.",
        content: Content::Json(schema_of::<CheckJob>()),
        headers: &[ETAG, ("Location", "The URL of the job.")],
        caching: Caching::No,
    },
    errors: &[&[P::QuotaReached], COMMAND],
    run: |call| Box::pin(super::create_job(call)),
};

const GET: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "linksGetJob",
    summary: "Show a job and its result counts",
    access: Access::Scope(Scope::LINKS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[Parameter::CONSISTENCY, IF_NONE_MATCH],
    request: None,
    reply: Reply {
        headers: &[ETAG],
        caching: Caching::ByTag,
        ..Reply::json::<JobReply>("The job.")
    },
    errors: &[NAMED, &[P::PreconditionFailed], READ],
    run: |call| Box::pin(super::get_job(call)),
};

const DELETE: Operation = Operation {
    method: Method::DELETE,
    head: Head::No,
    id: "linksDeleteJob",
    summary: "Delete a job that has ended, and its results",
    access: Access::Scope(Scope::LINKS_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[IF_MATCH, IDEMPOTENCY_KEY],
    request: None,
    reply: Reply::nothing("The job was deleted."),
    errors: &[CHANGED, COMMAND],
    run: |call| Box::pin(super::delete_job(call)),
};

/// Defines an operation that changes a job's state and returns the job.
const fn act(
    (id, summary): (&'static str, &'static str),
    about: &'static str,
    run: Run,
) -> Operation {
    Operation {
        method: Method::POST,
        head: Head::No,
        id,
        summary,
        access: Access::Scope(Scope::LINKS_WRITE),
        effect: Effect::Change,
        types: None,
        parameters: &[IF_MATCH, IDEMPOTENCY_KEY],
        request: None,
        reply: Reply {
            headers: &[ETAG],
            ..Reply::json::<CheckJob>(about)
        },
        errors: &[CHANGED, COMMAND],
        run,
    }
}

const CANCEL: Operation = act(
    ("linksCancelJob", "Cancel a job; its results are kept"),
    "The job was cancelled.",
    |call| Box::pin(super::cancel_job(call)),
);

const RESUME: Operation = act(
    ("linksResumeJob", "Resume a cancelled or failed job"),
    "The job was resumed.",
    |call| Box::pin(super::resume_job(call)),
);

const RESULTS: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "linksListResults",
    summary: "List a job's results",
    access: Access::Scope(Scope::LINKS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[
        FILTER,
        Parameter::LIMIT,
        Parameter::CURSOR,
        Parameter::CONSISTENCY,
    ],
    request: None,
    reply: Reply::json::<ResultsReply>("A page of results."),
    errors: &[NAMED, &[P::InvalidCursor], READ],
    run: |call| Box::pin(super::list_results(call)),
};

const REPORT: Operation = Operation {
    method: Method::GET,
    head: Head::No,
    id: "linksReport",
    summary: "Export a job's results as a report",
    access: Access::Scope(Scope::LINKS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[
        Parameter::query(
            "format",
            Kind::Choice(&["json", "html", "text", "csv", "jsonl", "sarif", "junit"]),
            "The report format. If omitted, it is negotiated from `Accept`.",
        ),
        FILTER,
        Parameter::CONSISTENCY,
    ],
    request: None,
    reply: Reply {
        status: 200,
        about: "The report. The connection is aborted if the report cannot be completed.",
        content: Content::Formats {
            json: schema_of::<LinksReport>(),
            others: &REPORTS,
        },
        headers: &[(
            "Content-Disposition",
            "A suggested file name for the report.",
        )],
        caching: Caching::No,
    },
    errors: &[STREAMED, &[P::NotAcceptable], READ],
    run: |call| Box::pin(report::links_report(call)),
};

const EVENTS: Operation = Operation {
    method: Method::GET,
    head: Head::No,
    id: "linksEvents",
    summary: "Stream a job's progress events",
    access: Access::Scope(Scope::LINKS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[LAST_EVENT_ID],
    request: None,
    reply: Reply {
        status: 200,
        about: "Events: `progress` with the current job, at most five per second; `end` with the final job; `deleted`; and \
         `closing` when the node is stopping and the client should reconnect to another node.",
        content: Content::Events(schema_of::<JobEvent>()),
        headers: &[],
        caching: Caching::No,
    },
    errors: &[STREAMED, READ],
    run: |call| Box::pin(events::links_events(call)),
};

/// The media types of the other report formats besides JSON, as in
/// [`Format::media_type`](crate::report::Format::media_type) but without parameters.
const REPORTS: [&str; 6] = [
    "text/html",
    "text/plain",
    "text/csv",
    "application/x-ndjson",
    "application/sarif+json",
    "application/xml",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Verdict, report::Format};

    #[test]
    fn parameter_choices_match_all_verdicts_and_formats() {
        let Kind::Choice(filters) = FILTER.kind else {
            panic!("a choice");
        };
        assert_eq!(filters[3..], Verdict::ALL.map(Verdict::name));
        let Kind::Choice(formats) = REPORT.parameters[0].kind else {
            panic!("a choice");
        };
        assert_eq!(formats, Format::ALL.map(Format::name));
    }

    #[test]
    fn api_description_lists_every_report_media_type() {
        let types = Format::ALL.map(|format| format.media_type().split(';').next());
        let others: Vec<&str> = types.into_iter().flatten().collect();
        assert_eq!(others[0], "application/json");
        assert_eq!(others[1..], REPORTS);
    }
}
