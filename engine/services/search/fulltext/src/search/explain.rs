//! Explains how a score is computed.

use super::{
    Address, Clause, Restriction, View,
    plan::{Plan, Weight},
};
use crate::{Error, part::Part};
use holdfast_lucene::{Occur, Query};
use serde::Serialize;
use tantivy::fieldnorm::FieldNormReader;

/// A value, and the values from which it is computed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Explanation {
    /// The value.
    pub value: f32,
    /// A description of the value.
    pub description: String,
    /// The components of the value.
    pub details: Vec<Explanation>,
}

fn explanation(
    value: f32,
    description: impl Into<String>,
    details: Vec<Explanation>,
) -> Explanation {
    Explanation {
        value,
        description: description.into(),
        details,
    }
}

impl View {
    /// Explains the score of a document. Returns `None` if it does not exist or does not match.
    pub fn explain(&self, query: &Query, id: &str) -> Result<Option<Explanation>, Error> {
        self.explain_clause(&query.clone().into(), id)
    }

    /// Like [`explain`](Self::explain), for a clause.
    pub fn explain_clause(&self, clause: &Clause, id: &str) -> Result<Option<Explanation>, Error> {
        let Some((part_index, doc)) = self.find(id)? else {
            return Ok(None);
        };
        let address = Address {
            view: 0,
            part: part_index as u16,
            doc,
        };
        match &self.restriction {
            Restriction::Filter(filter) if self.explain_at(filter, address)?.is_none() => Ok(None),
            _ => self.explain_at(clause, address),
        }
    }

    /// Explains the score of the document or nested object at an address in this view.
    pub fn explain_at(
        &self,
        clause: &Clause,
        address: Address,
    ) -> Result<Option<Explanation>, Error> {
        self.explain_plan(
            &Plan::of_clause(self, clause, Some(1.0))?,
            address.part.into(),
            address.doc,
        )
    }

    fn explain_plan(
        &self,
        plan: &Plan<'_>,
        part_index: usize,
        doc: u32,
    ) -> Result<Option<Explanation>, Error> {
        let part = &self.parts[part_index].0;
        let Some(mut cursor) = plan.cursor(part_index, part)? else {
            return Ok(None);
        };
        if cursor.seek(doc) != doc {
            return Ok(None);
        }
        let (description, inner): (String, Vec<&Plan<'_>>) = match plan {
            Plan::Terms(weight, _) | Plan::Phrase(weight, ..) => {
                return Ok(Some(weight.explain(part, doc, cursor.frequency())));
            }
            Plan::Bool(clauses, _) => {
                let scored = clauses
                    .iter()
                    .filter(|(occur, _)| matches!(occur, Occur::Must | Occur::Should));
                ("sum of:".into(), scored.map(|(_, plan)| plan).collect())
            }
            Plan::Best(plans, others) => (
                format!("max plus {others} times others of:"),
                plans.iter().collect(),
            ),
            Plan::Set(slot, ..) => (
                format!(
                    "constant score for a match in {}",
                    self.definition.fields()[*slot].name
                ),
                Vec::new(),
            ),
            Plan::Scored(scored, _) => (format!("score of [{}]", scored.description), Vec::new()),
            Plan::Nothing | Plan::All(_) | Plan::Constant(..) => {
                ("constant score".into(), Vec::new())
            }
        };
        let details = inner
            .into_iter()
            .filter_map(|plan| self.explain_plan(plan, part_index, doc).transpose());
        Ok(Some(explanation(
            cursor.score(),
            description,
            details.collect::<Result<_, _>>()?,
        )))
    }
}

impl Weight<'_> {
    fn explain(&self, part: &Part, doc: u32, frequency: f32) -> Explanation {
        let bm25 = self.within(part);
        let average = self.statistics.average;
        let (k1, b) = self.field.bm25;
        let length = FieldNormReader::id_to_fieldnorm(bm25.norm(doc)) as f32;
        let fact = |value, description: &str| explanation(value, description, Vec::new());
        let mut counts: Vec<_> = self
            .counts
            .iter()
            .map(|count| fact(*count as f32, "n, number of documents containing the term"))
            .collect();
        counts.push(fact(
            self.statistics.documents as f32,
            "N, number of documents with the field",
        ));
        let lengths = vec![
            fact(frequency, "freq, occurrences in this document"),
            fact(k1, "k1"),
            fact(b, "b"),
            fact(length, "dl, length of the field, rounded above 40"),
            fact(average, "avgdl, average length of the field"),
        ];
        let factors = vec![
            fact(self.boost, "boost"),
            explanation(
                self.idf,
                "idf, the sum of ln(1 + (N - n + 0.5) / (n + 0.5)) with:",
                counts,
            ),
            explanation(
                frequency / (frequency + k1 * (1.0 - b + b * length / average)),
                "tf, freq / (freq + k1 * (1 - b + b * dl / avgdl)) with:",
                lengths,
            ),
        ];
        let query = self
            .field
            .test(self.test.clone().into_owned())
            .canonical("");
        explanation(
            bm25.score(doc, frequency),
            format!("weight({query}), product of:"),
            factors,
        )
    }
}
