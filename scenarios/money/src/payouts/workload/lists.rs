//! Steps that import, approve and cancel lists.

use super::Workload;
use crate::payouts::{
    api::{post, upload},
    calendar::{DAY, date},
    catalog::{EEA_PAYEES, Scheme, US_PAYEES},
    json::{expect_fields, items, text},
    model::{CONFLICT, List, Order, Prediction},
};
use holdfast_api::ProblemKind;
use holdfast_client::Call;
use holdfast_harness::expect::{Checked, expect_equal};
use serde_json::json;

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Normal,
    OnlyNew,
    DryRun,
}

/// Builds the request for rows that share their options.
fn import_request(rows: &[Order], mode: Mode) -> Call {
    let first = &rows[0];
    let is_american = !first.payee.routing.is_empty();
    let mut table = String::from(if first.id.is_some() { "Payout id," } else { "" });
    table += if is_american {
        "Routing number,Account number,"
    } else {
        "IBAN,"
    };
    table += "Name,Amount,Currency,Reference\n";
    for row in rows {
        let amount = row.currency.format(row.amount);
        let cells = [
            row.id.as_deref().unwrap_or_default(),
            row.payee.routing,
            row.payee.account,
            row.payee.name,
            &amount,
            row.currency.code,
            row.reference.as_deref().unwrap_or_default(),
        ];
        table += &Vec::from_iter(cells.into_iter().filter(|cell| !cell.is_empty())).join(",");
        table += "\n";
    }

    let options = [
        Some(format!(
            "speed={}",
            if first.is_fastest {
                "fastest"
            } else {
                "cheapest"
            }
        )),
        first.run.as_ref().map(|name| format!("name={name}")),
        first.rail.map(|rail| format!("rail={rail}")),
        first
            .source
            .as_ref()
            .map(|source| format!("source={source}")),
        first.on.map(|day| format!("on={}", date(day))),
        (mode == Mode::OnlyNew).then(|| "only_new=true".to_owned()),
        (mode == Mode::DryRun).then(|| "dry_run=true".to_owned()),
    ];
    let query = Vec::from_iter(options.into_iter().flatten()).join("&");
    upload(&format!("/lists?{query}"), &table)
}

impl Workload {
    fn draw_row(&mut self, template: &Order, position: u64) -> Order {
        // These need no further columns.
        let payees = if template.payee.routing.is_empty() {
            &EEA_PAYEES[..]
        } else {
            &US_PAYEES[..1]
        };
        let reference = if self.rng.chance(0.5) {
            "Wage"
        } else {
            "Wage 2026"
        };
        Order {
            id: template
                .id
                .as_ref()
                .map(|_| format!("Row-{}-{position}", self.number)),
            // Rows without an id must differ.
            amount: self.rng.range(1, 300) as i64 * 1_000
                + i64::from(self.number) * 5
                + position as i64,
            payee: *self.rng.pick(payees),
            reference: Some(reference.to_owned()),
            ..template.clone()
        }
    }

    pub(super) async fn import_new(&mut self) -> Checked {
        let rail = self.pick_rail();
        if rail.scheme > Scheme::SepaInstant {
            return Ok(());
        }

        let mut template = self.draw_order(&rail);
        template.id = self.rng.chance(0.4).then(String::new);
        template.payee = if rail.scheme.is_ach() {
            US_PAYEES[0]
        } else {
            EEA_PAYEES[0]
        };
        template.recipient = None;
        template.arrive_by = None;
        template.on = template.on.filter(|day| *day >= self.model.now / DAY);
        template.run = self.rng.chance(0.3).then(|| "first".to_owned());
        let count = self.rng.range(1, 5);
        let rows = (0..count)
            .map(|position| self.draw_row(&template, position))
            .collect();
        let mode = if self.rng.chance(0.15) {
            Mode::DryRun
        } else {
            Mode::Normal
        };
        self.import(rows, mode).await
    }

    /// Imports an earlier list: unchanged, as a new run, or with another row.
    pub(super) async fn import_again(&mut self) -> Checked {
        let Some(List { mut rows, .. }) = self.pick(&self.model.lists.clone()) else {
            return Ok(());
        };
        match self.rng.range(0, 4) {
            0 => rows
                .iter_mut()
                .for_each(|row| row.run = Some(format!("run{}", self.number))),
            1 | 2 => rows.push(self.draw_row(&rows[0], 0)),
            _ => {}
        }
        let mode = *self.rng.pick(&[Mode::Normal, Mode::Normal, Mode::OnlyNew]);
        self.import(rows, mode).await
    }

    /// Returns the rows that an import adds to list number `list`.
    fn predict_import(&self, rows: &[Order], list: usize, mode: Mode) -> Prediction<Vec<Order>> {
        let mut new = Vec::new();
        let mut overlaps = false;
        for row in rows {
            let row = Order {
                list: Some(list),
                ..row.clone()
            };
            match self.model.find_row(&row) {
                Some(known) => {
                    overlaps |=
                        row.id.is_none() && self.model.payouts[known].order.list != Some(list)
                }
                None => {
                    self.model
                        .plan(&row, 0)
                        .map_err(|_| ProblemKind::BadRequest)?;
                    new.push(row);
                }
            }
        }
        if overlaps && !new.is_empty() && mode != Mode::OnlyNew {
            return Err(CONFLICT);
        }
        Ok(new)
    }

    async fn import(&mut self, rows: Vec<Order>, mode: Mode) -> Checked {
        let lists = &self.model.lists;
        let list = lists
            .iter()
            .position(|list| list.rows == rows)
            .unwrap_or(lists.len());
        let predicted = self.predict_import(&rows, list, mode);
        let user = self.user();
        let response = self
            .api
            .expect(user, import_request(&rows, mode), &predicted)
            .await?;
        let Ok(new) = predicted else { return Ok(()) };

        let reply = response.json();
        if !response.was_repeated {
            let counts = json!({"new": new.len(), "known": rows.len() - new.len(), "is_dry_run": mode == Mode::DryRun});
            expect_fields("response", "the import", &counts, &reply)?;
            let minor_units =
                |total: &str| total.replace('.', "").parse::<i64>().unwrap_or_default();
            let totals = items(&reply["departures"])
                .iter()
                .map(|group| minor_units(text(&group["total"])));
            expect_equal(
                "response",
                "the import's total",
                new.iter().map(|row| row.amount).sum::<i64>(),
                totals.sum(),
            )?;
        }

        let id = text(&reply["list"]).to_owned();
        if list == self.model.lists.len() {
            self.model.lists.push(List {
                id: id.clone(),
                rows,
            });
        }
        expect_equal("response", "the list id", &self.model.lists[list].id, &id)?;

        let first_new = self.model.payouts.len();
        for row in new.iter().filter(|_| mode != Mode::DryRun) {
            self.model.create(row, user).expect("the row was planned");
        }
        let listed = self.api.list(&format!("?list={id}&"), 50).await?;
        expect_equal(
            "as-predicted",
            format!("payouts of list {id}"),
            self.members(list).len(),
            listed.len(),
        )?;
        for (index, shown) in (first_new..self.model.payouts.len()).rev().zip(&listed) {
            self.learn_ids(index, shown);
        }
        Ok(())
    }

    fn members(&self, list: usize) -> Vec<usize> {
        let all = 0..self.model.payouts.len();
        all.filter(|index| self.model.payouts[*index].order.list == Some(list))
            .collect()
    }

    pub(super) async fn change_list(&mut self) -> Checked {
        let Some(list) = self.pick(&Vec::from_iter(0..self.model.lists.len())) else {
            return Ok(());
        };
        let user = self.user();
        let is_approval = self.rng.chance(0.65);
        let mut results = Vec::new();
        for index in self.members(list) {
            let id = self.model.current(index);
            self.verified[index] = None;
            results.push(if !is_approval {
                self.model.cancel(id)
            } else if self.model[id].approval.is_on_hold {
                Err(CONFLICT)
            } else {
                self.model.approve(id, user)
            });
        }

        let done = results.iter().filter(|result| **result == Ok(true)).count();
        let rejected = results.iter().filter(|result| result.is_err()).count();
        let predicted = match (results.len(), done, rejected) {
            (0, ..) => Err(ProblemKind::NotFound),
            (_, 0, 1..) => Err(CONFLICT),
            _ => Ok(()),
        };
        let verb = if is_approval { "approve" } else { "cancel" };
        let response = self
            .api
            .send(
                user,
                post(&format!("/lists/{}/{verb}", self.model.lists[list].id)),
            )
            .await?;
        if response.was_repeated {
            return Ok(());
        }
        response.check(&predicted)?;
        if predicted.is_err() {
            return Ok(());
        }
        let expected = json!({"done": done, "refused": rejected});
        expect_fields("response", verb, &expected, &response.json())
    }
}
