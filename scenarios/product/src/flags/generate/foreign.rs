//! Generates files in the formats of Unleash and GrowthBook.

use super::{AGES, FLAGS, GROUPS, PLANS, TIMES, VERSIONS, subset};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

fn several(
    rng: &mut SeededRng,
    max: u64,
    mut generate: impl FnMut(&mut SeededRng) -> Value,
) -> Value {
    (0..rng.range(0, max + 1)).map(|_| generate(rng)).collect()
}

pub(super) fn unleash(rng: &mut SeededRng) -> Value {
    let names = subset(rng, &FLAGS, 0.7);
    let mut features = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let mut feature = json!({
            "name": name,
            "enabled": rng.chance(0.85),
            "strategies": several(rng, 2, |rng| strategy(rng, name)),
        });
        if rng.chance(0.4) {
            feature["variants"] = variants(rng);
        }
        if index > 0 && rng.chance(0.35) {
            let mut parent = json!({"feature": rng.pick(&names[..index])});
            match rng.range(0, 3) {
                0 => parent["enabled"] = false.into(),
                1 => parent["variants"] = json!(["a", "c"]),
                _ => {}
            }
            feature["dependencies"] = json!([parent]);
        }
        features.push(feature);
    }

    let segments = [1, 2].map(|id| json!({"id": id, "constraints": [constraint(rng)]}));
    json!({"version": 2, "features": features, "segments": segments})
}

fn strategy(rng: &mut SeededRng, feature: &str) -> Value {
    let share = rng.range(0, 101).to_string();
    let group = *rng.pick(&[feature, "launch"]);
    let (name, parameters) = match rng.range(0, 9) {
        0 => ("userWithId", json!({"userIds": "user-1, user-2,user-3,u1"})),
        1 => (
            "remoteAddress",
            json!({"IPs": "192.0.2.0/25, 198.51.100.7"}),
        ),
        2 => (
            "gradualRolloutUserId",
            json!({"percentage": share, "groupId": group}),
        ),
        3 => (
            "gradualRolloutSessionId",
            json!({"percentage": share, "groupId": group}),
        ),
        4..7 => {
            let stickiness = rng.pick(&["default", "userId", "sessionId", "email"]);
            let parameters = json!({"rollout": share, "groupId": group, "stickiness": stickiness});
            ("flexibleRollout", parameters)
        }
        _ => ("default", json!({})),
    };

    let mut strategy = json!({
        "name": name,
        "parameters": parameters,
        "constraints": several(rng, 1, constraint),
        "segments": subset(rng, &[1, 2], 0.2),
    });
    if rng.chance(0.25) {
        strategy["variants"] = variants(rng);
    }
    strategy
}

fn variants(rng: &mut SeededRng) -> Value {
    let mut variants = json!([
        {"name": "a", "payload": {"type": "string", "value": "7"}},
        {"name": "b", "payload": {"type": "number", "value": "7"}},
        {"name": "c", "payload": {"type": "json", "value": "{\"size\":7}"}},
        {"name": "d"},
    ]);
    let stickiness = rng.pick(&["default", "sessionId"]);
    for index in 0..4 {
        variants[index]["weight"] = rng.range(u64::from(index == 0), 4).into();
        variants[index]["stickiness"] = json!(stickiness);
    }
    if rng.chance(0.3) {
        variants[2]["overrides"] = json!([{"contextName": "plan", "values": ["pro"]}]);
    }
    variants
}

fn constraint(rng: &mut SeededRng) -> Value {
    let comparison = rng.pick(&["EQ", "GT", "LT", "GTE", "LTE"]);
    let (field, operator, value) = match rng.range(0, 5) {
        0 => (
            "plan",
            rng.pick(&["IN", "NOT_IN"]).to_string(),
            json!([rng.pick(&PLANS), "trial"]),
        ),
        1 => {
            let part = rng.pick(&["STARTS_WITH", "ENDS_WITH", "CONTAINS"]);
            (
                "email",
                format!("STR_{part}"),
                json!(["ann", "Example.org"]),
            )
        }
        2 => (
            "age",
            format!("NUM_{comparison}"),
            json!(rng.pick(&AGES).to_string()),
        ),
        3 => (
            "version",
            format!("SEMVER_{comparison}"),
            json!(rng.pick(&VERSIONS)),
        ),
        _ => {
            let side = rng.pick(&["BEFORE", "AFTER"]);
            (
                "currentTime",
                format!("DATE_{side}"),
                json!(rng.pick(&TIMES)),
            )
        }
    };
    let member = if value.is_array() { "values" } else { "value" };
    json!({
        "contextName": field,
        "operator": operator,
        member: value,
        "inverted": rng.chance(0.3),
        "caseInsensitive": field == "email" && rng.chance(0.5),
    })
}

pub(super) fn growthbook(rng: &mut SeededRng) -> Value {
    let names = subset(rng, &FLAGS, 0.7);
    let mut file = json!({"features": {}, "savedGroups": {"paying": ["pro", "team"]}});
    for (index, name) in names.iter().enumerate() {
        file["features"][name] = json!({
            "defaultValue": rng.chance(0.85).then_some("usual"),
            "rules": several(rng, 3, |rng| rule(rng, &names[..index])),
        });
    }
    file
}

fn rule(rng: &mut SeededRng, parents: &[&str]) -> Value {
    let value = rng.pick(&["x", "y", "z"]);
    let share = *rng.pick(&[0.0, 0.25, 0.5, 0.75, 1.0]);
    let mut rule = match rng.range(0, 7) {
        0 => json!({"force": value, "coverage": share}),
        1 => json!({"force": value, "range": [0.25, share], "seed": "launch"}),
        2 => json!({"variations": ["x", "y", "z"], "key": "trial", "coverage": share}),
        3 => {
            json!({"variations": ["x", "y"], "weights": [0.25, 0.75], "meta": [{"passthrough": true}, {}]})
        }
        4 => {
            json!({"variations": ["y", "z"], "key": "trial", "seed": "other", "namespace": ["pricing", 0.25, 0.75]})
        }
        _ => json!({ "force": value }),
    };

    if rng.chance(0.6) {
        rule["condition"] = condition(rng);
    }
    if rng.chance(0.5) {
        rule["hashVersion"] = rng.range(1, 3).into();
    }
    if rng.chance(0.3) {
        rule["hashAttribute"] = "sessionId".into();
    }
    if rule.get("namespace").is_none() && rng.chance(0.15) {
        rule["filters"] = json!([{"seed": "holdout", "ranges": [[0.0, 0.25], [0.5, 0.75]]}]);
    }
    if !parents.is_empty() && rng.chance(0.3) {
        let condition = json!({"value": {"$in": ["usual", value]}});
        let parent =
            json!({"id": rng.pick(parents), "condition": condition, "gate": rng.chance(0.5)});
        rule["parentConditions"] = json!([parent]);
    }
    rule
}

fn condition(rng: &mut SeededRng) -> Value {
    match rng.range(0, 8) {
        0..3 => json!({*rng.pick(&["$and", "$or", "$nor"]): [test(rng), test(rng)]}),
        3 => json!({"$not": test(rng)}),
        _ => test(rng),
    }
}

fn test(rng: &mut SeededRng) -> Value {
    let order = rng.pick(&["lt", "lte", "gt", "gte", "eq"]);
    let plan = rng.pick(&PLANS);
    match rng.range(0, 11) {
        0 => json!({ "plan": plan }),
        1 => json!({"plan": {*rng.pick(&["$eq", "$ne"]): plan}}),
        2 => json!({"plan": {*rng.pick(&["$inGroup", "$notInGroup"]): "paying"}}),
        3 => {
            json!({"groups": {*rng.pick(&["$in", "$nin", "$all"]): ["ops", rng.pick(&GROUPS)]}})
        }
        4 => json!({"age": {format!("${order}"): rng.pick(&AGES)}}),
        5 => json!({"version": {format!("$v{order}"): rng.pick(&VERSIONS)}}),
        6 => json!({"beta": {"$exists": rng.chance(0.5)}}),
        7 => json!({"groups": {"$size": {format!("${order}"): 1}}}),
        8 => json!({"scores": {"$elemMatch": {format!("${order}"): 18}}}),
        9 => json!({"email": {"$regex": rng.pick(&["^ann", "example\\.org$", "example.org"])}}),
        _ => json!({"address.country": {"$not": {"$eq": "de"}}, "plan": {"$type": "string"}}),
    }
}
