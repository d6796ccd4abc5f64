//! English, German and French translations.

mod names;

pub(crate) use names::{country, unit};

use holdfast_invoice::{Category, Language};

/// The labels and sentences of one language. [`fill`] replaces the `{names}` in them.
#[cfg_attr(
    not(feature = "pdf"),
    expect(dead_code, reason = "some words are only in PDFs")
)]
pub(crate) struct Words {
    /// The BCP 47 language tag.
    pub tag: &'static str,
    /// The colon between a label and its value, including any preceding space.
    pub colon: &'static str,

    pub invoice: &'static str,
    pub credit_note: &'static str,
    pub draft: &'static str,
    pub void: &'static str,
    pub void_summary: &'static str,
    pub page: &'static str,
    pub scan: &'static str,
    pub draft_summary: &'static str,
    pub due_summary: &'static str,
    pub corrects: &'static str,
    pub dated: &'static str,

    pub self_billed: &'static str,
    pub self_billed_credit_note: &'static str,
    pub corrected: &'static str,
    pub prepayment: &'static str,
    pub partial: &'static str,
    pub pro_forma: &'static str,
    pub type_code: &'static str,
    pub payee: &'static str,
    pub debit_summary: &'static str,
    pub card_summary: &'static str,
    pub charge_summary: &'static str,
    pub mandate: &'static str,
    pub creditor: &'static str,
    pub debited_account: &'static str,

    pub number: &'static str,
    pub issue_date: &'static str,
    pub due_date: &'static str,
    pub delivery_date: &'static str,
    pub delivery_address: &'static str,
    pub period: &'static str,
    pub customer_number: &'static str,
    pub buyer_reference: &'static str,
    pub order_reference: &'static str,
    pub buyer_registration: &'static str,
    pub tax_number: &'static str,
    pub registration: &'static str,

    pub description: &'static str,
    pub quantity: &'static str,
    pub price: &'static str,
    pub amount: &'static str,
    pub product: &'static str,
    pub discount: &'static str,
    pub charge: &'static str,

    pub subtotal: &'static str,
    pub tax_added: &'static str,
    pub tax_included: &'static str,
    pub total: &'static str,
    pub prepaid: &'static str,
    pub rounding: &'static str,
    pub payable: &'static str,
    pub credited: &'static str,

    pub converted_tax: &'static str,
    pub vat: TaxWords,
    /// The wording for sellers whose tax is not VAT.
    pub sales_tax: TaxWords,

    pub transfer: &'static str,
    pub account_number: &'static str,
    pub bank_code: &'static str,
    pub account_name: &'static str,
    pub reference: &'static str,

    pub reverse_charge: &'static str,
    pub intra_community: &'static str,
    pub proration: [&'static str; 2],

    pub subject: &'static str,
    pub first_reminder: &'static str,
    pub later_reminder: &'static str,
    pub greeting: &'static str,
    pub here_is_invoice: &'static str,
    pub here_is_credit_note: &'static str,
    pub here_is_draft: &'static str,
    pub settled: &'static str,
    pub please_pay: &'static str,
    pub please_pay_by: &'static str,
    pub nothing_to_pay: &'static str,
    pub still_open: &'static str,
    pub still_open_again: &'static str,
    pub due_on: &'static str,
    pub pay_soon: &'static str,
    pub pay_now: &'static str,
    pub if_paid: &'static str,
    pub regards: &'static str,
}

/// The labels and sentences that name the tax.
pub(crate) struct TaxWords {
    pub buyer_id: &'static str,
    pub seller_id: &'static str,
    pub name: &'static str,
    pub net: &'static str,
    pub not_taxed: &'static str,
    pub included: &'static str,
    pub exempt: &'static str,
    pub export: &'static str,
    pub outside_scope: &'static str,
}

impl Words {
    pub fn of(language: Language) -> &'static Words {
        match language {
            Language::En => &ENGLISH,
            Language::De => &GERMAN,
            Language::Fr => &FRENCH,
        }
    }

    pub fn exemption(&self, tax: &TaxWords, category: Category) -> Option<&'static str> {
        use Category::*;
        match category {
            Exempt => Some(tax.exempt),
            ReverseCharge => Some(self.reverse_charge),
            IntraCommunity => Some(self.intra_community),
            Export => Some(tax.export),
            OutsideScope => Some(tax.outside_scope),
            Standard | Zero | CanaryIslands | CeutaMelilla => None,
        }
    }

    /// Joins a label and its value with a colon.
    pub fn labelled(&self, label: &str, value: &str) -> String {
        format!("{label}{} {value}", self.colon)
    }
}

/// Replaces each `{name}` in a sentence with its value. Braces in the values are not expanded.
pub(crate) fn fill(sentence: &str, values: &[(&str, &str)]) -> String {
    let mut parts = sentence.split('{');
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once('}').unwrap_or_default();
        let value = values.iter().find(|(known, _)| *known == name);
        debug_assert!(value.is_some(), "no value for `{name}` in `{sentence}`");
        filled.extend(value.map(|(_, value)| *value));
        filled.push_str(rest);
    }
    filled
}

static ENGLISH: Words = Words {
    tag: "en",
    colon: ":",

    invoice: "Invoice",
    credit_note: "Credit note",
    draft: "Draft",
    void: "Void",
    void_summary: "This document is void. Please do not pay it.",
    page: "Page {page} of {pages}",
    scan: "Scan the code with your banking app to pay.",
    draft_summary: "This is a draft. It has not been issued yet.",
    due_summary: "{amount} due by {date}",
    corrects: "Corrects invoice {invoice}",
    dated: "{number} of {date}",

    self_billed: "Self-billed invoice",
    self_billed_credit_note: "Self-billed credit note",
    corrected: "Corrected invoice",
    prepayment: "Prepayment invoice",
    partial: "Partial invoice",
    pro_forma: "Pro forma invoice",
    type_code: "Document type",
    payee: "Payee",
    debit_summary: "{amount} will be collected by direct debit. Do not transfer it.",
    card_summary: "{amount} is paid by card.",
    charge_summary: "The amount is charged to your payment method. Do not transfer it.",
    mandate: "Debit mandate",
    creditor: "Creditor ID",
    debited_account: "Debited account",

    number: "Number",
    issue_date: "Issue date",
    due_date: "Due date",
    delivery_date: "Delivery date",
    delivery_address: "Delivered to",
    period: "Period",
    customer_number: "Customer number",
    buyer_reference: "Your reference",
    order_reference: "Your order",
    buyer_registration: "Your company no.",
    tax_number: "Tax number",
    registration: "Company no.",

    description: "Description",
    quantity: "Quantity",
    price: "Unit price",
    amount: "Amount",
    product: "Item",
    discount: "Discount",
    charge: "Charge",

    subtotal: "Subtotal",
    tax_added: "{tax} {rate} on {base}",
    tax_included: "Includes {tax} {rate} on {base}",
    total: "Total",
    prepaid: "Already paid",
    rounding: "Rounding",
    payable: "Amount due",
    credited: "Total credited",

    converted_tax: "{tax} in {currency}, at {rate} {currency} per {original}",
    vat: TaxWords {
        buyer_id: "Your VAT ID",
        seller_id: "VAT ID",
        name: "VAT",
        net: "Total without VAT",
        not_taxed: "No VAT on {base}",
        included: "All prices include VAT.",
        exempt: "Exempt from VAT.",
        export: "Export outside the EU, exempt from VAT (Article 146 of Directive 2006/112/EC).",
        outside_scope: "Not subject to VAT.",
    },
    sales_tax: TaxWords {
        buyer_id: "Your tax ID",
        seller_id: "Tax ID",
        name: "Tax",
        net: "Total before tax",
        not_taxed: "No tax on {base}",
        included: "All prices include tax.",
        exempt: "Exempt from tax.",
        export: "Export, exempt from tax.",
        outside_scope: "Not subject to tax.",
    },

    transfer: "Pay by bank transfer",
    account_number: "Account number",
    bank_code: "Bank code",
    account_name: "Account holder",
    reference: "Reference",

    reverse_charge: "Reverse charge: the recipient is liable for the VAT.",
    intra_community: "Intra-Community supply, exempt from VAT (Article 138 of Directive 2006/112/EC).",
    proration: ["Unused time", "Remaining time"],

    subject: "{document} from {seller}",
    first_reminder: "Payment reminder",
    later_reminder: "Payment reminder {level}",
    greeting: "Hello,",
    here_is_invoice: "Here is your invoice {number} for {amount}.",
    here_is_credit_note: "Here is your credit note {number} for {amount}.",
    here_is_draft: "Here is a draft for you to review.",
    settled: "Of this, {amount} has already been paid or credited.",
    please_pay: "The amount due is {amount}.",
    please_pay_by: "Please pay {amount} by {date}.",
    nothing_to_pay: "There is nothing to pay.",
    still_open: "Our records show that {amount} of invoice {invoice} is still unpaid.",
    still_open_again: "Despite our earlier reminder, {amount} of invoice {invoice} is still unpaid.",
    due_on: "The due date is {date}.",
    pay_soon: "Please pay as soon as you can.",
    pay_now: "Please pay without further delay.",
    if_paid: "If you have paid in the meantime, please disregard this message.",
    regards: "Kind regards,",
};

static GERMAN: Words = Words {
    tag: "de",
    colon: ":",

    invoice: "Rechnung",
    // In German VAT law, a "Gutschrift" is a self-billed invoice, issued by the buyer.
    credit_note: "Rechnungskorrektur",
    draft: "Entwurf",
    void: "Storniert",
    void_summary: "Dieser Beleg wurde storniert. Bitte zahlen Sie ihn nicht.",
    page: "Seite {page} von {pages}",
    scan: "Zum Bezahlen den GiroCode mit der Banking-App scannen.",
    draft_summary: "Dies ist ein Entwurf. Er wurde noch nicht ausgestellt.",
    due_summary: "{amount} fällig am {date}",
    corrects: "Korrektur zur Rechnung {invoice}",
    dated: "{number} vom {date}",

    self_billed: "Gutschrift (Selbstfakturierung)",
    self_billed_credit_note: "Korrektur einer Gutschrift",
    corrected: "Korrigierte Rechnung",
    prepayment: "Vorauszahlungsrechnung",
    partial: "Teilrechnung",
    pro_forma: "Proformarechnung",
    type_code: "Belegart",
    payee: "Zahlungsempfänger",
    debit_summary: "{amount} werden per Lastschrift eingezogen. Bitte nicht überweisen.",
    card_summary: "{amount} werden per Karte gezahlt.",
    charge_summary: "Der Betrag wird über Ihr Zahlungsmittel eingezogen. Bitte nicht überweisen.",
    mandate: "Mandatsreferenz",
    creditor: "Gläubiger-ID",
    debited_account: "Belastetes Konto",

    number: "Nummer",
    issue_date: "Datum",
    due_date: "Fällig am",
    delivery_date: "Lieferdatum",
    delivery_address: "Lieferanschrift",
    period: "Leistungszeitraum",
    customer_number: "Kundennummer",
    buyer_reference: "Ihre Referenz",
    order_reference: "Ihre Bestellung",
    buyer_registration: "Ihre Registernr.",
    tax_number: "Steuernummer",
    registration: "Register",

    description: "Beschreibung",
    quantity: "Menge",
    price: "Einzelpreis",
    amount: "Betrag",
    product: "Artikel",
    discount: "Rabatt",
    charge: "Zuschlag",

    subtotal: "Zwischensumme",
    tax_added: "{tax} {rate} auf {base}",
    tax_included: "Enthält {tax} {rate} auf {base}",
    total: "Gesamtbetrag",
    prepaid: "Bereits gezahlt",
    rounding: "Rundung",
    payable: "Zahlbetrag",
    credited: "Betrag zu Ihren Gunsten",

    converted_tax: "{tax} in {currency}, zu {rate} {currency} je {original}",
    vat: TaxWords {
        buyer_id: "Ihre USt-IdNr.",
        seller_id: "USt-IdNr.",
        name: "USt.",
        net: "Nettobetrag",
        not_taxed: "Keine USt. auf {base}",
        included: "Alle Preise enthalten die Umsatzsteuer.",
        exempt: "Von der Umsatzsteuer befreit.",
        export: "Steuerfreie Ausfuhrlieferung (Artikel 146 der Richtlinie 2006/112/EG).",
        outside_scope: "Nicht steuerbarer Umsatz.",
    },
    sales_tax: TaxWords {
        buyer_id: "Ihre Steuer-ID",
        seller_id: "Steuer-ID",
        name: "Steuer",
        net: "Nettobetrag",
        not_taxed: "Keine Steuer auf {base}",
        included: "Alle Preise enthalten die Steuer.",
        exempt: "Steuerfrei.",
        export: "Steuerfreie Ausfuhr.",
        outside_scope: "Nicht steuerbarer Umsatz.",
    },

    transfer: "Zahlung per Überweisung",
    account_number: "Kontonummer",
    bank_code: "Bankleitzahl",
    account_name: "Kontoinhaber",
    reference: "Verwendungszweck",

    reverse_charge: "Steuerschuldnerschaft des Leistungsempfängers (Reverse Charge).",
    intra_community: "Steuerfreie innergemeinschaftliche Lieferung (Artikel 138 der Richtlinie 2006/112/EG).",
    proration: ["Nicht genutzte Zeit", "Verbleibende Zeit"],

    subject: "{document} von {seller}",
    first_reminder: "Zahlungserinnerung",
    later_reminder: "{level}. Mahnung",
    greeting: "Guten Tag,",
    here_is_invoice: "hiermit erhalten Sie die Rechnung {number} über {amount}.",
    here_is_credit_note: "hiermit erhalten Sie die Rechnungskorrektur {number} über {amount}.",
    here_is_draft: "hiermit erhalten Sie einen Entwurf zur Prüfung.",
    settled: "Davon sind {amount} bereits gezahlt oder verrechnet.",
    please_pay: "Zu zahlen sind {amount}.",
    please_pay_by: "Bitte zahlen Sie {amount} bis zum {date}.",
    nothing_to_pay: "Sie müssen nichts zahlen.",
    still_open: "aus der Rechnung {invoice} sind noch {amount} offen.",
    still_open_again: "trotz unserer Erinnerung sind aus der Rechnung {invoice} noch {amount} offen.",
    due_on: "Fälligkeitsdatum ist der {date}.",
    pay_soon: "Bitte begleichen Sie den Betrag in den nächsten Tagen.",
    pay_now: "Bitte begleichen Sie den Betrag umgehend.",
    if_paid: "Falls Sie inzwischen gezahlt haben, betrachten Sie diese Nachricht bitte als gegenstandslos.",
    regards: "Mit freundlichen Grüßen",
};

static FRENCH: Words = Words {
    tag: "fr",
    colon: "\u{a0}:",

    invoice: "Facture",
    credit_note: "Avoir",
    draft: "Brouillon",
    void: "Annulé",
    void_summary: "Ce document est annulé. Merci de ne pas le régler.",
    page: "Page {page} sur {pages}",
    scan: "Scannez le code avec votre application bancaire pour payer.",
    draft_summary: "Ceci est un brouillon. Il n’a pas encore été émis.",
    due_summary: "{amount} à régler au plus tard le {date}",
    corrects: "Rectifie la facture {invoice}",
    dated: "{number} du {date}",

    self_billed: "Autofacture",
    self_billed_credit_note: "Avoir autofacturé",
    corrected: "Facture rectificative",
    prepayment: "Facture d’acompte",
    partial: "Facture partielle",
    pro_forma: "Facture pro forma",
    type_code: "Type de document",
    payee: "Bénéficiaire",
    debit_summary: "Le montant de {amount} sera prélevé. Merci de ne pas faire de virement.",
    card_summary: "Le montant de {amount} est réglé par carte.",
    charge_summary: "Le montant est prélevé sur votre moyen de paiement. Merci de ne pas faire de virement.",
    mandate: "Mandat",
    creditor: "Identifiant créancier",
    debited_account: "Compte débité",

    number: "Numéro",
    issue_date: "Date d’émission",
    due_date: "Échéance",
    delivery_date: "Date de livraison",
    delivery_address: "Adresse de livraison",
    period: "Période",
    customer_number: "N° client",
    buyer_reference: "Votre référence",
    order_reference: "Votre commande",
    buyer_registration: "Votre immatriculation",
    tax_number: "N° fiscal",
    registration: "Immatriculation",

    description: "Désignation",
    quantity: "Quantité",
    price: "Prix unitaire",
    amount: "Montant",
    product: "Réf.",
    discount: "Remise",
    charge: "Frais",

    subtotal: "Sous-total",
    tax_added: "{tax} {rate} sur {base}",
    tax_included: "Dont {tax} {rate} sur {base}",
    total: "Total TTC",
    prepaid: "Déjà réglé",
    rounding: "Arrondi",
    payable: "Net à payer",
    credited: "Net à votre crédit",

    converted_tax: "{tax} en {currency}, à {rate} {currency} pour 1 {original}",
    vat: TaxWords {
        buyer_id: "Votre n° de TVA",
        seller_id: "N° de TVA",
        name: "TVA",
        net: "Total HT",
        not_taxed: "Pas de TVA sur {base}",
        included: "Tous les prix s’entendent TTC.",
        exempt: "Exonération de TVA.",
        export: "Exportation hors UE exonérée de TVA (article 146 de la directive 2006/112/CE).",
        outside_scope: "Opération hors du champ d’application de la TVA.",
    },
    sales_tax: TaxWords {
        buyer_id: "Votre n° fiscal",
        seller_id: "N° d’inscription",
        name: "Taxe",
        net: "Total avant taxes",
        not_taxed: "Aucune taxe sur {base}",
        included: "Tous les prix incluent les taxes.",
        exempt: "Exonéré de taxes.",
        export: "Exportation exonérée de taxes.",
        outside_scope: "Non assujetti aux taxes.",
    },

    transfer: "Règlement par virement",
    account_number: "Numéro de compte",
    bank_code: "Code banque",
    account_name: "Titulaire",
    reference: "Référence",

    reverse_charge: "Autoliquidation\u{a0}: la TVA est due par le preneur.",
    intra_community: "Livraison intracommunautaire exonérée de TVA (article 138 de la directive 2006/112/CE).",
    proration: ["Temps non utilisé", "Temps restant"],

    subject: "{document} – {seller}",
    first_reminder: "Rappel de paiement",
    later_reminder: "Relance n°\u{a0}{level}",
    greeting: "Bonjour,",
    here_is_invoice: "Veuillez trouver ci-dessous la facture {number} d’un montant de {amount}.",
    here_is_credit_note: "Veuillez trouver ci-dessous l’avoir {number} d’un montant de {amount}.",
    here_is_draft: "Veuillez trouver ci-dessous un brouillon à vérifier.",
    settled: "Sur ce montant, la somme de {amount} est déjà réglée ou créditée.",
    please_pay: "Le montant à régler est de {amount}.",
    please_pay_by: "Merci de régler {amount} au plus tard le {date}.",
    nothing_to_pay: "Aucun règlement n’est attendu.",
    still_open: "Sauf erreur de notre part, il reste {amount} à régler sur la facture {invoice}.",
    still_open_again: "Malgré notre précédent rappel, il reste {amount} à régler sur la facture {invoice}.",
    due_on: "Son échéance est fixée au {date}.",
    pay_soon: "Merci de procéder au règlement dès que possible.",
    pay_now: "Merci de procéder au règlement sans délai.",
    if_paid: "Si vous avez réglé entre-temps, merci de ne pas tenir compte de ce message.",
    regards: "Cordialement,",
};
