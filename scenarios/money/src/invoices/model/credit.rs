//! Credit notes.

use super::{
    Invoice, Model, Predicted,
    amounts::{Amounts, Line, ONE, SCALE, breakdown, decimals, fixed, share, split},
    calendar::{date, day_of},
    compose::Document,
    conflict, invalid,
    invoice::{LineCredit, sale},
    items,
    lifecycle::{amount, check_unambiguous},
    require, text,
};
use serde_json::{Value, json};

/// Returns whether the credits for a line stay within its quantity and, if one has its own price, within its amount.
fn fits_line(document: &Document, index: usize, credits: &[&LineCredit]) -> bool {
    let line = &document.amounts.lines[index];
    let credits = || credits.iter().filter(|credit| credit.index == index);
    let within = |sum: i64, billed: i64| sum <= billed.max(0) && (billed >= 0 || sum >= billed);
    let billed = part_of_line(document, line, &json!({})).map_or(line.amount(), |all| all.amount());
    within(
        credits().filter_map(|credit| credit.quantity).sum(),
        line.quantity,
    ) && (credits().all(|credit| credit.quantity.is_some())
        || within(credits().map(|credit| credit.amount).sum(), billed))
}

/// Returns the amount including VAT that has not been credited.
fn creditable(invoice: &Invoice) -> i64 {
    invoice
        .creditable
        .values()
        .map(|subtotal| subtotal.gross())
        .sum()
}

/// Returns the credit for a part of an invoice's line, with its share of the discounts.
fn part_of_line(document: &Document, line: &Line, request: &Value) -> Predicted<Line> {
    let quantity = fixed(&request["quantity"], SCALE);
    if let Some(price) = fixed(&request["price"], SCALE) {
        return Ok(Line::new(
            quantity.unwrap_or(ONE),
            price,
            line.rate,
            &document.currency,
        ));
    }
    let quantity = quantity.unwrap_or(line.quantity);
    require(
        quantity.abs() <= line.quantity.abs(),
        invalid("that quantity was not invoiced"),
    )?;

    let mut credit = Line::new(quantity, line.price, line.rate, &document.currency);
    credit.name.clone_from(&line.name);
    credit.product.clone_from(&line.product);
    for amount in &line.adjustments {
        credit
            .adjustments
            .push(share(*amount, quantity, line.quantity));
    }
    let sum = document.amounts.line_sums()[&line.rate];
    for (rate, amount) in &document.amounts.adjustments {
        if *rate == line.rate && *amount < 0 {
            require(sum != 0, invalid("the discount cannot be split"))?;
            credit.adjustments.push(share(
                *amount,
                line.amount() * quantity,
                sum * line.quantity,
            ));
        }
    }
    Ok(credit)
}

/// Returns the amounts of a credit note for `lines`, else for `amount`, else for everything that remains.
fn credit_amounts(invoice: &Invoice, lines: Vec<Line>, amount: Option<i64>) -> Amounts {
    let original = &invoice.document.amounts;
    let mut amounts = if !lines.is_empty() {
        Amounts {
            is_gross: original.is_gross,
            lines,
            ..Amounts::default()
        }
        .with_subtotals()
    } else if amount.is_none() && invoice.creditable == original.subtotals {
        Amounts {
            prepaid: 0,
            rounding: 0,
            ..original.clone()
        }
    } else {
        let rows = breakdown(&invoice.creditable);
        let mut parts = Vec::from_iter(rows.iter().map(|(_, subtotal)| subtotal.gross()));
        if let Some(amount) = amount {
            parts = split(
                amount,
                &Vec::from_iter(parts.iter().map(|part| *part.max(&0))),
            );
        }
        let lines = rows.iter().zip(parts).filter(|(_, part)| *part != 0);
        let lines =
            lines.map(|((rate, _), part)| Line::flat(part, *rate, &invoice.document.currency));
        Amounts {
            is_gross: true,
            lines: lines.collect(),
            ..Amounts::default()
        }
        .with_subtotals()
    };

    // The last credit at a rate returns the VAT that remains, and the last of all the rounding.
    let tolerance = 10_i64.pow(decimals(&invoice.document.currency)) / 2;
    for (rate, subtotal) in &mut amounts.subtotals {
        if let Some(left) = invoice.creditable.get(rate)
            && !amounts.is_gross
            && left.net == subtotal.net
            && (left.tax - subtotal.tax).abs() <= tolerance
        {
            subtotal.tax = left.tax;
        }
    }
    if amounts.total() == creditable(invoice) {
        amounts.rounding = original.rounding;
    }
    amounts
}

impl Model {
    pub fn credit(&mut self, index: usize, request: &Value) -> Predicted<usize> {
        if let Some(note) = self.repeated(request)? {
            let is_same = self.invoices[note]
                .corrects
                .as_ref()
                .is_some_and(|(corrected, _)| *corrected == index);
            return require(is_same, conflict("a different request has used the id"))
                .map(|()| note);
        }
        if self.invoices[index].is_in_force() {
            check_unambiguous(&self.invoices[index], request)?;
        }
        self.check_creditable(index)?;
        let document = &self.invoices[index].document;
        let lines = items(&request["lines"])
            .iter()
            .map(|line| self.credit_line(document, line));
        let (lines, credits): (Vec<_>, Vec<_>) = lines.collect::<Predicted<_>>()?;

        let credits = credits.into_iter().flatten().collect();
        let note = self.issue_credit(index, request, lines, credits)?;
        if request["send"] == true {
            self.send(note, &Value::Null)?;
        }
        Ok(note)
    }

    pub(super) fn check_creditable(&self, index: usize) -> Predicted {
        let invoice = &self.invoices[index];
        require(
            invoice.is_in_force() && creditable(invoice) > 0,
            conflict("nothing is left to credit"),
        )
    }

    fn credit_line(
        &self,
        document: &Document,
        request: &Value,
    ) -> Predicted<(Line, Option<LineCredit>)> {
        let lines = &document.amounts.lines;
        let part_of = |index: usize| {
            let line = lines.get(index).ok_or(invalid("the line does not exist"))?;
            let part = part_of_line(document, line, request)?;
            let credit = LineCredit {
                index,
                quantity: request["price"].is_null().then_some(part.quantity),
                amount: part.amount(),
            };
            Ok((part, Some(credit)))
        };
        if let Some(position) = request["line"].as_u64() {
            return part_of((position as usize).wrapping_sub(1));
        }

        let name = text(&request["name"]);
        let product = request["product"].as_str();
        let is_named = |line: &Line| match product {
            Some(_) => line.product.as_deref() == product,
            None => line
                .name
                .as_ref()
                .is_some_and(|own| own.eq_ignore_ascii_case(name)),
        };
        match Vec::from_iter((0..lines.len()).filter(|index| is_named(&lines[*index])))[..] {
            [] => {}
            [index] => return part_of(index),
            _ => return Err(invalid("several lines have this name")),
        }

        let price = fixed(&request["price"], SCALE).ok_or(invalid("a new item needs a price"))?;
        let rates = Vec::from_iter(document.amounts.subtotals.keys());
        let rate = match rates[..] {
            [only] if request["tax"].is_null() => *only,
            _ => self.rate(&request["tax"], self.today)?,
        };
        Ok((Line::new(ONE, price, rate, &document.currency), None))
    }

    /// Issues a credit note. Changes nothing if it is rejected.
    pub(super) fn issue_credit(
        &mut self,
        index: usize,
        request: &Value,
        lines: Vec<Line>,
        credits: Vec<LineCredit>,
    ) -> Predicted<usize> {
        let invoice = &self.invoices[index];
        let original = &invoice.document;
        let amounts = credit_amounts(invoice, lines, amount(request, &original.currency)?);
        require(amounts.total() > 0, invalid("the total is not positive"))?;
        for (rate, subtotal) in &amounts.subtotals {
            let left = invoice.creditable.get(rate);
            let fits = left
                .is_some_and(|left| subtotal.net <= left.net || subtotal.gross() <= left.gross());
            require(fits, conflict("less is left to credit"))?;
        }
        let day = day_of(&request["issue_date"]).unwrap_or(self.today.max(original.issue_date));
        require(
            day >= original.issue_date,
            invalid("the date is before the invoice's"),
        )?;

        let mut document = Document {
            issue_date: day,
            due_date: day,
            amounts,
            ..original.clone()
        };
        document.fields["notes"] = json!(Vec::from_iter(request["reason"].as_str()));
        document.fields["payment"] = json!({"iban": null});
        document.fields["preceding"] =
            json!({"number": invoice.number, "issue_date": date(original.issue_date)});
        let series = request["series"].as_str().unwrap_or("credit-note");
        self.check_issuable(&document, series)?;
        let all = Vec::from_iter(invoice.line_credits.iter().chain(&credits));
        let fits = |credit: &LineCredit| fits_line(original, credit.index, &all);
        require(
            credits.iter().all(fits),
            conflict("less of the line was billed"),
        )?;
        let number = self.take_number(series, day)?;

        let postings = sale(&document, -1);
        let invoice = &mut self.invoices[index];
        invoice.line_credits.extend(credits);
        invoice.credited += document.amounts.payable();
        for (rate, subtotal) in &document.amounts.subtotals {
            let left = invoice.creditable.entry(*rate).or_default();
            left.net -= subtotal.net;
            left.tax -= subtotal.tax;
        }
        let note = Invoice {
            id: text(&request["id"]).to_owned(),
            request: request.clone(),
            document,
            number: Some(number),
            status: "issued",
            corrects: Some((index, invoice.id.clone())),
            subscription: invoice.subscription.clone(),
            ..Invoice::default()
        };
        let note_index = self.invoices.len();
        self.invoices.push(note);
        self.emit(note_index, "credit_note.issued");
        self.book(index, "invoice.credited", day, postings);
        Ok(note_index)
    }
}
