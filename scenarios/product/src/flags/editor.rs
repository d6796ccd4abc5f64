//! Editors change sets that no other client changes, so the model predicts every response.

use super::{
    ENTITY, FRESH,
    generate::{self, FLAGS, UNKNOWN_VARIANT, YAML, definition},
    inspect,
    model::{
        Format, mentions,
        sets::{Change, Content, Set, Sets},
        values::items,
    },
    users::{User, has_keys},
};
use holdfast_api::ProblemKind;
use holdfast_client::Call;
use holdfast_harness::{
    expect::{Checked, expect_equal},
    rest::{Response, RestClient, command, expect_fields},
};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng, name_hash},
    full::World,
};
use http::Method;
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};

/// A draft number that is never assigned.
const NO_DRAFT: u64 = 1_000_000;

#[derive(Clone, Copy)]
enum Operation {
    Apply,
    Rollback,
    Switch,
    Propose,
    Approve,
    Withdraw,
    Protect,
    Invalid,
    Show,
    History,
    Drafts,
    Diff,
}

const WEIGHTS: [(Operation, usize); 12] = [
    (Operation::Apply, 6),
    (Operation::Rollback, 2),
    (Operation::Switch, 4),
    (Operation::Propose, 4),
    (Operation::Approve, 4),
    (Operation::Withdraw, 1),
    (Operation::Protect, 2),
    (Operation::Invalid, 2),
    (Operation::Show, 1),
    (Operation::History, 1),
    (Operation::Drafts, 2),
    (Operation::Diff, 2),
];

pub(super) struct Editor {
    pub world: World,
    pub sets: Sets,
    name: String,
    /// One client per [`User`].
    clients: [RestClient; 3],
    /// The seed's operations and formats, repeated by weight.
    operations: Vec<Operation>,
    formats: Vec<Format>,
    commands: u64,
}

impl Editor {
    pub fn new(world: &World, host: &Host, sets: &Sets, name: &str) -> Editor {
        let mut swarm = SeededRng::new(
            world.plan().seed,
            Domain::Workload,
            ENTITY ^ name_hash(name),
        );
        let mut operations = vec![Operation::Apply; 2];
        for (operation, weight) in WEIGHTS {
            if swarm.chance(0.8) {
                operations.extend(vec![operation; weight]);
            }
        }
        let mut formats = vec![Format::Flagd; 2];
        let foreign = [Format::Unleash, Format::GrowthBook];
        formats.extend(foreign.into_iter().filter(|_| swarm.chance(0.5)));

        Editor {
            world: world.clone(),
            sets: sets.clone(),
            name: name.to_owned(),
            clients: User::ALL.map(|user| RestClient::new(world, host, user.key(world))),
            operations,
            formats,
            commands: 0,
        }
    }

    pub fn client(&self, user: User) -> &RestClient {
        &self.clients[user as usize]
    }

    /// Works on the given sets until the faults end. Returns the number of steps.
    pub async fn run(mut self, names: &[&str]) -> Checked<u64> {
        let mut steps = self.world.steps(30..700);
        let mut count = 0;
        while let Some(mut rng) = steps.next().await {
            let mut name = rng.pick(names).to_string();
            while self.sets.get(&name).is_frozen {
                name.push('_');
            }
            self.step(&mut rng, &name).await?;
            count += 1;
        }
        Ok(count)
    }

    async fn step(&mut self, rng: &mut SeededRng, name: &str) -> Checked {
        let set = self.sets.get(name);
        let reader = self.client(User::Reader);
        let operation = *rng.pick(&self.operations);
        let note = rng
            .chance(0.7)
            .then(|| format!("note {}", rng.range(0, 1_000)));
        let near_version = (set.version() + 1).saturating_sub(rng.magnitude(1, 8) - 1);
        let change = match operation {
            Operation::Show => {
                return inspect::show(reader, name, &set, rng.chance(0.7).then_some(near_version))
                    .await;
            }
            Operation::History => {
                return inspect::history(reader, name, &set, rng.range(0, 12)).await;
            }
            Operation::Drafts if rng.chance(0.5) => {
                return inspect::drafts(reader, name, &set).await;
            }
            Operation::Drafts => {
                return inspect::review(reader, &set, draft_number(rng, &set)).await;
            }
            Operation::Diff => {
                let content = self.content(rng, &set);
                return inspect::diff(self.client(User::Writer), name, &set, &content, rng).await;
            }
            Operation::Invalid => return self.send_invalid(rng, name).await,
            Operation::Apply => Change::Apply {
                content: self.content(rng, &set),
                note,
                from_version: *rng.pick(&[None, None, Some(set.version()), Some(near_version)]),
            },
            Operation::Rollback => Change::Rollback(near_version),
            Operation::Switch => Change::Switch {
                flag: rng.pick(&FLAGS).to_string(),
                is_on: rng.chance(0.5),
            },
            Operation::Propose => Change::Propose {
                content: self.content(rng, &set),
                note,
            },
            Operation::Approve => Change::Approve(draft_number(rng, &set)),
            Operation::Withdraw => Change::Withdraw(draft_number(rng, &set)),
            Operation::Protect if set.is_protected == rng.chance(0.75) => Change::Unprotect,
            Operation::Protect => Change::Protect,
        };

        let user = match (operation, rng.range(0, 20)) {
            (_, 0) => User::Reader,
            (Operation::Protect, 3..) | (_, 11..) => User::Admin,
            _ => User::Writer,
        };
        let (call, reply) = self.change(name, &change, user).await?;
        if !reply.is_null() && rng.chance(0.15) {
            self.repeat(user, &call, reply).await?;
        }
        Ok(())
    }

    fn content(&self, rng: &mut SeededRng, set: &Set) -> Arc<Content> {
        let format = *rng.pick(&self.formats);
        let current = set
            .content()
            .filter(|current| current.reformatted.is_empty());
        match (current, rng.range(0, 10)) {
            (Some(current), 0) => current,
            (Some(current), 1..5) if Format::of(&current.file) == Format::Flagd => {
                Content::new(generate::edit(rng, &current.file))
            }
            (_, 5) => Arc::new(Content {
                file: generate::file(rng, Format::Flagd),
                reformatted: [YAML.to_owned()].into(),
            }),
            _ => Content::new(generate::file(rng, format)),
        }
    }

    /// Sends a change and checks its response. Returns the request and the body, which is null after a rejection.
    pub async fn change(
        &mut self,
        name: &str,
        change: &Change,
        user: User,
    ) -> Checked<(Call, Value)> {
        let before = self.sets.get(name);
        let author = user.author(&self.world);
        // Readers may see the new version before the editor does.
        let mut expected = self
            .authorize(change, user)
            .and_then(|()| self.sets.update(name, |set| set.apply(change, &author)));
        let switched_on = expected
            .as_mut()
            .ok()
            .and_then(|fields| fields.as_object_mut()?.remove("switched_on"));

        let call = self.request(name, change);
        let sent_at = self.world.now();
        let response = self.client(user).send(&call).await?;
        let is_first_attempt = response.attempts == 1;
        self.note_outcome(name, change, &response);
        let request = response.request.clone();
        let reply = response.expect(expected)?;

        if let Some(switched_on) = switched_on {
            // The list is relative to the node's own copy of the set, and is empty if that could not be refreshed.
            let is_copy_current = match change {
                Change::Switch { .. } => self.world.now() - sent_at < Duration::from_secs(1),
                _ if before.acknowledged_by(sent_at.saturating_sub(2 * FRESH))
                    < before.version() =>
                {
                    false
                }
                Change::Approve(_) => true,
                _ => !items(&reply["switched_on"]).is_empty(),
            };
            if is_first_attempt && is_copy_current {
                expect_fields(
                    "answers",
                    &request,
                    &json!({"switched_on": switched_on, "set": name}),
                    &reply,
                )?;
            }
            let content = self.sets.get(name).content();
            let has_warning =
                content.is_some_and(|content| mentions(&content.file, UNKNOWN_VARIANT));
            let subject = format!(
                "{request}: whether there are warnings, given {}",
                reply["doubts"]
            );
            expect_equal(
                "answers",
                subject,
                has_warning,
                items(&reply["doubts"])
                    .iter()
                    .any(|warning| !is_withheld(warning)),
            )?;
        }
        Ok((call, reply))
    }

    fn authorize(&self, change: &Change, user: User) -> Result<(), ProblemKind> {
        let has_keys = has_keys(&self.world);
        match (change, user) {
            (Change::Protect, _) if !has_keys => Err(ProblemKind::BadRequest),
            (Change::Protect | Change::Unprotect, User::Writer) | (_, User::Reader) if has_keys => {
                Err(ProblemKind::InsufficientScope)
            }
            _ => Ok(()),
        }
    }

    fn note_outcome(&self, name: &str, change: &Change, response: &Response) {
        let now = self.world.now();
        self.sets.update(name, |set| match &response.result {
            Ok(reply) => {
                if let Some(version) = set.versions.last_mut() {
                    version.acknowledged_at.get_or_insert(now);
                }
                if let Some(draft) = set.drafts.last_mut().filter(|draft| draft.number == 0) {
                    draft.number = reply["draft"].as_u64().unwrap_or(NO_DRAFT);
                }
            }
            Err(ProblemKind::BadRequest | ProblemKind::InsufficientScope) => {}
            Err(_) => set.is_frozen |= response.has_lost_attempt,
        });

        match (change, &response.result) {
            (Change::Switch { is_on: false, .. }, Ok(_)) => self.world.mark("flag-off"),
            (Change::Approve(_), Ok(_)) => self.world.mark("draft-approved"),
            (Change::Approve(_), Err(ProblemKind::PreconditionFailed)) => {
                self.world.mark("outdated-draft-rejected")
            }
            (Change::Approve(_), Err(ProblemKind::WrongStatus)) => {
                self.world.mark("own-draft-rejected")
            }
            _ => {}
        }
    }

    pub fn next_key(&mut self) -> String {
        self.commands += 1;
        format!("flags-{}-{}", self.name, self.commands)
    }

    fn request(&mut self, name: &str, change: &Change) -> Call {
        let key = self.next_key();
        let mut body = json!({ "set": name });
        if name == "default" {
            body = json!({});
        }
        if let Change::Apply { content, note, .. } | Change::Propose { content, note } = change {
            body["note"] = json!(note);
            body["definition"] = definition(content).into();
        }

        // Whether a change needs confirmation depends on which libraries a node has seen so far.
        if let Change::Apply { .. } | Change::Propose { .. } | Change::Rollback(_) = change {
            body["force"] = true.into();
        }
        let (method, path) = match change {
            Change::Apply { from_version, .. } => {
                body["from_version"] = json!(from_version);
                (Method::PUT, "definition".to_owned())
            }
            Change::Rollback(version) => {
                body["version"] = json!(version);
                (Method::POST, "history".to_owned())
            }
            Change::Switch { flag, is_on: true } => (Method::POST, format!("on/{flag}")),
            Change::Switch { flag, .. } => (Method::POST, format!("off/{flag}")),
            Change::Propose { .. } => (Method::POST, "drafts".to_owned()),
            Change::Approve(draft) => {
                return command(Method::POST, format!("/v1/flags/drafts/{draft}"), &key);
            }
            Change::Withdraw(draft) => {
                return command(Method::DELETE, format!("/v1/flags/drafts/{draft}"), &key);
            }
            Change::Protect => {
                return command(Method::PUT, format!("/v1/flags/protected/{name}"), &key);
            }
            Change::Unprotect => {
                return command(Method::DELETE, format!("/v1/flags/protected/{name}"), &key);
            }
        };
        command(method, format!("/v1/flags/{path}"), &key).json(&body)
    }

    /// Sends a successful request again, with the same idempotency key.
    async fn repeat(&self, user: User, call: &Call, reply: Value) -> Checked {
        let fields = ["version", "is_new", "count", "draft"];
        let expected = fields
            .into_iter()
            .map(|field| (field, reply[field].clone()));
        let response = self.client(user).send(call).await?;
        let subject = format!("{}, repeated", response.request);
        expect_fields(
            "exactly-once",
            subject,
            &expected.collect(),
            &response.body()?,
        )
    }

    async fn send_invalid(&mut self, rng: &mut SeededRng, name: &str) -> Checked {
        let mut body = json!({"set": name, "definition": generate::invalid(rng)});
        if rng.chance(0.15) {
            let too_long = "s".repeat(65);
            body = json!({"set": rng.pick(&["", "a b", "a/b", &too_long]), "definition": "{\"flags\": {}}"});
        }
        let key = self.next_key();
        let call = if self.sets.get(name).is_protected || rng.chance(0.3) {
            command(Method::POST, "/v1/flags/drafts", &key)
        } else {
            command(Method::PUT, "/v1/flags/definition", &key)
        };
        let response = self.client(User::Writer).send(&call.json(&body)).await?;
        response.expect(Err(ProblemKind::BadRequest)).map(drop)
    }
}

/// Returns whether a warning says that a library does not receive a flag.
fn is_withheld(warning: &Value) -> bool {
    warning["reason"]
        .as_str()
        .is_some_and(|reason| reason.starts_with("is withheld from"))
}

/// Picks a draft of the set: mostly the newest, sometimes an older, deleted or unknown one.
fn draft_number(rng: &mut SeededRng, set: &Set) -> u64 {
    let number = match rng.range(0, 10) {
        0 => set.deleted_drafts.last().copied(),
        1..4 => set.drafts.first().map(|draft| draft.number),
        _ => set.drafts.last().map(|draft| draft.number),
    };
    number.unwrap_or(NO_DRAFT)
}
