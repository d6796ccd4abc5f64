//! Linearizable reads of a set that is not being changed, compared with its model.

use super::{
    generate::{self, definition},
    model::{
        Format, evaluate, flags,
        sets::{Content, LIMIT, Set},
        values::{items, text},
    },
};
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Effect};
use holdfast_harness::{
    expect::{Checked, expect_equal, require},
    rest::{RestClient, expect_fields},
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The number of users that a comparison without contexts generates.
const SYNTHETIC_USERS: usize = 1_000;

pub(super) async fn show(
    client: &RestClient,
    name: &str,
    set: &Set,
    version: Option<u64>,
) -> Checked {
    let query = version.map_or(String::new(), |version| format!("&version={version}"));
    let response = client
        .get(format!("/v1/flags/definition?set={name}{query}"))
        .await?;
    let number = version.unwrap_or(set.version());
    let Some(version) = set.retained(number) else {
        return response.expect(Err(ProblemKind::NotFound)).map(drop);
    };

    let reply = response.expect(Ok(json!({"set": name, "version": number})))?;
    expect_content(
        &format!("version {number} of `{name}`"),
        &version.content,
        &reply,
    )
}

/// Checks the `definition` of a response.
pub(super) fn expect_content(subject: &str, expected: &Content, reply: &Value) -> Checked {
    let actual = text(&reply["definition"]);
    let is_equal = if expected.reformatted.is_empty() {
        actual == definition(expected)
    } else {
        serde_json::from_str::<Value>(&actual).is_ok_and(|file| file == expected.file)
    };
    require(is_equal, "recall", || {
        format!("{subject}: expected {}, got {actual}", expected.file)
    })
}

pub(super) async fn history(client: &RestClient, name: &str, set: &Set, limit: u64) -> Checked {
    let target = format!("/v1/flags/history?set={name}&limit={limit}");
    let listed = client.list(&target, "versions").await?;
    let retained = set.versions.iter().enumerate().rev().take(LIMIT as usize);
    expect_equal(
        "recall",
        format!("the number of versions of `{name}`"),
        retained.len(),
        listed.len(),
    )?;

    for ((index, version), actual) in retained.zip(&listed) {
        let expected =
            json!({"version": index + 1, "author": version.author, "note": version.note});
        expect_fields(
            "recall",
            format!("version {} in the history of `{name}`", index + 1),
            &expected,
            actual,
        )?;
    }
    Ok(())
}

pub(super) async fn drafts(client: &RestClient, name: &str, set: &Set) -> Checked {
    let reply = client.get("/v1/flags/drafts").await?.body()?;
    let listed = Vec::from_iter(
        items(&reply["drafts"])
            .iter()
            .filter(|draft| draft["set"] == name),
    );
    expect_equal(
        "recall",
        format!("the number of drafts of `{name}`"),
        set.drafts.len(),
        listed.len(),
    )?;

    for (draft, actual) in set.drafts.iter().zip(listed) {
        expect_fields(
            "recall",
            format!("draft {} of `{name}`", draft.number),
            &set.describe(draft),
            actual,
        )?;
    }
    Ok(())
}

pub(super) async fn review(client: &RestClient, set: &Set, number: u64) -> Checked {
    let response = client.get(format!("/v1/flags/drafts/{number}")).await?;
    let Some(draft) = set.draft(number) else {
        return response.expect(Err(ProblemKind::NotFound)).map(drop);
    };

    let reply = response.body()?;
    let subject = format!("draft {number}");
    expect_fields("recall", &subject, &set.describe(draft), &reply["draft"])?;
    expect_content(&subject, &draft.content, &reply)?;
    expect_difference(set, &draft.content, &[], &reply["difference"])
}

pub(super) async fn diff(
    client: &RestClient,
    name: &str,
    set: &Set,
    new: &Content,
    rng: &mut SeededRng,
) -> Checked {
    let contexts = Vec::from_iter((0..rng.range(0, 10)).map(|_| generate::context(rng)));
    let body = json!({"set": name, "definition": definition(new), "contexts": contexts});
    let call = Call::new(Method::POST, "/v1/flags/diff", Effect::Read).json(&body);
    expect_difference(set, new, &contexts, &client.send(&call).await?.body()?)
}

/// Checks which flags differ. If there are contexts, also checks whose variant changes.
fn expect_difference(set: &Set, new: &Content, contexts: &[Value], reply: &Value) -> Checked {
    let count = if contexts.is_empty() {
        SYNTHETIC_USERS
    } else {
        contexts.len()
    };
    expect_fields("answers", "diff", &json!({ "contexts": count }), reply)?;

    let old = set.content().unwrap_or_else(|| Content::new(json!({})));
    let old_flags = flags(&old.file);
    let new_flags = flags(&new.file);
    let is_flagd = [&old.file, &new.file].map(Format::of) == [Format::Flagd; 2];
    for key in BTreeSet::from_iter(old_flags.keys().chain(new_flags.keys())) {
        let mut listed = items(&reply["flags"]).iter();
        let actual = listed
            .find(|entry| entry["flag"] == *key)
            .unwrap_or(&Value::Null);
        let mut expected = match (old_flags.get(key), new_flags.get(key)) {
            (None, _) => json!({"change": "added", "moves": []}),
            (_, None) => json!({"change": "removed", "moves": []}),
            (before, after) if before != after => json!({"change": "changed"}),
            _ if *old == *new => json!({"change": null}),
            _ => json!({}),
        };
        if is_flagd && !contexts.is_empty() && expected.get("moves").is_none() {
            let moves = moves(&old.file, &new.file, key, contexts);
            if !moves.is_empty() || !actual.is_null() {
                expected["moves"] = moves.into();
            }
        }
        expect_fields("answers", format!("diff of `{key}`"), &expected, actual)?;
    }
    Ok(())
}

fn moves(old: &Value, new: &Value, key: &str, contexts: &[Value]) -> Vec<Value> {
    let label = |result: &Value| match result["variant"].as_str() {
        Some(variant) => variant.to_owned(),
        None => text(&result["reason"]).replace("ERROR", "GENERAL"),
    };
    let mut groups: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    for context in contexts {
        let [from, to] = [old, new].map(|file| evaluate(file, key, context).unwrap_or_default());
        if from["variant"] != to["variant"] {
            groups
                .entry((label(&from), label(&to)))
                .or_default()
                .push(context);
        }
    }
    let groups = groups.into_iter();
    groups
        .map(|((from, to), group)| json!({"from": from, "to": to, "count": group.len(), "example": group[0]}))
        .collect()
}
