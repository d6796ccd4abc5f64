//! Header and cell vocabulary in English, German, French, Spanish and Dutch.

use holdfast_money::table::{Currencies, split_brackets};
use holdfast_text::{Vocabulary, key, words};
use std::sync::LazyLock;

/// The meaning of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Id,
    Recipient,
    /// A bare word for the recipient, such as `Payee`. The column holds names or ids.
    Party,
    /// An employee or vendor number.
    StaffNumber,
    Holder,
    Name,
    Company,
    FirstName,
    Infix,
    LastName,
    Iban,
    /// An IBAN or a US account number.
    Account,
    Bic,
    Routing,
    /// A BIC or a routing number.
    BankCode,
    AccountKind,
    /// The ACH transaction code.
    Code,
    Kind,
    Street,
    House,
    Postcode,
    Town,
    Region,
    Country,
    ToPay,
    Due,
    Amount,
    Total,
    NetPay,
    Net,
    Gross,
    /// An amount that may be one of several, such as a bonus.
    Part,
    Vat,
    Deduction,
    Currency,
    SourceCurrency,
    Reference,
    MoreReference,
    Invoice,
    Date,
    /// A date under a header in a language that puts the day first.
    LocalDate,
    Rail,
    Method,
    Status,
    /// A flag for rows that must not be paid.
    Stop,
    /// A flag for rows that may be paid.
    Go,
    Direction,
    /// Any payer field. Must be the last variant.
    Own,
}

impl Role {
    pub fn is_payable(self) -> bool {
        (Role::ToPay..=Role::Part).contains(&self)
    }
}

/// Header phrases, with words for the recipient, `number` and currencies removed. If two columns match a role, the
/// earlier phrase wins.
static ROLES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    use Role::*;
    Vocabulary::new(&[
        (
            Id,
            "payout id|payment id|end-to-end id|end to end identification|e2e id|zahlungs-id|auszahlungs-id|ende-zu-ende-id|\
            id de paiement|id de pago|betalings-id",
        ),
        (
            Recipient,
            "recipient id|payee id|beneficiary id|empfänger-id|id bénéficiaire|id beneficiario",
        ),
        (
            StaffNumber,
            "personalnummer|personalnr|pers nr|matricule|personeelsnummer",
        ),
        (
            Holder,
            "account holder|account holder name|name on account|name of account holder|kontoinhaber|titulaire|titulaire du compte|\
            titular|titular de la cuenta|rekeninghouder|naam rekeninghouder|tenaamstelling",
        ),
        (
            Name,
            "name|full name|legal name|nom|nom complet|nom et prénom|nom prénom|prénom nom|nombre|nombre completo|nombre y apellidos|\
            apellidos y nombre|naam|volledige naam|vor- und nachname|name vorname|vorname name|vorname nachname|nachname vorname|\
            pay to",
        ),
        (
            Company,
            "company name|business name|company|firma|firmenname|raison sociale|société|razón social|empresa|bedrijfsnaam|bedrijf|\
            account name|bank account name",
        ),
        (
            FirstName,
            "first name|given name|forename|first|vorname|prénom|voornaam|voorletters",
        ),
        (Infix, "tussenvoegsel|middle name"),
        (
            LastName,
            "last name|surname|family name|last|nachname|familienname|nom de famille|apellidos|apellido|achternaam",
        ),
        (
            Iban,
            "iban|iban code|code iban|account iban|bank iban|bank account iban|iban account|iban-konto|iban rekening|cuenta iban",
        ),
        (
            Account,
            "account|bank account|acct|acc|a/c|konto|bankkonto|bankverbindung|compte|compte bancaire|rib|cuenta|cuenta bancaria|\
            rekening|bankrekening|iban account number|account number iban|account number or iban|iban or account|account or iban|\
            konto iban|kontonummer iban|iban kontonummer|rib iban|ach account",
        ),
        (
            Bic,
            "bic|swift|bic swift|swift bic|bic code|swift code|bic swift code|swift bic code|code bic|code swift|código bic|\
            código swift|bank bic",
        ),
        (
            Routing,
            "routing|aba|aba routing|routing aba|ach routing|bank routing|routing transit|transit routing|rtn|aba rtn|routing code|\
            routing number aba",
        ),
        (
            BankCode,
            "routing bic|bic routing|routing number bic|routing swift|swift routing|bic or routing|routing or bic",
        ),
        (
            AccountKind,
            "account type|bank account type|acct type|type of account|checking savings|checking or savings|kontoart|kontotyp",
        ),
        (
            Code,
            "transaction code|trans code|tran code|txn code|trx code|tx code|ach code|ach transaction code|ach tran code|\
            ach trans code|nacha code|nacha transaction code|transaction type code",
        ),
        (
            Kind,
            "type|entity type|legal type|holder type|account holder type|transaction type|document type|typ|art|belegart|tipo|soort",
        ),
        (
            Street,
            "street|street address|address|address line 1|address 1|address first line|street 1|straße|straße und hausnummer|\
            straße hausnummer|straße nr|anschrift|adresse|rue|dirección|calle|domicilio|straat|adres",
        ),
        (
            House,
            "house number|building number|address line 2|address 2|street 2|hausnummer|hausnr|huisnummer",
        ),
        (
            Postcode,
            "postcode|postal code|zip|zip code|zip postal code|address post code|plz|postleitzahl|code postal|código postal|cp",
        ),
        (
            Town,
            "town|city|address city|ort|stadt|wohnort|ville|ciudad|localidad|población|plaats|woonplaats|stad",
        ),
        (
            Region,
            "state|province|state province|state or province|address state|region|bundesland|provincia|provincie",
        ),
        (
            Country,
            "country|country code|address country|address country code|land|ländercode|pays|país|landcode",
        ),
        (
            ToPay,
            "amount to pay|to pay|payment amount|payout amount|pay amount|transfer amount|amount to transfer|zahlbetrag|\
            zahlungsbetrag|zu zahlen|auszahlungsbetrag|auszahlung|überweisungsbetrag|montant à payer|à payer|montant du virement|\
            importe a pagar|a pagar|te betalen|te betalen bedrag|uit te betalen",
        ),
        (
            Due,
            "amount due|balance due|total due|amount payable|open amount|outstanding|outstanding amount|offener betrag|restbetrag|\
            montant dû|reste à payer|importe pendiente|openstaand bedrag",
        ),
        (
            Amount,
            "amount|betrag|montant|importe|monto|bedrag|payout|payment|value|umsatz|umsatz ohne soll haben kz",
        ),
        (
            Total,
            "total|total amount|sum|summe|gesamt|gesamtbetrag|somme|montant total|importe total|totaal|totaalbedrag",
        ),
        (
            NetPay,
            "net pay|net salary|net wages|take-home pay|nettolohn|nettogehalt|nettoverdienst|nettoentgelt|net à payer|salaire net|\
            líquido|líquido a percibir|salario neto|nettoloon|netto salaris",
        ),
        (
            Net,
            "net|net amount|amount net|netto|nettobetrag|betrag netto|montant net|neto|importe neto|nettobedrag",
        ),
        (
            Gross,
            "gross|gross amount|amount gross|invoice amount|invoice total|amount incl vat|total incl vat|brutto|bruttobetrag|\
            betrag brutto|rechnungsbetrag|ttc|montant ttc|total ttc|brut|bruto|importe bruto|factuurbedrag|bedrag incl btw",
        ),
        (
            Part,
            "salary|wages|pay|bonus|commission|expenses|reimbursement|refund|gehalt|lohn|spesen|erstattung|salaire|prime|salario|\
            salaris|loon",
        ),
        (
            Vat,
            "vat|vat amount|vat rate|vat %|sales tax|mwst|mwst %|mwst-betrag|ust|umsatzsteuer|tva|montant tva|iva|btw|btw-bedrag",
        ),
        (
            Deduction,
            "discount|discount amount|deduction|deductions|withholding|amount paid|paid amount|already paid|skonto|skonto %|\
            skontobetrag|abzug|abzüge|anzahlung|escompte|acompte|retenue|descuento|retención|korting",
        ),
        (
            Currency,
            "currency|currency code|ccy|cur|curr|payment currency|target currency|amount currency|währung|wkz|wkz umsatz|devise|\
            monnaie|moneda|divisa|munt|muntsoort|valuta|whg|whrg|währ|währungscode|währungskennzeichen|währungsschlüssel|\
            zahlungswährung|ccy code|curr code|crcy|iso currency|currency iso|payout currency|code devise|valutacode",
        ),
        (SourceCurrency, "source currency"),
        (
            Reference,
            "payment reference|remittance information|remittance info|remittance|external memo|verwendungszweck|verwendungszweck 1|\
            vwz|zahlungsreferenz|zahlungsgrund|motif|motif du virement|communication|concepto|omschrijving|mededeling|\
            betalingskenmerk|reference|ref|referenz|referencia|referentie|kenmerk|purpose|zweck|message|memo|addenda|libellé|\
            description|payment description|beschreibung|descripción|buchungstext|betreff|text",
        ),
        (
            MoreReference,
            "verwendungszweck 2|verwendungszweck 3|verwendungszweck 4|reference 2",
        ),
        (
            Invoice,
            "invoice|invoice id|inv|bill|rechnung|rechnungs|re|beleg|belegfeld 1|facture|factura|factuur",
        ),
        (
            Date,
            "execution date|requested execution date|payment date|payout date|pay date|pay on|transfer date|scheduled date|send date|\
            check date|cheque date|paycheck date|pay day|deposit date|direct deposit date|disbursement date|\
            effective date|effective entry date|settlement date|value date|due date|date",
        ),
        (
            LocalDate,
            "ausführungsdatum|ausführungstermin|ausführung|zahlungsdatum|zahldatum|zahltag|termin|\
            zahlungstermin|zahltermin|auszahlungsdatum|auszahlungstag|überweisungsdatum|wertstellung|valutadatum|date d'exécution|\
            date de paiement|date de virement|fecha de ejecución|fecha de pago|uitvoerdatum|uitvoeringsdatum|betaaldatum|fälligkeit|\
            fälligkeitsdatum|fällig am|échéance|date d'échéance|vencimiento|fecha de vencimiento|vervaldatum|datum|fecha",
        ),
        (Rail, "rail|payment rail"),
        (
            Method,
            "payment method|pay method|method|payment type|zahlungsart|zahlart|zahlungsweise|mode de paiement|mode de règlement|\
            forma de pago|método de pago|betaalwijze|betaalmethode",
        ),
        (
            Status,
            "status|payment status|payment state|payout status|approval status|invoice status|zahlstatus|zahlungsstatus|statut|état|estado|\
            betaalstatus",
        ),
        (
            Stop,
            "paid|is paid|paid on|paid date|date paid|hold|on hold|cancelled|canceled|blocked|skip|exclude|do not pay|bezahlt|\
            bezahlt am|erledigt|gesperrt|zahlsperre|storniert|payé|payé le|annulé|pagado|betaald",
        ),
        (
            Go,
            "approved|include|freigabe|freigegeben|zahlen|approuvé|validé|aprobado|goedgekeurd",
        ),
        (
            Direction,
            "soll haben|soll haben kennzeichen|s/h|debit credit|credit debit|dr cr|cr dr|sens|af bij|d/c|c/d|\
            debit or credit|credit or debit|debit credit indicator|credit debit indicator|dr cr indicator|d/c indicator|cdtdbtind|\
            haben soll|soll oder haben|soll haben kz|s/h kz|s/h kennzeichen|debe haber|debet credit|bij af",
        ),
    ])
});

// These lists hold space-separated keys.
const PAYEES: &str = "recipient beneficiary payee receiver creditor counterparty vendor supplier contractor destination target to \
    zahlungsempfanger zahlungsempfangers empfanger empfangers begunstigter begunstigten \
    kreditor lieferanten lieferant gegen ziel beneficiaire destinataire \
    fournisseur beneficiario destinatario provedor proveedor destino begunstigde ontvanger crediteur leverancier tegen";
const STAFF: &str = "employee staff worker mitarbeiter mitarbeiters arbeitnehmer salarie employe empleado trabajador werknemer medewerker";
const PAYERS: &str = "payer payor debtor sender source from our own my ordering originator originating funding employer auftraggeber \
    auftraggebers auftraggeberkonto auftragskonto absender eigene eigenes zahler arbeitgeber donneur emetteur debiteur payeur \
    ordenante origen opdrachtgever eigen";
const NUMBERS: &str = "number nummer numero num no nr n #";
/// Connecting words allowed between the parts of a header.
const LINKS: [&str; 9] = ["", "s", "of", "for", "des", "du", "de", "del", "van"];

/// The meaning of a header.
#[derive(Clone, Debug)]
pub(super) struct Header {
    pub role: Role,
    /// The phrase's position among those of its role.
    pub rank: usize,
    /// Whether the header explicitly refers to the recipient, as in `Payee IBAN`.
    pub names_payee: bool,
    /// The currency in the header. Only used for amounts.
    pub currency: Option<Currencies>,
}

impl Header {
    pub fn read(text: &str) -> Option<Header> {
        let (rest, currency) = Currencies::split_off(text);
        let header = |(role, rank), names_payee| Header {
            role,
            rank,
            names_payee,
            currency: currency.clone(),
        };
        let text = ["optional", "required"]
            .iter()
            .fold(text.to_lowercase(), |text, hint| text.replace(hint, ""));
        let full = key(&text);
        let short = key(split_brackets(&text).0);
        if full == "pay" && text.ends_with('?') {
            return Some(header((Role::Go, 0), false));
        }
        if let Some(found) = look_up(&full) {
            return Some(header(found, false));
        }
        if has_word(&text, PAYERS) {
            return Some(header((Role::Own, 0), false));
        }
        if let Some(found) = of_payee(&full) {
            return Some(header(found, true));
        }
        if currency.is_some() {
            let rest = key(&rest);
            let bare = [
                Some(&*rest),
                rest.strip_suffix("in"),
                rest.strip_suffix("en"),
            ];
            let found = bare
                .into_iter()
                .flatten()
                .find_map(|bare| ROLES.ranked(bare));
            let found = found.or(rest.is_empty().then_some((Role::Amount, 0)));
            if let Some(found) = found.filter(|(role, _)| {
                role.is_payable() || matches!(role, Role::Vat | Role::Deduction)
            }) {
                return Some(header(found, false));
            }
        }
        // Brackets may change the meaning of an amount, as in `Amount (cents)`.
        let found = look_up(&short).map(|found| header(found, false));
        found
            .or_else(|| Some(header(of_payee(&short)?, true)))
            .filter(|header| !header.role.is_payable())
    }
}

/// Looks up a key. Account and invoice keys may include a word for `number`.
fn look_up(key: &str) -> Option<(Role, usize)> {
    use Role::*;
    let numbered = || without(key, NUMBERS).filter_map(|rest| ROLES.ranked(rest));
    ROLES.ranked(key).or_else(|| {
        numbered().find(|(role, _)| {
            matches!(
                role,
                Iban | Account | Routing | BankCode | Invoice | Reference
            )
        })
    })
}

/// Looks up a key that contains a word for the recipient.
fn of_payee(key: &str) -> Option<(Role, usize)> {
    without(key, PAYEES)
        .chain(without(key, STAFF))
        .find_map(|rest| match rest {
            "" if matches!(key, "to" | "target" | "destination" | "ziel" | "destino") => None,
            "" => Some((Role::Party, 0)),
            _ if rest == "id" || NUMBERS.split(' ').any(|number| number == rest) => {
                Some((Role::StaffNumber, 0))
            }
            _ => look_up(rest).filter(|(role, _)| *role != Role::Id),
        })
}

/// Returns every remainder of `key` after stripping one of `words` as a prefix or suffix.
fn without<'a>(key: &'a str, words: &'static str) -> impl Iterator<Item = &'a str> {
    let cut = move |word| {
        let after = key.strip_prefix(word);
        let before = key.strip_suffix(word);
        let rests = LINKS.map(|link| {
            [
                after.and_then(|rest| rest.strip_prefix(link)),
                before.and_then(|rest| rest.strip_suffix(link)),
            ]
        });
        rests.into_iter().flatten().flatten()
    };
    words.split(' ').flat_map(cut)
}

fn has_word(text: &str, keys: &str) -> bool {
    words(text)
        .iter()
        .any(|word| keys.split(' ').any(|key| key == word))
}

/// Returns true if the header indicates a payroll file.
pub(super) fn is_of_payroll(header: &str) -> bool {
    let key = key(header);
    STAFF.split(' ').any(|word| key.contains(word))
        || matches!(ROLES.get(&key), Some(Role::StaffNumber | Role::NetPay))
        || has_word(
            header,
            "salary wages gehalt lohn lohnsteur salaire salario salaris loon",
        )
}

/// Returns true if the header contains a word for `amount`.
pub(super) fn names_amount(header: &str) -> bool {
    let key = key(header);
    ["amount", "betrag", "montant", "importe", "bedrag"]
        .iter()
        .any(|word| key.contains(word))
        && !key.contains("imported")
}

/// Returns true if the header refers to an outstanding balance.
pub(super) fn names_balance(header: &str) -> bool {
    const LEFT: &str = "balance bal open outstanding remaining remainder unpaid owed owing offen offene offener offenes ausstehend \
        rest restsumme restschuld restforderung saldo restsaldo solde reste restant pendiente openstaand";
    key(header) == "du"
        || has_word(header, LEFT)
            && !has_word(header, "days tage date since seit hours pto vacation leave")
}

/// Returns true if the header refers to an upcoming payment.
pub(super) fn names_pay_date(header: &str) -> bool {
    const COMING: &str = "pay payment payout execute execution schedule scheduled planned send release transfer zahlen zahlung \
        ausfuhren geplant paiement virement pago betalen";
    const OTHER: &str = "last previous prior next period start end ending created received letzte dernier ultimo laatste";
    has_word(header, COMING) && !has_word(header, OTHER)
}

/// Returns true for a cell that marks a credit and not a debit.
pub(super) fn is_credit(cell: &str) -> bool {
    cell == "+"
        || matches!(
            &*key(cell),
            "credit" | "c" | "cr" | "crdt" | "haben" | "h" | "haber" | "abono" | "bij"
        )
}

/// The meaning of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    Yes,
    No,
    /// A status meaning that the row is still to be paid.
    Open,
    /// A status meaning that the row must not be paid.
    Closed,
    Checking,
    Savings,
    Company,
    Individual,
    /// An ordinary bank transfer.
    Transfer,
    /// An item that must not be paid by transfer, such as a direct debit.
    Other,
    Now,
    Total,
}

static WORDS: LazyLock<Vocabulary<Word>> = LazyLock::new(|| {
    use Word::*;
    Vocabulary::new(&[
        (Yes, "yes|y|true|1|x|ok|ja|j|wahr|oui|vrai|sí|waar"),
        (No, "no|n|false|0|nein|falsch|non|faux|nee|onwaar"),
        (
            Open,
            "open|new|approved|ready|ready to pay|pay|to pay|unpaid|not paid|due|overdue|pending|outstanding|active|scheduled|\
            awaiting payment|offen|neu|freigegeben|genehmigt|fällig|überfällig|unbezahlt|aktiv|à payer|validé|approuvé|actif|\
            pendiente|aprobado|activo|te betalen|openstaand|goedgekeurd|actief",
        ),
        (
            Closed,
            "paid|completed|sent|cancelled|canceled|hold|on hold|rejected|declined|draft",
        ),
        (Checking, "checking|chk|ck|c|current|dda|22|giro|girokonto"),
        (Savings, "savings|saving|sav|sv|s|32|sparkonto"),
        (
            Company,
            "company|business|corporate|corporation|institution|organization|organisation|firma|unternehmen|société|entreprise|\
            empresa|bedrijf|zakelijk",
        ),
        (
            Individual,
            "individual|person|personal|private|consumer|privat|privatperson|particulier|particular|persona",
        ),
        (
            Transfer,
            "transfer|bank transfer|bank|credit transfer|credit|sepa|sepa transfer|sepa credit transfer|sct|ach|direct deposit|eft|\
            überweisung|sepa-überweisung|virement|virement sepa|transferencia|overboeking|overschrijving",
        ),
        (
            Other,
            "cash|check|cheque|card|credit card|paypal|debit|direct debit|credit note|credit memo|prenote|bar|scheck|lastschrift|\
            sepa-lastschrift|gutschrift|espèces|prélèvement|avoir|efectivo|domiciliación|contant|incasso|creditnota|\
            ach debit|dbit|soll|23|27|28|33|37|38",
        ),
        (
            Now,
            "now|today|asap|immediately|sofort|heute|immédiat|inmediato|direct",
        ),
        (
            Total,
            "total|totals|subtotal|sum|summe|gesamt|gesamtsumme|gesamtbetrag|gesamtergebnis|ergebnis|zwischensumme|insgesamt|somme|\
            totaux|suma|totaal|subtotaal|eindtotaal",
        ),
    ])
});

impl Word {
    /// Returns the meaning of a whole cell.
    pub fn of(cell: &str) -> Option<Word> {
        WORDS.get(&key(cell))
    }

    /// Returns the meanings of the individual words in a cell.
    pub fn all_in(cell: &str) -> Vec<Word> {
        words(cell)
            .iter()
            .filter_map(|word| WORDS.get(word))
            .collect()
    }
}
