//! Readers evaluate flags on single nodes, through every protocol.
//!
//! A response must agree with a version of the set, and that version must be recent enough.

use super::{
    FRESH, exports,
    generate::{self, FLAGS},
    grpc,
    model::{
        Format, evaluate, flags, is_enabled,
        sets::Sets,
        values::{items, members, text},
    },
    observation::{Observation, Query, expect_result},
    transport::{HttpResponse, NodeClient, SELECTOR},
};
use holdfast_harness::{
    expect::{Checked, expect_equal, require},
    rest::expect_fields,
};
use holdfast_host::Host;
use holdfast_sim::{check::Violation, draw::SeededRng, full::World};
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};
use url::form_urlencoded::byte_serialize;

/// The tolerance added to the staleness bound for clock drift.
const SLACK: Duration = Duration::from_millis(50);

pub(super) struct Reader {
    client: NodeClient,
    sets: Sets,
    /// The last response with an ETag, by set and target.
    cache: BTreeMap<(String, String), HttpResponse>,
}

impl Reader {
    pub fn new(world: &World, host: &Host, sets: &Sets) -> Reader {
        let client = NodeClient {
            world: world.clone(),
            host: host.clone(),
            node: 0,
        };
        Reader {
            client,
            sets: sets.clone(),
            cache: BTreeMap::new(),
        }
    }

    /// Reads on random nodes until shortly after the last fault. Returns the number of steps.
    pub async fn run(mut self) -> Checked<u64> {
        let world = self.client.world.clone();
        let mut steps = world.steps(5..350).until(world.horizon() + 2 * FRESH);
        let mut count = 0;
        while let Some(mut rng) = steps.next().await {
            let node = world.pick_node(&mut rng);
            let set = self.pick_set(&mut rng);
            if !self.read(&mut rng, &set, node).await? {
                world.mark("flag-unanswered");
            }
            count += 1;
        }
        Ok(count)
    }

    /// Follows a set on one node after another, as flagd's in-process providers do. They replace their flags with each
    /// message, so a node that loses its quorum must end the stream without one. Returns the number of messages.
    pub async fn subscribe(mut self) -> Checked<u64> {
        let world = self.client.world.clone();
        let host = self.client.host.clone();
        let mut steps = world.steps(100..2_000);
        let mut count = 0;
        while let Some(mut rng) = steps.next().await {
            self.client.node = world.pick_node(&mut rng);
            let set = self.pick_set(&mut rng);
            let opened_at = world.now();
            let Some((mut stream, mut message)) = self.client.stream(&set, grpc::SYNC_FLAGS).await
            else {
                continue;
            };
            loop {
                let samples = vec![generate::context(&mut rng)];
                let observation = grpc::observe_definition(Ok(message), samples);
                self.check(&set, opened_at, 0, &observation)
                    .map_err(|violation| violation.at(self.client.node))?;
                count += 1;

                let remaining = world.horizon().saturating_sub(world.now());
                match host.timeout(remaining, stream.message()).await {
                    Ok(Ok(Some(next))) => message = next.to_vec(),
                    Ok(Ok(None)) => break world.mark("flag-stream-ended"),
                    _ => break,
                }
            }
        }
        Ok(count)
    }

    fn pick_set(&self, rng: &mut SeededRng) -> String {
        let mut set = rng.pick(&super::SETS).to_string();
        while self.sets.get(&set).is_frozen {
            set.push('_');
        }
        set
    }

    /// Makes one read and checks it. Returns whether the node responded.
    pub async fn read(&mut self, rng: &mut SeededRng, set: &str, node: u32) -> Checked<bool> {
        self.client.node = node;
        let sent_at = self.client.world.now();
        let mut query = Query {
            set: set.to_owned(),
            flag: rng.pick::<&str>(&FLAGS),
            context: generate::context(rng),
            samples: Vec::new(),
        };
        let route = rng.range(0, 20);
        if route >= 16 {
            query.samples.extend((0..5).map(|_| generate::context(rng)));
        }
        let acknowledged = self.sets.get(set).acknowledged_by(sent_at);
        // A version that does not exist yet must not be served either.
        let at_least = (route < 4).then(|| acknowledged + u64::from(rng.chance(0.1)));

        let observation = match route {
            0..6 => self.evaluate(rng, query, at_least).await,
            6 | 7 => self.ofrep(query).await,
            8..11 => self.ofrep_bulk(query).await,
            11 => self.describe(rng, query).await,
            12..15 => grpc::resolve(&self.client, rng, query).await,
            15 => grpc::resolve_all(&self.client, query).await,
            16 => grpc::fetch(&self.client, query).await,
            _ => self.export(rng, query).await,
        };
        let Some(observation) = observation else {
            return Ok(false);
        };
        let checked = self.check(set, sent_at, at_least.unwrap_or(0), &observation);
        checked
            .map(|()| true)
            .map_err(|violation| violation.at(node))
    }

    fn check(
        &self,
        name: &str,
        sent_at: Duration,
        at_least: u64,
        observation: &Observation,
    ) -> Checked {
        require(
            observation.version.is_some() || !observation.needs_version,
            "answers",
            || format!("`{name}`: expected a version in the response, got none"),
        )?;
        let set = self.sets.get(name);
        let compare = |number: u64| {
            let version = number
                .checked_sub(1)
                .map(|index| &set.versions[index as usize]);
            (observation.compare)(version.map(|version| &version.content.file))
        };
        let version = match observation.version {
            Some(version) if version > set.version() => {
                let message = format!(
                    "`{name}`: expected version {} at most, got {version}",
                    set.version()
                );
                return Err(Violation::new("never-put", message));
            }
            Some(version) => version,
            None => {
                let mut versions = (0..=set.version()).rev();
                versions
                    .find(|number| compare(*number).is_ok())
                    .unwrap_or(set.version())
            }
        };
        compare(version).map_err(|violation| {
            Violation::new(
                "answers",
                format!("version {version} of `{name}`: {}", violation.message),
            )
        })?;

        let required = set.acknowledged_by(sent_at.saturating_sub(FRESH + SLACK));
        require(version >= required, "read-after-put", || {
            format!(
                "`{name}`: expected version {required} or later, which was acknowledged over {FRESH:?} before, got {version}"
            )
        })?;
        require(
            observation.version.is_none() || version >= at_least,
            "list-goes-back",
            || {
                format!(
                    "`{name}`: expected the requested version {at_least} or later, got {version}"
                )
            },
        )
    }

    async fn evaluate(
        &self,
        rng: &mut SeededRng,
        mut query: Query,
        at_least: Option<u64>,
    ) -> Option<Observation> {
        let operation = rng.pick(&["evaluate", "evaluate", "explain"]);
        let is_irregular = rng.chance(0.3);
        if is_irregular {
            query.context = generate::irregular_context(rng);
        }
        let context = String::from_iter(byte_serialize(query.context.to_string().as_bytes()));
        let context = context.replace('+', "%20");
        let mut target = format!(
            "/v1/flags/{operation}/{}?set={}&context={context}",
            query.flag, query.set
        );
        target.extend(at_least.map(|version| format!("&at_least={version}")));

        let HttpResponse { status, body, .. } = self.client.http(&target, &[], None).await?;
        let version = body["version"].as_u64();
        let compare = move |file: Option<&Value>| {
            let expected = file.and_then(|file| evaluate(file, query.flag, &query.context));
            expect_status(
                query.flag,
                if expected.is_some() { 200 } else { 404 },
                status,
            )?;
            if is_irregular && file.map(Format::of) != Some(Format::Flagd) {
                return Ok(());
            }
            expect_result(
                file,
                query.flag,
                &query.context,
                &expected.unwrap_or_default(),
                &body,
            )
        };
        Some(Observation::new(version, compare).needing_version(status == 200))
    }

    async fn ofrep(&self, query: Query) -> Option<Observation> {
        let target = format!("/ofrep/v1/evaluate/flags/{}", query.flag);
        let request = json!({"context": query.context});
        let response = self
            .client
            .http(&target, &selector(&query.set), Some(&request))
            .await?;

        let version = response.body["metadata"]["flagSetVersion"].as_u64();
        let is_success = response.status == 200;
        let compare = move |file: Option<&Value>| {
            let expected = file.and_then(|file| evaluate(file, query.flag, &query.context));
            let Some((file, expected)) = file.zip(expected) else {
                expect_status(query.flag, 404, response.status)?;
                return expect_fields(
                    "answers",
                    query.flag,
                    &json!({"errorCode": "FLAG_NOT_FOUND"}),
                    &response.body,
                );
            };
            let status = if expected["reason"] == "ERROR" {
                400
            } else {
                200
            };
            expect_status(query.flag, status, response.status)?;
            expect_ofrep(file, query.flag, &query.context, &response.body)
        };
        Some(Observation::new(version, compare).needing_version(is_success))
    }

    async fn ofrep_bulk(&mut self, query: Query) -> Option<Observation> {
        let request = json!({"context": query.context});
        let headers = selector(&query.set);
        let response = self
            .cached(
                &query.set,
                "/ofrep/v1/evaluate/flags",
                headers,
                Some(&request),
            )
            .await?;

        let version = response.body["metadata"]["flagSetVersion"].as_u64();
        let is_success = response.status == 200;
        Some(
            observe_set(version, response, move |file, body| {
                let results = items(&body["flags"]);
                let keys = Vec::from_iter(results.iter().map(|result| text(&result["key"])));
                expect_equal(
                    "answers",
                    "the evaluated flags",
                    &Vec::from_iter(flags(file).into_keys()),
                    &keys,
                )?;
                let mut results = keys.iter().zip(results);
                results
                    .try_for_each(|(key, result)| expect_ofrep(file, key, &query.context, result))
            })
            .needing_version(is_success),
        )
    }

    async fn describe(&self, rng: &mut SeededRng, query: Query) -> Option<Observation> {
        if rng.chance(0.2) {
            let path = rng.pick(&["/api/client/register", "/api/client/metrics"]);
            let body = json!({"appName": "shop"});
            let status = self.client.http(path, &[], Some(&body)).await?.status;
            return Some(Observation::new(None, move |_| {
                expect_status(path, 202, status)
            }));
        }
        if rng.chance(0.5) {
            let target = format!("/v1/flags/clients?set={}", query.set);
            let response = self.client.http(&target, &[], None).await?;
            return Some(observe_set(None, response, exports::check_withheld));
        }

        let response = self
            .client
            .http(&format!("/v1/flags?set={}", query.set), &[], None)
            .await?;
        Some(observe_set(None, response, |file, body| {
            let listed = items(&body["flags"]);
            expect_equal(
                "answers",
                "the number of flags",
                flags(file).len(),
                listed.len(),
            )?;
            for ((key, flag), actual) in flags(file).into_iter().zip(listed) {
                let mut expected = json!({"flag": key, "is_on": is_enabled(flag)});
                if Format::of(file) == Format::Flagd {
                    let mut variants =
                        Vec::from_iter(members(&flag["variants"]).map(|(name, _)| name));
                    variants.sort();
                    expected["variants"] = json!(variants);
                    expected["default_variant"] = flag["defaultVariant"].clone();
                    expected["has_rules"] = flag["targeting"].is_object().into();
                }
                expect_fields("answers", key, &expected, actual)?;
            }
            Ok(())
        }))
    }

    async fn export(&mut self, rng: &mut SeededRng, query: Query) -> Option<Observation> {
        let set = &query.set;
        let (library, prefix, target) = match rng.range(0, 6) {
            0..3 => (Format::GrowthBook, "", format!("/api/features/{set}")),
            3 => (
                Format::Unleash,
                "t",
                format!("/api/client/features?project={set}&namePrefix=t"),
            ),
            _ if set == "default" => (Format::Unleash, "", "/api/client/features".to_owned()),
            _ => (
                Format::Unleash,
                "",
                format!("/api/client/features?project={set}"),
            ),
        };
        let response = self.cached(set, &target, Vec::new(), None).await?;

        let version = response.body["flagSetVersion"].as_u64();
        let is_success = response.status == 200;
        Some(
            observe_set(version, response, move |file, body| {
                exports::check(file, library, body, prefix, &query.samples)
            })
            .needing_version(is_success),
        )
    }

    /// Sends a conditional request. After 304, returns the cached response, which must then be right for this request.
    async fn cached(
        &mut self,
        set: &str,
        target: &str,
        mut headers: Vec<(&str, String)>,
        body: Option<&Value>,
    ) -> Option<HttpResponse> {
        let key = (set.to_owned(), target.to_owned());
        let cached = self.cache.get(&key).cloned();
        let etag = cached.as_ref().and_then(|cached| cached.etag.clone());
        headers.extend(etag.map(|etag| ("if-none-match", etag)));

        let response = self.client.http(target, &headers, body).await?;
        if response.status == 304 && cached.is_some() {
            self.client.world.mark("flags-not-modified");
            return cached;
        }
        if response.etag.is_some() {
            self.cache.insert(key, response.clone());
        }
        Some(response)
    }
}

/// For a response that is 404 without the set. Otherwise `compare` checks the body against the flag file.
fn observe_set(
    version: Option<u64>,
    response: HttpResponse,
    compare: impl Fn(&Value, &Value) -> Checked + Send + 'static,
) -> Observation {
    Observation::new(version, move |file| {
        expect_status(
            "the set",
            if file.is_some() { 200 } else { 404 },
            response.status,
        )?;
        file.map_or(Ok(()), |file| compare(file, &response.body))
    })
}

fn selector(set: &str) -> Vec<(&'static str, String)> {
    Vec::from_iter((set != "default").then(|| (SELECTOR, set.to_owned())))
}

fn expect_status(subject: &str, expected: u16, actual: u16) -> Checked {
    expect_equal(
        "answers",
        format_args!("the status for {subject}"),
        expected,
        actual,
    )
}

fn expect_ofrep(file: &Value, key: &str, context: &Value, actual: &Value) -> Checked {
    let mut expected = evaluate(file, key, context).unwrap_or_default();
    if expected["reason"] == "ERROR" {
        expected = json!({"value": null, "errorCode": "GENERAL"});
    } else if expected.get("variant") == Some(&Value::Null) {
        expected["variant"] = "".into();
    }
    expected["key"] = key.into();
    expect_result(Some(file), key, context, &expected, actual)?;

    let metadata = members(&file["metadata"]).chain(members(&file["flags"][key]["metadata"]));
    let metadata = metadata
        .map(|(name, value)| (name, value.clone()))
        .collect();
    expect_fields(
        "answers",
        format_args!("the metadata of `{key}`"),
        &metadata,
        &actual["metadata"],
    )
}
