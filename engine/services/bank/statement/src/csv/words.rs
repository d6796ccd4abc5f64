//! The headers and the other words that banks use in tables.

use holdfast_text::{Vocabulary, key};
use std::sync::LazyLock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Date,
    Amount,
    Credit,
    Debit,
    Direction,
    /// The direction in some files, and the payment type in others.
    Type,
    Balance,
    Currency,
    Payer,
    Payee,
    Party,
    Iban,
    Account,
    Reference,
    EndToEnd,
    Batch,
    Status,
    Fee,
    /// The amount after the fee.
    Net,
    /// A column that `columns` excludes.
    Ignored,
    Text,
}

/// Known headers, stripped of currency. If two columns have the same role, the header listed first wins, but all text
/// columns are read.
pub(super) static ROLES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Role::Date,
            "booking date|booked|booked on|posting date|posted date|post date|entry date|completed date|date completed|buchungstag|buchungsdatum|buchung|date comptable|date de comptabilisation|date d'opération|date de l'opération|date opération|date op|transaction date|date|datum|payment date|value date|valuta|valutadatum|wertstellung|wert|date de valeur|date valeur",
        ),
        (
            Role::Amount,
            "amount|transaction amount|betrag|umsatz|buchungsbetrag|montant|montant de l'opération|gross|brutto|value",
        ),
        (
            Role::Credit,
            "credit|credits|credit amount|paid in|money in|in|deposit|deposits|haben|gutschrift|eingang|zahlungseingang|einnahme|einnahmen|montant crédit",
        ),
        (
            Role::Debit,
            "debit|debits|debit amount|paid out|money out|out|withdrawal|withdrawals|soll|belastung|lastschrift|ausgang|zahlungsausgang|ausgabe|ausgaben|montant débit",
        ),
        (
            Role::Direction,
            "debit/credit|credit/debit|d/c|c/d|dr/cr|cr/dr|credit debit indicator|debit credit indicator|indicator|direction|soll/haben|haben/soll|s/h|soll/haben-kennzeichen|kennzeichen|sens",
        ),
        (
            Role::Type,
            "type|transaction type|typ|umsatztyp|umsatzart|art",
        ),
        (
            Role::Balance,
            "balance|running balance|saldo|saldo nach buchung|kontostand|solde",
        ),
        (Role::Currency, "currency|ccy|währung|whg|devise|monnaie"),
        (
            Role::Payer,
            "payer|payer name|sender|sender name|from|debtor|zahlungspflichtiger|zahler|auftraggeber|absender|payeur|émetteur|donneur d'ordre",
        ),
        (
            Role::Payee,
            "payee|payee name|beneficiary|recipient|to|creditor|zahlungsempfänger|zahlungsempfänger*in|empfänger|begünstigter|bénéficiaire",
        ),
        (
            Role::Party,
            "counterparty|counterparty name|partner name|partner|payer/payee|payee/payer|name zahlungsbeteiligter|begünstigter/zahlungspflichtiger|auftraggeber/empfänger|empfänger/auftraggeber|auftraggeber/begünstigter|begünstigter/auftraggeber|empfänger/zahlungspflichtiger|name gegenkonto|contrepartie|nom de la contrepartie|tiers|name|nom|customer|kunde|client",
        ),
        (
            Role::Iban,
            "counterparty iban|counterparty account|partner iban|payer iban|iban zahlungsbeteiligter|iban gegenkonto|gegenkonto|gegeniban|iban contrepartie|kontonummer/iban|iban/kontonummer|iban|kontonummer|account number",
        ),
        (
            Role::Account,
            "auftragskonto|iban auftragskonto|iban auftraggeberkonto|own account|account|konto|compte|numéro de compte",
        ),
        (
            Role::Reference,
            "transaction id|bank reference|bankreferenz|transaktions-id|transaktionscode|transaktionsnummer|identifiant de transaction",
        ),
        (Role::Status, "status|state|info|statut|état"),
        (
            Role::Text,
            "reference|ref|payment reference|customer reference|end-to-end id|end-to-end reference|remittance information|remittance|description|transaction description|details|transaction details|narrative|memo|purpose|message|text|note|notes|comment|invoice|invoice number|verwendungszweck|vorgang/verwendungszweck|vwz|buchungstext|buchungsdetails|beschreibung|referenz|zahlungsreferenz|kundenreferenz|mitteilung|mitteilungen|avisierungstext|rechnungsnummer|libellé|libellé opération|libellé de l'opération|libellé simplifié|libellé complet|détail|détail de l'écriture|informations complémentaires|motif|communication|intitulé|objet",
        ),
    ])
});

/// Dutch headers.
pub(super) static DUTCH_ROLES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (Role::Date, "boekdatum|boekingsdatum|transactiedatum"),
        (Role::Amount, "bedrag|transactiebedrag"),
        (Role::Direction, "af bij|bij af|debet/credit|credit/debet"),
        (Role::Balance, "saldo na mutatie|saldo na trn"),
        (Role::Currency, "munt|muntsoort"),
        (Role::Party, "naam/omschrijving|naam tegenpartij|naam"),
        (Role::Iban, "tegenrekening|tegenrekening iban/bban"),
        (Role::Account, "rekening|rekeningnummer|iban/bban"),
        (
            Role::Text,
            "mededelingen|mededeling|omschrijving|betalingskenmerk",
        ),
    ])
});

/// Words in French, German and Dutch headers. These languages write the day first.
pub(super) static DAY_FIRST: LazyLock<Vocabulary<()>> = LazyLock::new(|| {
    Vocabulary::new(&[(
        (),
        "montant|libellé|devise|solde|valeur|comptable|datum|buchungstag|buchungsdatum|betrag|umsatz|verwendungszweck|soll|haben|bedrag|omschrijving|fecha|importe|importo|kwota|částka|transferwise",
    )])
});

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    In,
    Out,
}

pub(super) static DIRECTIONS: LazyLock<Vocabulary<Direction>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Direction::In,
            "c|cr|crdt|credit|in|incoming|deposit|h|haben|eingang|gutschrift|income|inflow|received|receipt|money in|paid in|einnahme|einnahmen|ein|einzahlung|zahlungseingang|geldeingang|zugang|recette|recettes|entrée|encaissement|reçu|bij|inkomsten|bejövő|jóváírás",
        ),
        (
            Direction::Out,
            "d|dr|db|dbit|debit|out|outgoing|withdrawal|s|soll|ausgang|belastung|lastschrift|expense|expenses|outflow|sent|spent|spend|money out|paid out|direct debit|ausgabe|ausgaben|aus|auszahlung|abbuchung|zahlungsausgang|geldausgang|abgang|dépense|dépenses|sortie|décaissement|retrait|af|debet|uit|uitgave|uitgaven|kimenő|terhelés",
        ),
    ])
});

pub(super) fn direction(cell: &str) -> Option<Direction> {
    match cell {
        "+" => Some(Direction::In),
        "-" => Some(Direction::Out),
        _ => DIRECTIONS.get(&key(cell)),
    }
}

/// The kinds of rows that are not bookings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Label {
    Unbooked,
    Opening,
    Closing,
    /// A summary row if it has no date. With a date, the word may be a name.
    Total,
}

pub(super) static LABELS: LazyLock<Vocabulary<Label>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Label::Unbooked,
            "pending|declined|failed|cancelled|canceled|reverted|vorgemerkt|umsatz vorgemerkt|offen|ausstehend|abgelehnt|en attente|en cours|refusé|annulé|denied|rejected|refused|expired|reversed|returned|void|voided|removed|deleted|blocked|held|on hold|scheduled|processing|in progress|initiated|authorized|authorised|unpaid|uncleared|unclaimed|under review|reserved|draft|error|pdng|storniert|fehlgeschlagen|abgebrochen|abgelaufen|zurückgewiesen|verweigert|rückgängig gemacht|in bearbeitung|geplant|nicht gebucht|refusée|annulée|rejeté|rejetée|échoué|échec|expiré|à venir|in behandeling|in afwachting|geweigerd|afgewezen|geannuleerd|mislukt|verlopen|gereserveerd|pendiente|rechazado|rechazada|denegado|cancelado|cancelada|fallido|in sospeso|in attesa|rifiutato|annullato|fallito|non contabilizzato|pendente|recusado|oczekująca|odrzucona|anulowana|blokada|čekající|nezaúčtováno|zamítnuto|zrušeno|blokace|függőben|elutasítva|elutasított|visszavonva|sikertelen|reserverat|reserveret|reservert|venter|afvist|avvist",
        ),
        (
            Label::Opening,
            "opening balance|starting balance|beginning balance|previous balance|balance brought forward|anfangssaldo|alter kontostand|alter saldo|solde initial|ancien solde|solde précédent|beginsaldo|saldo anterior|saldo inicial|saldo iniziale",
        ),
        (
            Label::Closing,
            "closing balance|ending balance|balance carried forward|endsaldo|schlusssaldo|neuer kontostand|neuer saldo|solde final|nouveau solde|eindsaldo|saldo final|saldo finale",
        ),
        (
            Label::Total,
            "total|totals|subtotal|sum|balance|summe|gesamt|gesamtsumme|saldo|kontostand|solde|totaux",
        ),
    ])
});

/// The statuses of rows that moved money.
pub(super) static BOOKED: LazyLock<Vocabulary<()>> = LazyLock::new(|| {
    Vocabulary::new(&[(
        (),
        "booked|book|completed|complete|posted|cleared|settled|paid|executed|processed|done|success|successful|succeeded|ok|confirmed|reconciled|unreconciled|received|credited|debited|sent|refunded|partially refunded|gebucht|umsatz gebucht|verbucht|abgeschlossen|ausgeführt|durchgeführt|erledigt|erfolgreich|bezahlt|zurückgezahlt|comptabilisé|comptabilisée|exécuté|exécutée|effectué|effectuée|terminé|terminée|validé|validée|payé|réalisé|accepté|geboekt|voltooid|uitgevoerd|verwerkt|geaccepteerd|betaald|completado|completada|contabilizado|ejecutado|realizado|completato|completata|contabilizzato|eseguito|concluído|concluída|zaúčtováno|provedeno|dokončeno|zrealizowana|zaksięgowana|zakończono|könyvelt|teljesült|teljesített|elvégezve|bokförd|utförd|bogført|udført|bokført|utført",
    )])
});

/// Further headers. Stored ids depend on [`ROLES`] and [`DUTCH_ROLES`], so new headers belong here.
pub(super) static MORE_ROLES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Role::Date,
            "date completed utc|date posted|posted|posted at|book date|booked at|date de l'écriture|data contabile|data operazione|data registrazione|fecha contable|fecha operación|fecha de operación|f. operación|data movimento|data mov|data księgowania|data operacji|data transakcji|datum zaúčtování|datum provedení|datum transakce|datum splatnosti|dátum zaúčtovania|könyvelés dátuma|könyvelési dátum|könyvelés napja|tranzakció dátuma|bokföringsdag|bokföringsdatum|transaktionsdatum|bogføringsdato|bokføringsdato|bokført dato|kirjauspäivä|uitvoeringsdatum|date d'exécution|abschlussdatum|trade date|trans date|txn date|fecha|data|dato|created|created at|created on|timestamp|date time|date and time|értéknap|fecha valor|data valuta|rentedatum",
        ),
        (
            Role::Amount,
            "betrag der transaktion|bedrag van de verrichting|montant de la transaction|importo|importe|cantidad|montante|valor|kwota|kwota operacji|kwota transakcji|částka|částka v měně účtu|zaúčtovaná částka|objem|suma|összeg|tranzakció összege|belopp|beløb|beløp|määrä|summa",
        ),
        (
            Role::Credit,
            "amount credit|deposit amount|inflow|gutschriften|gutschriftsbetrag|entrate|accrediti|avere|abono|haber|crédito|uznania|jóváírás|příjem|inn|inn på konto",
        ),
        (
            Role::Debit,
            "debet|amount debit|withdrawal amount|outflow|belastungen|belastungsbetrag|uscite|addebiti|dare|cargo|debe|débito|obciążenia|terhelés|výdaj|ut|ut fra konto",
        ),
        (
            Role::Direction,
            "balance impact|auswirkung auf guthaben|credit or debit|debit or credit|bejövő/kimenő|terhelés/jóváírás",
        ),
        (
            Role::Balance,
            "running bal|account balance|ledger balance|balance after transaction|saldo contabile|saldo po operacji|saldo po transakcji|zůstatek|zostatok|egyenleg|új könyvelt egyenleg|bokfört saldo|guthaben",
        ),
        (Role::Fee, "fee|fees|fee amount|gebühr|gebühren|frais"),
        (Role::Net, "net|net amount|netto|total amount"),
        (
            Role::Currency,
            "payment currency|account currency|currency code|amount currency|cur|curr|monn|wkz|währungscode|divisa|moneda|moeda|waluta|měna|měna účtu|pénznem|devizanem|deviza|valuutta",
        ),
        (
            Role::Payer,
            "remitter|remitter name|ordenante|ordinante|nadawca|avsändare|maksaja",
        ),
        (
            Role::Payee,
            "beneficiary name|recipient name|beneficiario|odbiorca|mottagare",
        ),
        (
            Role::Party,
            "counter party|partnername|naam van de tegenpartij|naam tegenpartij bevat|tegenpartij|nom contrepartie|název protiúčtu|název protistrany|protistrana|názov protiúčtu|partner neve|partner elnevezése|ellenoldali név|kontrahent|dane kontrahenta|nadawca/odbiorca|saaja/maksaja|namn|navn|nombre|nome|merchant|merchant name|handelaar",
        ),
        (
            Role::Iban,
            "rekeningnummer tegenpartij|rekening tegenpartij|compte contrepartie|numéro de compte contrepartie|counterparty account number|payee account number|beneficiary iban|beneficiary account number|sender account|protiúčet|číslo protiúčtu|číslo účtu protistrany|partner számlaszáma|partner számlaszáma/azonosítója|ellenoldali számlaszám|rachunek kontrahenta",
        ),
        (
            Role::Account,
            "own iban|account iban|číslo účtu|számlaszám|számla szám|numer rachunku",
        ),
        (
            Role::Reference,
            "transferwise id|wise id|transaction number|transaction no|transaktions-nr|no de transaction|id transakce|id pohybu|id operace|tranzakcióazonosító|banki azonosító|arkistointitunnus|fitid|id",
        ),
        (
            Role::EndToEnd,
            "end-to-end id|end-to-end reference|end-to-end|kundenreferenz (end-to-end)|end-to-end-referenz",
        ),
        (Role::Batch, "sammlerreferenz|batch id"),
        (
            Role::Status,
            "transaction status|payment status|buchungsstatus|stato|estado|stav|állapot|státusz",
        ),
        (
            Role::Text,
            "vrije mededeling|gestructureerde mededeling|communication libre|communication structurée|communications|notes and #tags|subject|item title|betreff|hinweis|buchungsinformation|umsatztext|zahlungsgrund|particulars|additional information|reference number|payment details|transaction|descrizione|causale|concepto|descripción|descrição|tytuł|tytułem|tytuł operacji|opis|opis operacji|opis transakcji|zpráva pro příjemce|zpráva|poznámka|popis|popis transakce|variabilní symbol|vs|közlemény|megjegyzés|meddelande|beskrivning|referens|tekst|beskrivelse|forklaring|melding|viesti|viite|viitenumero|desc|histórico|transaktionsbeschreibung|toelichting",
        ),
    ])
});

/// Date columns that are used only if there is not even a value date. A file must keep the dates with which it was
/// imported before these were known, or its lines would count as new.
pub(super) static LAST_DATES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    Vocabulary::new(&[(
        Role::Date,
        "date processed|processed date|processed on|processing date|process date|date booked|date cleared|cleared date|clearing date|settlement date|settled date|date settled|effective date|verwerkingsdatum|datum verrekening|date of transaction|datum verrichting",
    )])
});

/// The fields that `columns` may map.
pub(super) const FIELDS: [(&str, Role); 21] = [
    ("date", Role::Date),
    ("amount", Role::Amount),
    ("charge", Role::Amount),
    ("fee", Role::Fee),
    ("credit", Role::Credit),
    ("debit", Role::Debit),
    ("direction", Role::Direction),
    ("balance", Role::Balance),
    ("currency", Role::Currency),
    ("name", Role::Party),
    ("payer", Role::Payer),
    ("payee", Role::Payee),
    ("iban", Role::Iban),
    ("account", Role::Account),
    ("id", Role::Reference),
    ("end_to_end", Role::EndToEnd),
    ("batch", Role::Batch),
    ("status", Role::Status),
    ("text", Role::Text),
    ("reference", Role::Text),
    ("ignore", Role::Ignored),
];

/// Returns whether a header's key is one of the `|`-separated phrases.
pub(super) fn is_among(name: &str, phrases: &str) -> bool {
    phrases.split('|').any(|phrase| key(phrase) == name)
}

/// Date columns that are used only if there is no other.
pub(super) const VALUE_DATES: &str =
    "value date|valuta|valutadatum|wertstellung|wert|date de valeur|date valeur";
/// Columns that hold the own account at some banks, and the counterparty's at others.
pub(super) const ANY_ACCOUNT: &str = "iban|kontonummer|account number|account|konto|compte|numéro de compte|číslo účtu|számlaszám|numer rachunku";
/// Name columns that hold the account's owner if another column is the counterparty's.
pub(super) const ANY_NAME: &str = "name|naam|nom";
/// The counterparty's name. Only headers that already outrank [`ANY_NAME`] may be listed: a line that is imported again
/// with another name would count as new.
pub(super) const COUNTERPARTY: &str = "counterparty name|naam tegenpartij|nom de la contrepartie";
/// Amount columns from which the fee is still to be deducted.
pub(super) const GROSS: &str = "gross|brutto";
/// Columns and titles that identify a card.
pub(super) const CARDS: &str = "card|card no|card number|card member|cardholder|card holder|card used for transaction|credit card|credit card number|kreditkarte|kreditkartennummer|kartennummer|karteninhaber|kredietkaart|kaartnummer|numéro de carte";
/// The texts with which card issuers confirm the payment of a bill.
pub(super) const REPAYMENTS: &str = "payment received - thank you|payment - thank you|autopay payment - thank you|online payment - thank you|mobile payment - thank you|internet payment - thank you|zahlung erhalten. besten dank.";
/// Parts of the headers of columns that describe an amount before its conversion.
pub(super) const FOREIGN: [&str; 9] = [
    "origin",
    "foreign",
    "local",
    "fremd",
    "ursprung",
    "exchange",
    "instructed",
    "oorspr",
    "eredeti",
];
