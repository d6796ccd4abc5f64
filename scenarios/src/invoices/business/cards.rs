//! Card payments at Stripe, whose events arrive late, repeatedly and in any order.

use holdfast_sim::draw::Draws;
use serde_json::{Value, json};

pub const CUSTOMER: &str = "card";
pub const SECRET: &str = "whsec_business";
const FEE: i64 = 204;
const DISPUTE_FEE: i64 = 1_500;

/// The company's account at Stripe. Amounts are in cents.
#[derive(Default)]
pub struct Stripe {
    /// The payments, less refunds and lost disputes.
    pub received: i64,
    pub fees: i64,
    /// The events that have not been acknowledged for the last time.
    undelivered: Vec<Value>,
}

fn transaction(id: String, amount: i64, fee: i64) -> Value {
    json!({"id": id, "amount": amount, "fee": fee, "currency": "eur"})
}

impl Stripe {
    /// Charges an invoice. The charge may be refunded in part, or disputed.
    pub fn charge(&mut self, invoice: &str, total: i64, draws: &mut Draws) {
        let intent = format!("pi_{invoice}");
        let mut created = 0;
        let mut emit = |kind: &str, mut object: Value| {
            object["currency"] = json!("eur");
            if kind != "payment_intent.succeeded" {
                object["payment_intent"] = json!(intent);
            }
            created += 1;
            self.undelivered
                .push(json!({"type": kind, "created": created, "data": {"object": object}}));
        };

        let paid =
            json!({"id": intent, "amount": total, "metadata": {"holdfast_invoice": invoice}});
        emit("payment_intent.succeeded", paid);
        let settled = transaction(format!("txn_{invoice}"), total, FEE);
        let mut charge =
            json!({"id": format!("ch_{invoice}"), "amount": total, "balance_transaction": settled});
        emit("charge.updated", charge.clone());
        self.received += total;
        self.fees += FEE;

        let part = total / 4;
        if draws.chance(0.4) {
            let mut refund =
                json!({"id": format!("re_{invoice}"), "amount": part, "status": "pending"});
            emit("refund.created", refund.clone());
            charge["amount_refunded"] = json!(part);
            emit("charge.refunded", charge);
            if draws.chance(0.3) {
                refund["status"] = json!("failed");
                emit("refund.failed", refund);
            } else {
                self.received -= part;
            }
        }

        if draws.chance(0.4) {
            let mut transactions = vec![transaction(
                format!("txn_out_{invoice}"),
                -part,
                DISPUTE_FEE,
            )];
            let mut dispute = json!({"id": format!("dp_{invoice}"), "amount": part, "balance_transactions": transactions});
            emit("charge.dispute.funds_withdrawn", dispute.clone());
            self.fees += DISPUTE_FEE;
            if draws.chance(0.5) {
                transactions.push(transaction(format!("txn_in_{invoice}"), part, 0));
                dispute["status"] = json!("won");
            } else {
                dispute["status"] = json!("lost");
                self.received -= part;
            }
            dispute["balance_transactions"] = json!(transactions);
            emit("charge.dispute.closed", dispute);
        }
    }

    /// Returns any undelivered event. It may be returned again later.
    pub fn next_event(&mut self, draws: &mut Draws) -> Option<Value> {
        if self.undelivered.is_empty() {
            return None;
        }
        let index = draws.range(0, self.undelivered.len() as u64) as usize;
        Some(if draws.chance(0.2) {
            self.undelivered[index].clone()
        } else {
            self.undelivered.swap_remove(index)
        })
    }
}
