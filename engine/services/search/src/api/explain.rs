//! Explains the scores of a search's hits.

use super::{
    READ_ERRORS,
    query::{Detail, FindRequest, search},
};
use crate::scopes::READS;
use holdfast_api::{HandlerResult, Problem, RequestContext, operations, table::Operation};
use holdfast_fulltext::Explanation;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of hits that one request explains.
const MAX_EXPLAINED: usize = 100;

/// The explained scores of a page of hits.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SearchExplanations")]
pub struct ExplainReply {
    /// The hits, in the order of the search.
    hits: Vec<ExplainedHit>,
}

/// A hit and the computation of its score.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SearchExplainedHit")]
struct ExplainedHit {
    /// The document id.
    id: String,
    /// The score, followed by its components, depth first.
    terms: Vec<ScoreTerm>,
}

/// A component of a score.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SearchScoreTerm")]
struct ScoreTerm {
    /// The nesting level; 0 for the score itself.
    depth: usize,
    /// The value.
    value: f32,
    /// The meaning of the value.
    description: String,
}

operations! {
    /// Explains scores.
    Explain: FindRequest => ExplainReply, at "/v1/search/indexes/{index}/explanation", by explain,
        Operation::read::<Self>("searchExplain", READS, "Explain the scores of a search's hits", "The explanations.")
            .with_errors(READ_ERRORS)
            .verb("explain", &[("q", "")]),
        show: show_explanations;
}

async fn explain(context: RequestContext<'_>, request: FindRequest) -> HandlerResult<ExplainReply> {
    if request.size.is_some_and(|size| size > MAX_EXPLAINED) {
        let detail = format!("`size` must be at most {MAX_EXPLAINED} for an explanation");
        return Err(Problem::bad_request(detail));
    }
    if request.facets.is_some() || request.facet_size.is_some() {
        return Err(Problem::bad_request(
            "an explanation has no `facets` or `facet_size`",
        ));
    }

    let (page, explanations) = search(&context, request, Detail::Explanations).await?;
    let hits = page
        .hits
        .into_iter()
        .zip(explanations)
        .map(|(hit, explanation)| {
            let mut terms = Vec::new();
            if let Some(explanation) = explanation {
                flatten(explanation, 0, &mut terms);
            }
            ExplainedHit { id: hit.id, terms }
        });
    Ok(ExplainReply {
        hits: hits.collect(),
    }
    .into())
}

fn flatten(explanation: Explanation, depth: usize, terms: &mut Vec<ScoreTerm>) {
    terms.push(ScoreTerm {
        depth,
        value: explanation.value,
        description: explanation.description,
    });
    for detail in explanation.details {
        flatten(detail, depth + 1, terms);
    }
}

fn show_explanations(reply: &ExplainReply) -> String {
    let line = |term: &ScoreTerm| {
        format!(
            "{}{} = {}",
            "  ".repeat(term.depth + 1),
            term.value,
            term.description
        )
    };
    let lines = reply.hits.iter().flat_map(|hit| {
        [hit.id.clone()]
            .into_iter()
            .chain(hit.terms.iter().map(line))
    });
    lines
        .map(|line| line.replace(char::is_control, " ") + "\n")
        .collect()
}
