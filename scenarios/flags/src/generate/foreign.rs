//! Generates files in the formats of Unleash and GrowthBook.

use super::{AGES, FLAGS, GROUPS, PLANS, TIMES, VERSIONS, subset};
use holdfast_sim::draw::Draws;
use serde_json::{Value, json};

fn several(draws: &mut Draws, max: u64, mut generate: impl FnMut(&mut Draws) -> Value) -> Value {
    (0..draws.range(0, max + 1))
        .map(|_| generate(draws))
        .collect()
}

pub(super) fn unleash(draws: &mut Draws) -> Value {
    let names = subset(draws, &FLAGS, 0.7);
    let mut features = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let mut feature = json!({
            "name": name,
            "enabled": draws.chance(0.85),
            "strategies": several(draws, 2, |draws| strategy(draws, name)),
        });
        if draws.chance(0.4) {
            feature["variants"] = variants(draws);
        }
        if index > 0 && draws.chance(0.35) {
            let mut parent = json!({"feature": draws.pick(&names[..index])});
            match draws.range(0, 3) {
                0 => parent["enabled"] = false.into(),
                1 => parent["variants"] = json!(["a", "c"]),
                _ => {}
            }
            feature["dependencies"] = json!([parent]);
        }
        features.push(feature);
    }

    let segments = [1, 2].map(|id| json!({"id": id, "constraints": [constraint(draws)]}));
    json!({"version": 2, "features": features, "segments": segments})
}

fn strategy(draws: &mut Draws, feature: &str) -> Value {
    let share = draws.range(0, 101).to_string();
    let group = *draws.pick(&[feature, "launch"]);
    let (name, parameters) = match draws.range(0, 9) {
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
            let stickiness = draws.pick(&["default", "userId", "sessionId", "email"]);
            let parameters = json!({"rollout": share, "groupId": group, "stickiness": stickiness});
            ("flexibleRollout", parameters)
        }
        _ => ("default", json!({})),
    };

    let mut strategy = json!({
        "name": name,
        "parameters": parameters,
        "constraints": several(draws, 1, constraint),
        "segments": subset(draws, &[1, 2], 0.2),
    });
    if draws.chance(0.25) {
        strategy["variants"] = variants(draws);
    }
    strategy
}

fn variants(draws: &mut Draws) -> Value {
    let mut variants = json!([
        {"name": "a", "payload": {"type": "string", "value": "7"}},
        {"name": "b", "payload": {"type": "number", "value": "7"}},
        {"name": "c", "payload": {"type": "json", "value": "{\"size\":7}"}},
        {"name": "d"},
    ]);
    let stickiness = draws.pick(&["default", "sessionId"]);
    for index in 0..4 {
        variants[index]["weight"] = draws.range(u64::from(index == 0), 4).into();
        variants[index]["stickiness"] = json!(stickiness);
    }
    if draws.chance(0.3) {
        variants[2]["overrides"] = json!([{"contextName": "plan", "values": ["pro"]}]);
    }
    variants
}

fn constraint(draws: &mut Draws) -> Value {
    let comparison = draws.pick(&["EQ", "GT", "LT", "GTE", "LTE"]);
    let (field, operator, value) = match draws.range(0, 5) {
        0 => (
            "plan",
            draws.pick(&["IN", "NOT_IN"]).to_string(),
            json!([draws.pick(&PLANS), "trial"]),
        ),
        1 => {
            let part = draws.pick(&["STARTS_WITH", "ENDS_WITH", "CONTAINS"]);
            (
                "email",
                format!("STR_{part}"),
                json!(["ann", "Example.org"]),
            )
        }
        2 => (
            "age",
            format!("NUM_{comparison}"),
            json!(draws.pick(&AGES).to_string()),
        ),
        3 => (
            "version",
            format!("SEMVER_{comparison}"),
            json!(draws.pick(&VERSIONS)),
        ),
        _ => {
            let side = draws.pick(&["BEFORE", "AFTER"]);
            (
                "currentTime",
                format!("DATE_{side}"),
                json!(draws.pick(&TIMES)),
            )
        }
    };
    let member = if value.is_array() { "values" } else { "value" };
    json!({
        "contextName": field,
        "operator": operator,
        member: value,
        "inverted": draws.chance(0.3),
        "caseInsensitive": field == "email" && draws.chance(0.5),
    })
}

pub(super) fn growthbook(draws: &mut Draws) -> Value {
    let names = subset(draws, &FLAGS, 0.7);
    let mut file = json!({"features": {}, "savedGroups": {"paying": ["pro", "team"]}});
    for (index, name) in names.iter().enumerate() {
        file["features"][name] = json!({
            "defaultValue": draws.chance(0.85).then_some("usual"),
            "rules": several(draws, 3, |draws| rule(draws, &names[..index])),
        });
    }
    file
}

fn rule(draws: &mut Draws, parents: &[&str]) -> Value {
    let value = draws.pick(&["x", "y", "z"]);
    let share = *draws.pick(&[0.0, 0.25, 0.5, 0.75, 1.0]);
    let mut rule = match draws.range(0, 7) {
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

    if draws.chance(0.6) {
        rule["condition"] = condition(draws);
    }
    if draws.chance(0.5) {
        rule["hashVersion"] = draws.range(1, 3).into();
    }
    if draws.chance(0.3) {
        rule["hashAttribute"] = "sessionId".into();
    }
    if rule.get("namespace").is_none() && draws.chance(0.15) {
        rule["filters"] = json!([{"seed": "holdout", "ranges": [[0.0, 0.25], [0.5, 0.75]]}]);
    }
    if !parents.is_empty() && draws.chance(0.3) {
        let condition = json!({"value": {"$in": ["usual", value]}});
        let parent =
            json!({"id": draws.pick(parents), "condition": condition, "gate": draws.chance(0.5)});
        rule["parentConditions"] = json!([parent]);
    }
    rule
}

fn condition(draws: &mut Draws) -> Value {
    match draws.range(0, 8) {
        0..3 => json!({*draws.pick(&["$and", "$or", "$nor"]): [test(draws), test(draws)]}),
        3 => json!({"$not": test(draws)}),
        _ => test(draws),
    }
}

fn test(draws: &mut Draws) -> Value {
    let order = draws.pick(&["lt", "lte", "gt", "gte", "eq"]);
    let plan = draws.pick(&PLANS);
    match draws.range(0, 11) {
        0 => json!({ "plan": plan }),
        1 => json!({"plan": {*draws.pick(&["$eq", "$ne"]): plan}}),
        2 => json!({"plan": {*draws.pick(&["$inGroup", "$notInGroup"]): "paying"}}),
        3 => {
            json!({"groups": {*draws.pick(&["$in", "$nin", "$all"]): ["ops", draws.pick(&GROUPS)]}})
        }
        4 => json!({"age": {format!("${order}"): draws.pick(&AGES)}}),
        5 => json!({"version": {format!("$v{order}"): draws.pick(&VERSIONS)}}),
        6 => json!({"beta": {"$exists": draws.chance(0.5)}}),
        7 => json!({"groups": {"$size": {format!("${order}"): 1}}}),
        8 => json!({"scores": {"$elemMatch": {format!("${order}"): 18}}}),
        9 => json!({"email": {"$regex": draws.pick(&["^ann", "example\\.org$", "example.org"])}}),
        _ => json!({"address.country": {"$not": {"$eq": "de"}}, "plan": {"$type": "string"}}),
    }
}
