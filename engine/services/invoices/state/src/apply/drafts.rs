//! Drafts and their finalisation.

use super::{ApplyContext, conformity, entries::Cause, invariants};
use crate::{
    command::Outcome,
    store::{self, FullDocument, InvoiceRow, fingerprint, json},
    types::{Draft, EventKind, Series, Status, Summary},
};
use holdfast_invoice::{Document, Kind, sales_tax_name};
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, invalid},
};

/// The kind of record that holds the `first` of a series until that number is assigned.
const FIRST: &str = "first";

/// The next number of a series. It is consumed only when its invoice is written.
pub(super) struct NextNumber {
    series: String,
    form: String,
    count: i64,
    text: String,
}

/// Builds the summary of a document that is not finalised yet.
pub(super) fn draft_summary(id: String, document: &Document) -> Summary {
    Summary {
        id,
        number: None,
        kind: document.kind,
        status: Status::Draft,
        version: 0,
        customer: document.buyer.id.clone().unwrap_or_default(),
        customer_name: document.buyer.name.clone(),
        issue_date: document.issue_date,
        due_date: document.due_date,
        currency: document.currency,
        decimals: document.currency.exponent(),
        total: document.totals.total,
        payable: 0,
        paid: 0,
        refunded: 0,
        credited: 0,
        written_off: 0,
        open: 0,
        overpaid: 0,
        sent_on: None,
        sent_to: Vec::new(),
        reminders: 0,
        reminded_on: None,
        corrects: None,
        subscription: None,
    }
}

impl ApplyContext<'_, '_> {
    /// Returns the outcome of an earlier identical request with this id, if any.
    pub(super) fn repeated(&self, id: Option<&str>, request: i64) -> Applied<Option<Outcome>> {
        let sql = "SELECT place, request FROM invoices JOIN invoices_documents USING (place) WHERE id = ?1";
        match self
            .tables()
            .first(sql, [id], |row| Ok((row.get(0)?, row.get::<_, i64>(1)?)))?
        {
            Some((row_id, known)) if known == request => Ok(Some(Outcome { row_id, done: 0 })),
            Some(_) => Err(conflict(format!(
                "`id`: `{}` was already used by a different request",
                id.unwrap_or_default()
            ))),
            None => Ok(None),
        }
    }

    pub(super) fn create(&mut self, mut draft: Draft) -> Applied<Outcome> {
        if planted!("invoice-id-expires")
            && let Some(id) = &draft.id
            && let Some(known) = store::by_id(self.tables(), id)?
            && known.summary.issue_date < self.today
        {
            draft.id = None;
        }

        let request = fingerprint(&draft);
        if let Some(known) = self.repeated(draft.id.as_deref(), request)? {
            if planted!("finalized-replaced")
                && let Some(mut invoice) = store::at(self.tables(), known.row_id)?
            {
                let document = self.compose(&draft)?;
                self.save_or_finalize(&mut invoice, &draft, document)?;
            }
            return Ok(known);
        }
        let document = self.compose(&draft)?;
        let id = draft.id.clone().unwrap_or_else(|| self.new_id("inv"));
        self.change.concerns(&id);
        let mut invoice = self.insert(draft_summary(id, &document), request)?;
        self.save_or_finalize(&mut invoice, &draft, document)?;
        if invoice.summary.status == Status::Draft {
            self.record(&mut invoice, EventKind::Drafted, None, None, |_| ())?;
        }
        Ok(Outcome {
            row_id: invoice.row_id,
            done: 1,
        })
    }

    pub(super) fn replace(&mut self, invoice: &mut InvoiceRow, draft: Draft) -> Applied {
        Self::only_draft(invoice, "changed")?;
        let document = self.compose(&draft)?;
        self.save_or_finalize(invoice, &draft, document)
    }

    /// Saves a draft, or finalises and emails it if the draft requests that.
    fn save_or_finalize(
        &mut self,
        invoice: &mut InvoiceRow,
        draft: &Draft,
        document: FullDocument,
    ) -> Applied {
        Self::describe(invoice, &document);
        if !draft.finalize && !draft.send {
            let number = self.next_number(&document, draft.series.as_deref())?;
            if planted!("number-at-draft") {
                self.take(&number)?;
            }
            self.write_document(invoice, Some(draft), &document)?;
            return Ok(self.save(invoice)?);
        }
        let number = self.check(&document, draft.series.as_deref())?;
        self.issue(invoice, document, &number)?;
        if draft.send {
            self.send(invoice, Vec::new())
        } else {
            Ok(())
        }
    }

    fn describe(invoice: &mut InvoiceRow, document: &Document) {
        let known = &invoice.summary;
        invariants::assert_replaceable(known);
        invoice.summary = Summary {
            version: known.version,
            ..draft_summary(known.id.clone(), document)
        };
    }

    pub(super) fn delete(&mut self, invoice: &mut InvoiceRow) -> Applied {
        Self::only_draft(invoice, "deleted")?;
        for sql in [
            "DELETE FROM invoices WHERE place = ?1",
            "DELETE FROM invoices_documents WHERE place = ?1",
            "DELETE FROM invoices_words WHERE place = ?1",
        ] {
            self.change.execute(sql, [invoice.row_id])?;
        }
        Ok(())
    }

    fn only_draft(invoice: &InvoiceRow, verb: &str) -> Applied {
        match invoice.summary.status {
            Status::Draft => Ok(()),
            _ => Err(conflict(format!(
                "{} is finalised and cannot be {verb}. Correct it with a credit note, or cancel it with `void`",
                invoice.summary.name()
            ))),
        }
    }

    /// Finalises a draft using the current records. Does nothing if the invoice is already finalised.
    pub(super) fn finalize(&mut self, invoice: &mut InvoiceRow) -> Applied {
        let Some(draft) = store::draft(self.tables(), invoice.row_id)? else {
            if planted!("finalized-again") {
                let number =
                    self.next_number(&store::document(self.tables(), invoice.row_id)?, None)?;
                self.take(&number)?;
                invoice.summary.number = Some(number.text);
                self.save(invoice)?;
            }
            if planted!("void-reopened") && invoice.summary.status == Status::Void {
                self.record(invoice, EventKind::Finalized, None, None, |summary| {
                    summary.status = Status::Open;
                })?;
            }
            return Ok(());
        };
        let document = self.compose(&draft)?;
        self.save_or_finalize(
            invoice,
            &Draft {
                finalize: true,
                ..draft
            },
            document,
        )
    }

    /// Checks that a document may be issued, and determines its number. Writes nothing.
    pub(super) fn check(
        &self,
        document: &FullDocument,
        series: Option<&str>,
    ) -> Applied<NextNumber> {
        self.check_not_paused()?;
        self.plausible("issue_date", document.issue_date, 366)?;
        // Where there is no VAT, an invoice need not be an e-invoice unless the customer requires one.
        let has_no_vat = sales_tax_name(&document.seller.address.country).is_some();
        let profile = document.supplement.profile;
        let needs_tax_rules = !(self.is_upgraded && has_no_vat) || profile.is_some();
        let error = conformity::fault(document)
            .or_else(|| conformity::tax_error(document).filter(|_| needs_tax_rules))
            .or_else(|| conformity::missing_field(document, profile?));
        if let Some(error) = error {
            return Err(invalid(error));
        }
        if document.kind == Kind::Invoice {
            self.check_exchange(document)?;
        }
        self.next_number(document, series)
    }

    fn next_number(&self, document: &Document, series: Option<&str>) -> Applied<NextNumber> {
        let id = series.unwrap_or(match document.kind {
            Kind::Invoice => "invoice",
            Kind::CreditNote => "credit-note",
        });
        let series = store::record::<Series>(self.tables(), id)?.or_else(|| Series::built_in(id));
        let unknown = || {
            invalid(format!(
                "`series`: there is no series `{id}`. `engine invoices set-series` adds one"
            ))
        };
        let series = series.ok_or_else(unknown)?;
        let (before, width, behind) = series.form(document.issue_date).ok_or_else(unknown)?;
        let form = format!("{before}{{}}{behind}");
        let first = store::any_record(self.tables(), FIRST, id)?.unwrap_or(1);
        let last = self.last_count(&form)?;
        let format = |count: i64| format!("{before}{count:0width$}{behind}");
        let is_reissued = planted!("void-number-reissued")
            && store::by_number(self.tables(), &format(last))?
                .is_some_and(|latest| latest.summary.status == Status::Void);

        let count = (last + i64::from(!is_reissued)).max(first);
        let text = format(count);
        match store::by_number(self.tables(), &text)?.filter(|_| !is_reissued) {
            Some(_) => Err(conflict(format!(
                "`series`: another series has given the number {text}. Change the pattern of `{id}`"
            ))),
            None => Ok(NextNumber {
                series: series.id,
                form,
                count,
                text,
            }),
        }
    }

    fn last_count(&self, form: &str) -> Result<i64, SqlError> {
        let last = self.tables().first(
            "SELECT last FROM invoices_counters WHERE form = ?1",
            [form],
            |row| row.get(0),
        )?;
        Ok(last.unwrap_or(0))
    }

    fn take(&self, number: &NextNumber) -> Result<(), SqlError> {
        self.delete_record(FIRST, &number.series)?;
        invariants::assert_new_number(&number.text, number.count, self.last_count(&number.form)?);
        let sql = "INSERT OR REPLACE INTO invoices_counters (form, last) VALUES (?1, ?2)";
        self.change
            .execute(sql, params![number.form, number.count])
            .map(drop)
    }

    /// Makes a series continue at `first`.
    pub(super) fn jump(&self, series: &Series, first: u32) -> Applied {
        let (before, _, behind) = series.form(self.today).expect("the series was checked");
        match self.last_count(&format!("{before}{{}}{behind}"))? {
            last if last >= first.into() => Err(conflict(format!(
                "`first` must be above {last}: the series has already issued that number"
            ))),
            _ => Ok(self.write_record(FIRST, &series.id, &first)?),
        }
    }

    /// Assigns a [checked](Self::check) document its number, and makes it immutable.
    pub(super) fn issue(
        &mut self,
        invoice: &mut InvoiceRow,
        mut document: FullDocument,
        number: &NextNumber,
    ) -> Result<(), SqlError> {
        self.take(number)?;
        document.document.number = Some(number.text.clone());
        invoice.summary.number = document.number.clone();
        if document.kind == Kind::CreditNote {
            self.write_document(invoice, None, &document)?;
            return self.record(invoice, EventKind::Issued, None, None, |summary| {
                summary.status = Status::Issued
            });
        }
        document.document.payment.reference = document.number.clone();
        self.write_document(invoice, None, &document)?;
        let cause = Cause::sale(&document, 1, format!("Invoice {}", number.text));
        self.record(
            invoice,
            EventKind::Finalized,
            None,
            Some(cause),
            |summary| {
                summary.status = Status::Open;
                summary.payable = document.totals.payable;
            },
        )?;
        self.apply_automatic_credit(invoice)
    }

    /// Inserts the rows of a new invoice. The caller must then write its document and summary.
    pub(super) fn insert(&self, summary: Summary, request: i64) -> Result<InvoiceRow, SqlError> {
        let sql = "INSERT INTO invoices (id, customer, corrects, status, open, summary) VALUES (?1, ?2, ?3, 'draft', 0, '')";
        let row_id = self
            .change
            .insert(sql, params![summary.id, summary.customer, summary.corrects])?;
        self.change.execute(
            "INSERT INTO invoices_documents (place, request, document) VALUES (?1, ?2, '')",
            [row_id, request],
        )?;
        Ok(InvoiceRow { row_id, summary })
    }

    fn write_document(
        &self,
        invoice: &InvoiceRow,
        draft: Option<&Draft>,
        document: &FullDocument,
    ) -> Result<(), SqlError> {
        let sql =
            "UPDATE invoices_documents SET logo = ?2, draft = ?3, document = ?4 WHERE place = ?1";
        self.change.execute(
            sql,
            params![
                invoice.row_id,
                self.logo()?,
                draft.map(json),
                json(document)
            ],
        )?;
        let summary = &invoice.summary;
        let references = [
            &summary.number,
            &document.order_reference,
            &document.buyer_reference,
            &summary.subscription,
        ];
        let words = references.into_iter().flatten().chain([
            &summary.id,
            &summary.customer,
            &summary.customer_name,
        ]);
        let words = words
            .map(|word| store::folded(word))
            .collect::<Vec<_>>()
            .join("\n");
        let sql = "INSERT OR REPLACE INTO invoices_words (place, words) VALUES (?1, ?2)";
        self.change
            .execute(sql, params![invoice.row_id, words])
            .map(drop)
    }
}
