//! Fixed cases that need the simulated bank server, disks or clocks. They run on three nodes without other faults.

mod directories;
mod handover;
mod webhooks;

use super::{Script, Workload};
use crate::payouts::{
    FULL, NAME, SECOND,
    api::{post, request, upload},
    calendar::{DAY, HOUR, parse_day},
    json::{expect_fields, text},
    webdav::WebDav,
};
use holdfast_harness::{
    FullLane, cluster,
    expect::{Checked, expect_equal},
};
use holdfast_node::config::EngineConfig;
use holdfast_record::Lane;
use holdfast_sim::{check::Violation, full::World, plan::Plan};
use holdfast_worker::{Run, Source};
use http::Method;
use serde_json::{Value, json};
use std::pin::Pin;

/// The id of the only account, and of its rail.
const RAIL: &str = "main";

type Simulation = fn(World, Run) -> Pin<Box<dyn Future<Output = u64>>>;

/// Runs a simulation, which must report no violation.
fn check(simulate: Simulation) {
    let lane = Box::leak(Box::new(FullLane { simulate, ..FULL }));
    let mut plan = Plan::quiet(NAME, 0, 3, SECOND);
    plan.liveness_ns = 600 * SECOND;
    plan.disk.power_cut.lose_all = 1.0;
    plan.disk.power_cut.keep_all = 0.0;
    let run = Run {
        lane: Lane::Full,
        source: Source::Plan(plan),
        black_box: false,
        timeline: false,
    };
    let record = lane.run(&run).record;
    assert!(record.failure.is_none(), "{:?}", record.failure);
    assert!(record.operations > 0);
}

async fn start(world: World, configure: fn(&World, u32, &mut EngineConfig), script: Script) -> u64 {
    let inside = world.clone();
    holdfast_node_harness::start(&world, move |node, config| {
        crate::payouts::configure(config);
        configure(&inside, node, config);
    });
    Workload::drive(&world, script).await
}

/// Runs a method of the workload, after its set-up. The second argument changes each node's configuration.
macro_rules! simulate {
    ($case:ident) => {
        simulate!($case, |_, _, _| ())
    };
    ($case:ident, $configure:expr) => {
        super::check(|world, _| {
            Box::pin(super::start(world, $configure, |workload| {
                Box::pin(async move {
                    workload.add_manual_rail().await?;
                    workload.$case().await
                })
            }))
        })
    };
}
use simulate;

/// The payouts of one list, by id, each with its current attempt.
struct SentList {
    list: String,
    attempts: Value,
}

impl SentList {
    fn file(&self, payout: &str) -> &str {
        text(&self.attempts[payout]["file"])
    }
}

impl WebDav {
    /// Returns whether the path of any file contains `part`.
    fn has_file(&self, part: &str) -> bool {
        self.files.keys().any(|path| path.contains(part))
    }

    /// Removes a directory with its files.
    fn remove_directory(&mut self, directory: &str) {
        self.directories.remove(directory);
        self.files.retain(|path, _| !path.starts_with(directory));
    }
}

impl Workload {
    async fn set_record(&mut self, target: &str, fields: Value) -> Checked {
        let call = request(Method::PATCH, target, &fields);
        self.configure(call).await.map(drop)
    }

    /// Adds an account, and a rail whose next cut-off is hours away, so that it sends only on request.
    async fn add_manual_rail(&mut self) -> Checked {
        cluster::settle(&self.world).await;
        self.set_time(parse_day("2026-03-02").expect("a valid date") * DAY + 8 * HOUR);
        let account = json!({"name": "Meadow Ltd", "iban": "AT483200000012345864"});
        self.set_record(&format!("/accounts/{RAIL}"), account)
            .await?;
        let rail = json!({"scheme": "sepa", "zone": "UTC", "calendar": "every-day", "cut_offs": ["14:45"]});
        self.set_record(&format!("/rails/{RAIL}"), rail).await
    }

    /// Imports payouts with these ids, and waits until they are approved. Returns the id of their list.
    async fn import_list(&mut self, payouts: &[&str]) -> Checked<String> {
        let row = |id| format!("{id},5.00,Ibis Print,IE29AIBK93115212345678\n");
        let rows = String::from_iter(payouts.iter().map(row));
        let call = upload(
            "/lists?currency=EUR",
            &format!("Payout id,Amount,Name,IBAN\n{rows}"),
        );
        let list = text(&self.api.succeed(call).await?["list"]).to_owned();
        self.await_status(&list, "approved").await?;
        Ok(list)
    }

    /// Orders a payout, and puts it in a file.
    async fn send_payout(&mut self, payout: &str) -> Checked<SentList> {
        let list = self.import_list(&[payout]).await?;
        self.api.succeed(post("/send")).await?;
        let is_blocked = {
            let server = self.server.lock();
            server.is_outbox_down || server.is_rename_delayed || server.failing.is_some()
        };
        let status = if is_blocked { "batched" } else { "sent" };
        let attempts = self.await_status(&list, status).await?;
        Ok(SentList { list, attempts })
    }

    async fn attempts_of(&mut self, list: &str) -> Checked<Value> {
        let payouts = self.api.list(&format!("?list={list}&"), 100).await?;
        let entry = |payout: &Value| {
            (
                text(&payout["id"]).to_owned(),
                payout["attempts"][0].clone(),
            )
        };
        Ok(Value::Object(payouts.iter().map(entry).collect()))
    }

    async fn await_status(&mut self, list: &str, status: &str) -> Checked<Value> {
        let began = self.world.now();
        loop {
            let attempts = self.attempts_of(list).await?;
            let mut all = attempts.as_object().into_iter().flatten();
            match all.try_for_each(|(id, attempt)| {
                expect_equal("as-predicted", id, status, text(&attempt["status"]))
            }) {
                Ok(()) => return Ok(attempts),
                Err(difference) => self.poll_again(began, difference).await?,
            }
        }
    }

    /// Waits until all nodes have cleared an alarm.
    async fn await_alarm_end(&mut self, words: &str) -> Checked {
        let began = self.world.now();
        for _ in 0..self.world.plan().nodes {
            while let Err(difference) = self.compare_alarm(words, false).await? {
                self.poll_again(began, difference).await?;
            }
            self.api.switch_nodes();
        }
        Ok(())
    }

    /// Returns the id and the text of an open finding that contains `words`.
    async fn find_finding(&mut self, words: &str) -> Checked<Option<(String, String)>> {
        let findings = self.api.list("/findings?", 500).await?;
        let found = findings
            .iter()
            .find(|finding| text(&finding["text"]).contains(words));
        Ok(found.map(|finding| (finding["id"].to_string(), finding["text"].to_string())))
    }

    /// Waits for a finding, and dismisses it.
    async fn await_finding(&mut self, words: &str) -> Checked {
        let began = self.world.now();
        loop {
            if let Some((id, _)) = self.find_finding(words).await? {
                let dismiss = post(&format!("/findings/{id}/dismiss"));
                return self.api.succeed(dismiss).await.map(drop);
            }
            let message = format!("expected a finding that says `{words}`");
            self.poll_again(began, Violation::new("findings", message))
                .await?;
        }
    }

    async fn expect_no_finding(&mut self, words: &str) -> Checked {
        let found = self.find_finding(words).await?;
        expect_equal("findings", "unexpected finding", None, found)
    }

    /// Waits until a resource has these fields, and returns it.
    async fn await_fields(&mut self, target: &str, expected: Value) -> Checked<Value> {
        let began = self.world.now();
        loop {
            let actual = self.api.get(target).await?;
            match expect_fields("as-predicted", target, &expected, &actual) {
                Ok(()) => return Ok(actual),
                Err(difference) => self.poll_again(began, difference).await?,
            }
        }
    }

    /// Returns the term of the leader. Work may be repeated when it changes.
    async fn term(&mut self) -> Checked<Option<u64>> {
        Ok(self.api.get("/v1/status").await?["term"].as_u64())
    }
}
