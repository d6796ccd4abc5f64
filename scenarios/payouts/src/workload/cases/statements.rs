//! Statement lines on both sides of each rule of matching, their candidates, and their assignment.

use super::{PAYEE, Run, Workload, sepa_list, status};
use crate::{
    api::{post, request},
    bank::xml::{details, document, element, reason, signed},
    calendar::date,
    catalog::{Currency, EUR},
    json::{expect_fields, text},
    model::CONFLICT,
};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_node::http::ProblemKind::{BadRequest, NotFound};
use http::Method;
use serde_json::{Value, json};

const ACCOUNT: &str = "lines";
const IBAN: &str = "FI2112345600000785";
const OTHER_PAYEE: [&str; 2] = ["Quill Paper", "ES9121000418450200051332"];

/// An entry of a statement: its amount, its day, and its other elements.
pub(super) type Booking = (i64, i64, String);

/// Builds a camt.053 without balances. `account` is the content of `Acct/Id`.
pub(super) fn statement(account: &str, currency: Currency, bookings: &[Booking]) -> String {
    let entries = bookings
        .iter()
        .enumerate()
        .map(|(index, (amount, day, more))| {
            let reference = element("AcctSvcrRef", &format!("B{index}X{}", amount.abs()));
            let booking = signed(*amount, currency)
                + &element("Sts/Cd", "BOOK")
                + &element("BookgDt/Dt", &date(*day));
            element("Ntry", &(booking + &reference + more))
        });
    let content =
        element("Id", "S") + &element("Acct/Id", account) + &Vec::from_iter(entries).concat();
    document(
        "camt.053.001.08",
        "BkToCstmrStmt",
        &element("Stmt", &content),
    )
}

pub(super) fn code(family: &str) -> String {
    element("BkTxCd/Domn/Fmly/SubFmlyCd", family)
}

/// Builds details without amounts. `more` is added to each.
fn naming(payouts: &[&str], more: &str) -> String {
    let details = |payout: &&str| {
        element(
            "TxDtls",
            &(element("Refs/EndToEndId", &format!("{payout}-A1")) + more),
        )
    };
    element(
        "NtryDtls",
        &Vec::from_iter(payouts.iter().map(details)).concat(),
    )
}

fn party(role: &str, [name, iban]: [&str; 2]) -> String {
    let content =
        element(&format!("{role}/Pty/Nm"), name) + &element(&format!("{role}Acct/Id/IBAN"), iban);
    element("RltdPties", &content)
}

fn booked(status: &str, is_debited: bool, is_credited: bool) -> Value {
    json!({"status": status, "is_debited": is_debited, "is_credited": is_credited})
}

fn line_of<'a>(lines: &'a [Value], amount: &str) -> &'a Value {
    lines
        .iter()
        .find(|line| line["amount"] == amount)
        .unwrap_or(&Value::Null)
}

/// Returns entries that refer to payouts, and the amounts of the lines that must stay unmatched.
fn named_bookings(day: i64) -> (Vec<Booking>, Vec<&'static str>) {
    let of = |payout| naming(&[payout], "");
    let returned = reason("RtrInf", Some("MS03"));
    let parts =
        details("PART-1-A1", -12_000, EUR, None) + &details("PART-2-A1", -13_000, EUR, None);
    let remittance = element("CdtrRefInf/Ref", "Order") + &element("AddtlRmtInf", "Maple");
    let remittance = element("RmtInf/Strd", &remittance);
    let bookings = [
        // Charges are up to 100, and at most half.
        (-110_000, of("COSTLY")),
        (-110_101, of("TOO-COSTLY")),
        (-1_503, of("HALVED")),
        (-1_507, of("OVER-HALF")),
        (-1_999, of("UNDERPAID")),
        (-3_000, of("CHARGED")),
        (-50, code("CHRG") + &of("CHARGED")),
        (-70, element("BkTxCd/Prtry/Cd", "NCHG+808")),
        (30, code("FEES")),
        // An incoming payment may have the same end-to-end id.
        (3_000, of("CHARGED")),
        (4_000, code("RRTN") + &of("CODED")),
        (4_800, naming(&["EXPLAINED"], &returned)),
        (
            6_000,
            of("WORDED") + &element("AddtlNtryInf", "Return of funds"),
        ),
        (6_500, element("RvslInd", "true") + &of("REVERSED")),
        (-15_000, naming(&["PAIR-1", "PAIR-2"], "")),
        (16_999, naming(&["BACK-1", "BACK-2"], &returned)),
        (17_000, naming(&["BACK-1", "BACK-2"], &returned)),
        (-9_000, of("REPEATED")),
        (-9_001, of("REPEATED")),
        (-25_100, element("NtryDtls", &parts)),
        // This payout is from another account.
        (-1_750, of("ENTRY-7")),
        (
            -30_000,
            element(
                "NtryDtls/TxDtls",
                &(party("Cdtr", OTHER_PAYEE) + &remittance),
            ),
        ),
    ];
    let open = vec![
        "-1101.01", "-15.07", "-19.99", "30.00", "169.99", "-90.01", "-1.00", "-17.50", "-300.00",
    ];
    (
        bookings.map(|(amount, more)| (amount, day, more)).into(),
        open,
    )
}

impl Workload {
    pub(super) async fn check_statements(&mut self) -> Checked {
        self.set_record(
            &format!("/accounts/{ACCOUNT}"),
            json!({"name": "Meadow Oy", "iban": IBAN}),
        )
        .await?;
        self.add_manual_rail(ACCOUNT, ACCOUNT, "sepa", 100).await?;
        let mut rows = sepa_list(&[
            ("COSTLY", "1000.00"),
            ("TOO-COSTLY", "1001.00"),
            ("HALVED", "10.02"),
            ("OVER-HALF", "10.04"),
            ("UNDERPAID", "20.00"),
            ("CHARGED", "30.00"),
            ("CODED", "40.00"),
            ("EXPLAINED", "50.00"),
            ("WORDED", "60.00"),
            ("REVERSED", "65.00"),
            ("PAIR-1", "70.00"),
            ("PAIR-2", "80.00"),
            ("BACK-1", "84.00"),
            ("BACK-2", "86.00"),
            ("REPEATED", "90.00"),
            ("PART-1", "120.00"),
            ("PART-2", "130.00"),
            ("SAME-AMOUNT", "300.00"),
        ]);
        let payee = OTHER_PAYEE.join(",");
        rows += &format!(
            "NEAR,315.00,{payee},\nLIKELY,300.00,{payee},Order Maple\nUNLIKELY,299.00,{PAYEE},\n"
        );
        let run = self.send_list(ACCOUNT, "EUR", &rows).await?;
        let day = self.file_day(run.file("COSTLY")).await?;

        let lines = self.check_named_lines(&run, day).await?;
        self.check_assignments(&run, &lines).await?;
        self.check_other_formats(&run, day).await?;
        self.check_file_lines().await
    }

    async fn check_named_lines(&mut self, run: &Run, day: i64) -> Checked<Vec<Value>> {
        let (bookings, mut open) = named_bookings(day);
        let content = statement(&element("IBAN", IBAN), EUR, &bookings);
        // One entry has three lines.
        let count = bookings.len() + 2;
        self.read_response(
            "named lines",
            &content,
            [count, count - open.len(), open.len()],
        )
        .await?;
        let lines = self.open_lines(ACCOUNT).await?;
        let mut amounts = Vec::from_iter(lines.iter().map(|line| text(&line["amount"])));
        amounts.sort_unstable();
        open.sort_unstable();
        expect_equal("lines-matched", "unmatched lines", open, amounts)?;

        let unpaid = booked("sent", false, false);
        let paid = booked("settled", true, false);
        let back = booked("returned", false, true);
        let expected = json!({
            "COSTLY": paid, "HALVED": paid, "CHARGED": paid, "PAIR-1": paid, "PAIR-2": paid, "REPEATED": paid, "PART-1": paid,
            "PART-2": paid, "TOO-COSTLY": unpaid, "OVER-HALF": unpaid, "UNDERPAID": unpaid, "LIKELY": unpaid,
            "CODED": back, "WORDED": back, "REVERSED": back, "BACK-1": back, "BACK-2": back,
            "EXPLAINED": {"status": "returned", "is_credited": true, "reason": {"code": "MS03"}},
        });
        self.expect_attempts(run, "after a statement", expected)
            .await?;

        let expected = json!({
            "name": OTHER_PAYEE[0], "date": date(day), "text": "Order Maple", "is_notification": false,
            "why": "it names no payout",
            "candidates": [
                {"id": "LIKELY-A1", "amount": "300.00", "agrees": ["amount", "account", "name", "reference"]},
                {"id": "NEAR-A1", "amount": "315.00", "agrees": ["nearly the amount", "account", "name"]},
                {"id": "SAME-AMOUNT-A1", "amount": "300.00", "agrees": ["amount"]},
            ],
        });
        expect_fields(
            "lines-matched",
            "a line with a payee",
            &expected,
            line_of(&lines, "-300.00"),
        )?;
        let expected = json!({"id": "UNDERPAID-A1", "agrees": ["id", "nearly the amount"]});
        expect_fields(
            "lines-matched",
            "a line with an id",
            &expected,
            &line_of(&lines, "-19.99")["candidates"][0],
        )?;
        Ok(lines)
    }

    async fn check_assignments(&mut self, run: &Run, lines: &[Value]) -> Checked {
        let [debit, credit] =
            ["-300.00", "30.00"].map(|amount| text(&line_of(lines, amount)["id"]));
        let foreign = text(&line_of(lines, "-17.50")["id"]);
        let assignments = [
            (debit, json!({}), Err(BadRequest)),
            (
                debit,
                json!({"to": ["LIKELY"], "ledger_account": "expenses:other"}),
                Err(BadRequest),
            ),
            (debit, json!({"to": ["MISSING"]}), Err(NotFound)),
            (debit, json!({"to": ["NEAR"]}), Err(CONFLICT)),
            (debit, json!({"to": [run.file("LIKELY")]}), Err(CONFLICT)),
            (foreign, json!({"to": ["ENTRY-7"]}), Err(CONFLICT)),
            (debit, json!({"to": ["LIKELY", "LIKELY-A1"]}), Ok(())),
            (credit, json!({"to": ["CHARGED"]}), Ok(())),
        ];
        for (line, body, predicted) in assignments {
            let call = request(Method::POST, &format!("/lines/{line}/assign"), &body);
            self.api.expect(0, call, &predicted).await?;
        }
        let expected = json!({"LIKELY": booked("settled", true, false), "CHARGED": booked("returned", true, true)});
        self.expect_attempts(run, "after assignments", expected)
            .await?;

        for line in [debit, credit] {
            self.api
                .succeed(post(&format!("/v1/bank/lines/{line}/unmatch")))
                .await?;
        }
        let expected = json!({"LIKELY": booked("settled", false, false), "CHARGED": booked("returned", true, false)});
        self.expect_attempts(run, "after unmatching", expected)
            .await
    }

    /// A notification settles a payout, but only a statement shows its debit. MT940 has its ids in the text.
    async fn check_other_formats(&mut self, run: &Run, day: i64) -> Checked {
        let notification = statement(
            &element("IBAN", IBAN),
            EUR,
            &[(-31_500, day, naming(&["NEAR"], ""))],
        );
        let notification = notification
            .replace("BkToCstmrStmt", "BkToCstmrDbtCdtNtfctn")
            .replace("Stmt>", "Ntfctn>");
        self.send_response(
            "a notification",
            notification.replace("camt.053", "camt.054").as_bytes(),
        )
        .await?;

        let short = date(day + 1)[2..].replace('-', "");
        let fields = [
            format!(":20:S\n:25:{IBAN}\n:28C:2\n:60F:C{short}EUR1000,00"),
            format!(":61:{short}D299,00NTRFNONREF\n:86:Transfer (unlikely-a1) of ours"),
            format!(":62F:C{short}EUR701,00\n-\n"),
        ];
        self.send_response("an MT940", fields.join("\n").as_bytes())
            .await?;
        let expected = json!({"NEAR": booked("settled", false, false), "UNLIKELY": booked("settled", true, false)});
        self.expect_attempts(run, "after other formats", expected)
            .await
    }

    /// A line without references or a payee is matched to the only file with its total from those days.
    async fn check_file_lines(&mut self) -> Checked {
        self.add_manual_rail(ACCOUNT, ACCOUNT, "sepa", 2).await?;
        let files = [
            ("BY-ID", 7_000),
            ("BEFORE", 7_001),
            ("TOO-EARLY", 7_002),
            ("AFTER", 7_003),
            ("TOO-LATE", 7_004),
            ("TO-US", 7_005),
            ("TO-OTHERS", 7_006),
            ("EQUAL", 7_000),
            ("TWIN-1", 7_007),
            ("TWIN-2", 7_007),
        ];
        let pairs = files.map(|(id, total)| {
            format!("{id},{}.00,{PAYEE},\n{id}-REST,1.00,{PAYEE},\n", total - 1)
        });
        let rows = sepa_list(&[]) + &pairs.concat();
        let run = self.send_list(ACCOUNT, "EUR", &rows).await?;
        let day = self.file_day(run.file("BY-ID")).await?;

        let creditor = |name| element("NtryDtls/TxDtls/RltdPties/Cdtr/Nm", name);
        let bookings = [
            (
                -700_000,
                day,
                element("NtryDtls/Btch/PmtInfId", run.file("BY-ID")),
            ),
            (-700_100, day - 2, String::new()),
            (-700_200, day - 3, String::new()),
            (-700_300, day + 3, String::new()),
            (-700_400, day + 4, String::new()),
            (-700_500, day, creditor("MEADOW OY")),
            (-700_600, day, creditor("Somebody")),
            (-700_700, day, String::new()),
        ];
        // Another account in the same file is only a finding.
        let foreign = element("Stmt/Acct/Id/IBAN", OTHER_PAYEE[1])
            .replace("</Acct>", "<Ccy>EUR</Ccy></Acct>");
        let content = statement(&element("IBAN", IBAN), EUR, &bookings);
        let content = content.replace("<Stmt>", &format!("{foreign}<Stmt>"));
        self.read_response("lines of files", &content, [9, 4, 5])
            .await?;
        let sent = status("sent");
        let paid = booked("settled", true, false);
        let expected = json!({
            "BY-ID": paid, "BEFORE": paid, "AFTER": paid, "TO-US": paid,
            "TOO-EARLY": sent, "TOO-LATE": sent, "TO-OTHERS": sent, "EQUAL": sent, "TWIN-1": sent, "TWIN-2": sent,
        });
        self.expect_attempts(&run, "after lines of files", expected)
            .await?;

        let lines = self.open_lines(ACCOUNT).await?;
        let expected = json!({"id": run.file("TO-OTHERS"), "agrees": ["amount", "day"]});
        let first = &line_of(&lines, "-7006.00")["candidates"][0];
        expect_fields("lines-matched", "the likeliest file", &expected, first)
    }
}
