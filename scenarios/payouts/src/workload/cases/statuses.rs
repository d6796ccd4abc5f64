//! Status reports, returns and responses to recalls, in the forms that ISO 20022 allows.

use super::{Run, Workload, sepa_list, status};
use crate::{
    api::{request, upload},
    bank::xml::{self, document, element, money, reason},
    catalog::EUR,
    json::expect_fields,
};
use holdfast_harness::expect::Checked;
use http::Method;
use serde_json::{Value, json};

const ACCOUNT: &str = "reports";
/// The rail whose files hold many payouts, and the one whose files hold one.
const BULK: &str = "reports-bulk";
const SINGLE: &str = "reports-single";

fn about(payout: &str) -> String {
    element("OrgnlEndToEndId", &format!("{payout}-A1"))
}

fn transaction(payout: &str, status: &str, code: Option<&str>) -> String {
    xml::transaction_status(&about(payout), status, code)
}

fn original(file: &str, name: &str) -> String {
    element("OrgnlMsgId", file) + &element("OrgnlMsgNmId", name)
}

fn ended(status: &str, code: &str) -> Value {
    json!({"status": status, "reason": {"code": code}})
}

fn resolution(content: &str) -> String {
    let content = element(
        "RsltnOfInvstgtn",
        &(element("Assgnmt/Id", "BANK") + content),
    );
    element("Document", &content)
}

impl Workload {
    pub(super) async fn check_statuses(&mut self) -> Checked {
        let account = json!({"name": "Meadow Sarl", "iban": "lu28 0019 4006 4475 0000"});
        let reply = self
            .set_record(&format!("/accounts/{ACCOUNT}"), account)
            .await?;
        let expected = json!({"iban": "LU280019400644750000", "currency": "EUR"});
        expect_fields("response", ACCOUNT, &expected, &reply)?;
        self.add_manual_rail(BULK, ACCOUNT, "sepa", 100).await?;
        self.add_manual_rail(SINGLE, ACCOUNT, "sepa", 1).await?;

        let rows = sepa_list(&[
            ("RECEIVED", "1.01"),
            ("DOUBTED", "1.02"),
            ("CONFIRMED", "1.03"),
            ("ECHOED", "1.04"),
            ("PARTED", "1.05"),
            ("OTHER", "1.06"),
            ("LARGE", "1000.00"),
            ("LARGE-SHORT", "1000.00"),
            ("SMALL", "10.00"),
            ("SMALL-SHORT", "10.00"),
            ("HALF", "10.00"),
            ("HALF-SHORT", "10.00"),
        ]);
        let bulk = self.send_list(BULK, "EUR", &rows).await?;
        self.check_own_order(&bulk).await?;
        self.check_transaction_statuses(&bulk).await?;
        self.check_returns(&bulk).await?;

        let rows = sepa_list(&[
            ("UNNAMED", "2.01"),
            ("INHERITS", "2.02"),
            ("TWICE", "2.03"),
            ("RECALLED", "2.04"),
        ]);
        let single = self.send_list(SINGLE, "EUR", &rows).await?;
        self.check_file_statuses(&single, &bulk).await?;
        self.check_recall_responses(&single).await
    }

    /// Reads a file that the service wrote, as an operator does after a restore.
    async fn check_own_order(&mut self, run: &Run) -> Checked {
        let order = self.file_content(run.file("OTHER")).await?;
        self.read_response("an order", &order, [12, 0, 0]).await?;
        for (name, error) in [
            ("<NbOfTxs>", "NbOfTxs: the count is 112"),
            ("<CtrlSum>", "CtrlSum: the sum is 12046.21"),
        ] {
            let positions = [("GrpHdr", order.find(name)), ("PmtInf", order.rfind(name))];
            for (level, position) in positions {
                let mut corrupt = order.clone();
                corrupt.insert(position.unwrap_or_default() + name.len(), '1');
                self.expect_error(upload("/inbox", &corrupt), &format!("{level}/{error}"))
                    .await?;
            }
        }
        Ok(())
    }

    async fn check_transaction_statuses(&mut self, run: &Run) -> Checked {
        let receipts = [
            "RCVD", "ACTC", "PATC", "PDNG", "ACWP", "ACFW", "RCVC", "RVNC", "RVNA", "RVNM", "RVMC",
            "RVCM", "ZZZZ",
        ];
        let receipts = receipts.map(|code| transaction("RECEIVED", code, None));
        self.read_response("receipts", &xml::pacs_002(&receipts.concat()), [13, 0, 4])
            .await?;

        let echo = |payout: &str, amount| {
            let amount = element("OrgnlTxRef/Amt", &money("InstdAmt", amount, EUR));
            xml::transaction_status(&(about(payout) + &amount), "acsc", None)
        };
        let statuses = [
            transaction("DOUBTED", "RJCT", Some("AM05")),
            transaction("CONFIRMED", "ACCC", None),
            transaction("CONFIRMED", "RJCT", Some("AM05")),
            transaction("CONFIRMED", "RJCT", Some("AM04")),
            echo("ECHOED", 104),
            echo("OTHER", 107),
            xml::transaction_status(&element("OrgnlEndToEndId", "OTHER-A2"), "ACSC", None),
            xml::transaction_status(&element("OrgnlEndToEndId", "NOTPROVIDED"), "ACSC", None),
        ];
        self.read_response("statuses", &xml::pacs_002(&statuses.concat()), [8, 2, 5])
            .await?;
        let expected = json!({
            "RECEIVED": status("sent"), "DOUBTED": status("sent"), "OTHER": status("sent"),
            "CONFIRMED": {"status": "settled", "reason": null}, "ECHOED": status("settled"),
        });
        self.expect_attempts(run, "after statuses", expected)
            .await?;

        // In a partly accepted file, a reason alone rejects a transaction.
        let explanation = "<StsRsnInf><Rsn><Prtry>X9</Prtry></Rsn><AddtlInf>not  on</AddtlInf><AddtlInf>file</AddtlInf></StsRsnInf>";
        let transactions = element("TxInfAndSts", &(about("PARTED") + explanation))
            + &element("TxInfAndSts", &about("OTHER"));
        let partial = xml::group_status(run.file("OTHER"), "PART", None, &transactions);
        self.read_response("a partial acceptance", &partial, [2, 2, 0])
            .await?;
        self.read_response("a repeated acceptance", &partial, [2, 0, 0])
            .await?;
        let expected = json!({
            "PARTED": {"status": "failed", "reason": {"code": "X9", "text": "not on file"}},
            "OTHER": status("accepted"), "ECHOED": status("settled"),
        });
        self.expect_attempts(run, "after a partial acceptance", expected)
            .await
    }

    /// A bank may keep up to 100 of a return, and at most half.
    async fn check_returns(&mut self, run: &Run) -> Checked {
        let stated = money("OrgnlIntrBkSttlmAmt", 1_000, EUR);
        let returns = [
            ("LARGE", 90_000, reason("RtrRsnInf", Some("LEGL"))),
            ("LARGE-SHORT", 89_999, String::new()),
            ("SMALL", 500, String::new()),
            ("SMALL-SHORT", 499, String::new()),
            ("HALF", 500, stated.clone()),
            ("HALF-SHORT", 499, stated),
        ];
        let returns = returns.map(|(payout, amount, more)| {
            element(
                "TxInf",
                &(about(payout) + &money("RtrdIntrBkSttlmAmt", amount, EUR) + &more),
            )
        });
        let total = money("TtlRtrdIntrBkSttlmAmt", 181_997, EUR);
        let header =
            format!("<MsgId>BANK</MsgId><NbOfTxs>6</NbOfTxs><CtrlSum>1819.970</CtrlSum>{total}");
        let group = element("OrgnlMsgId", run.file("OTHER")) + &reason("RtrRsnInf", Some("MS03"));
        let content =
            element("GrpHdr", &header) + &element("OrgnlGrpInf", &group) + &returns.concat();

        let payment = xml::pacs_002(&transaction("HALF-SHORT", "ACSC", None));
        self.read_response("a payment", &payment, [1, 1, 0]).await?;
        self.read_response("returns", &element("Document/PmtRtr", &content), [6, 3, 3])
            .await?;
        let expected = json!({
            "LARGE": ended("returned", "LEGL"), "SMALL": ended("returned", "MS03"), "HALF": ended("returned", "MS03"),
            "LARGE-SHORT": status("settled"), "SMALL-SHORT": status("settled"), "HALF-SHORT": status("settled"),
        });
        self.expect_attempts(run, "after returns", expected).await
    }

    async fn check_file_statuses(&mut self, run: &Run, bulk: &Run) -> Checked {
        // Without an end-to-end id, the file's id suffices if the file has one payout.
        for (file, counts) in [
            (run.file("UNNAMED"), [1, 1, 0]),
            (bulk.file("OTHER"), [1, 0, 1]),
        ] {
            let group = element("OrgnlGrpInfAndSts", &original(file, "pain.001.001.09"));
            let report = xml::pacs_002(&(group + &xml::transaction_status("", "ACSC", None)));
            self.read_response("a status without references", &report, counts)
                .await?;
        }

        // A transaction inherits the rejection of its own file, and of no other.
        let groups = [
            (run.file("INHERITS"), "RJCT", Some("AM04")),
            (run.file("TWICE"), "RJCT", Some("DUPL")),
            ("FORWARDED", "ACCP", None),
            ("UNKNOWN-FILE", "RJCT", None),
        ];
        let groups = groups.map(|(file, status, code)| {
            let content = element("OrgnlMsgId", file)
                + &element("GrpSts", status)
                + &reason("StsRsnInf", code);
            element("OrgnlGrpInfAndSts", &content)
        });
        let inheriting =
            element("OrgnlGrpInf/OrgnlMsgId", run.file("INHERITS")) + &about("INHERITS");
        let transactions =
            element("TxInfAndSts", &inheriting) + &element("TxInfAndSts", &about("RECALLED"));
        let report = xml::pacs_002(&(groups.concat() + &transactions));
        self.read_response("statuses of files", &report, [5, 1, 2])
            .await?;
        let expected = json!({
            "UNNAMED": status("settled"), "INHERITS": ended("failed", "AM04"), "TWICE": status("sent"), "RECALLED": status("sent"),
        });
        self.expect_attempts(run, "after statuses of files", expected)
            .await
    }

    async fn check_recall_responses(&mut self, run: &Run) -> Checked {
        let recall = request(
            Method::POST,
            "/RECALLED/recall",
            &json!({"reason": "fraud"}),
        );
        self.api.succeed(recall).await?;

        let of_recall = |status| {
            let group = element("OrgnlGrpInfAndSts", &original("RECALL", "camt.056.001.08"));
            xml::pacs_002(&(group + &transaction("RECALLED", status, Some("LEGL"))))
        };
        let file = element("OrgnlMsgId", run.file("RECALLED"));
        let of_file = element(
            "CxlDtls/OrgnlGrpInfAndSts",
            &(file + &element("GrpCxlSts", "ACCR")),
        );
        let responses = [
            (
                "a settled recall",
                of_recall("ACSC"),
                [0, 0, 0],
                "requested",
            ),
            (
                "a pending recall",
                xml::camt_029("RECALLED-A1", "PDCR"),
                [1, 0, 0],
                "requested",
            ),
            ("a rejected recall", of_recall("RJCT"), [1, 1, 0], "refused"),
            (
                "a repeated rejection",
                xml::camt_029("RECALLED-A1", "RJCR"),
                [1, 0, 0],
                "refused",
            ),
            (
                "the recall of a file",
                resolution(&of_file),
                [1, 1, 0],
                "accepted",
            ),
            (
                "a late rejection",
                xml::camt_029("RECALLED-A1", "RJCR"),
                [1, 0, 0],
                "accepted",
            ),
        ];
        for (subject, content, counts, state) in responses {
            self.read_response(subject, &content, counts).await?;
            self.expect_attempts(
                run,
                subject,
                json!({"RECALLED": {"status": "sent", "recall": state}}),
            )
            .await?;
        }

        let case = element("RslvdCase/Id", run.file("UNNAMED")) + &element("Sts/Conf", "CNCL");
        self.read_response("a resolved case", &resolution(&case), [1, 1, 0])
            .await?;
        let listed = element(
            "TxInfAndSts",
            &(about("TWICE") + &reason("CxlStsRsnInf", Some("LEGL"))),
        );
        let batch = element(
            "CxlDtls/OrgnlPmtInfAndSts",
            &(element("PmtInfCxlSts", "RJCR") + &listed),
        );
        self.read_response("the rejection of a batch", &resolution(&batch), [1, 1, 0])
            .await?;
        let expected = json!({
            "UNNAMED": {"status": "settled", "recall": "accepted"},
            "TWICE": {"status": "sent", "recall": "refused", "reason": {"code": "LEGL"}},
        });
        self.expect_attempts(run, "after resolutions", expected)
            .await
    }

    /// A report proves that the bank has the file, which therefore must not go to the outbox.
    pub(super) async fn check_reports_before_handover(&mut self) -> Checked {
        self.set_outbox_down(true);
        self.add_manual_rail(BULK, ACCOUNT, "sepa", 2).await?;
        let rows = sepa_list(&[
            ("EARLY-1", "3.01"),
            ("EARLY-2", "3.02"),
            ("EARLY-3", "3.03"),
            ("EARLY-4", "3.04"),
        ]);
        let run = self.send_list(BULK, "EUR", &rows).await?;

        let payment = xml::pacs_002(&transaction("EARLY-1", "ACSC", None));
        self.read_response("an early payment", &payment, [1, 1, 0])
            .await?;
        let group = element("OrgnlMsgId", run.file("EARLY-3")) + &element("GrpSts", "RCVD");
        let receipt = document(
            "pain.002.001.10",
            "CstmrPmtStsRpt",
            &element("OrgnlGrpInfAndSts", &group),
        );
        self.read_response("an early receipt", &receipt, [1, 1, 0])
            .await?;
        let expected = json!({
            "EARLY-1": status("settled"), "EARLY-2": status("sent"), "EARLY-3": status("sent"), "EARLY-4": status("sent"),
        });
        self.expect_attempts(&run, "after early reports", expected)
            .await?;

        for payout in ["EARLY-1", "EARLY-3"] {
            let shown = self
                .api
                .get(&format!("/files/{}", run.file(payout)))
                .await?;
            expect_fields(
                "delivered",
                payout,
                &json!({"state": "handed-over"}),
                &shown,
            )?;
        }
        self.set_outbox_down(false);
        Ok(())
    }
}
