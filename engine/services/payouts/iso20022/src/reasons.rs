//! Common reason codes for statuses, returns and recalls.

use ReasonKind::{Account, Duplicate, Other, Rail, Timing};

/// The class of a reason, which determines what the payer may do next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReasonKind {
    /// The payee's account is closed, blocked or wrong. It must not be paid again unchanged.
    Account,
    /// This rail cannot make the payment. After a rejection, another rail may.
    Rail,
    /// The payment may succeed later on the same rail.
    Timing,
    /// The bank has already received this payment or message, and may have executed the original.
    Duplicate,
    /// Any other reason.
    #[default]
    Other,
}

/// The meaning of a reason code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meaning {
    /// A short explanation.
    pub words: &'static str,
    /// The reason's class.
    pub kind: ReasonKind,
}

/// Looks up a reason code. Returns `None` for rare or proprietary codes.
pub fn reason(code: &str) -> Option<Meaning> {
    let code = code.trim();
    let mut known = REASONS.iter();
    let &(_, kind, words) = known.find(|(known, ..)| known.eq_ignore_ascii_case(code))?;
    Some(Meaning { words, kind })
}

#[rustfmt::skip]
const REASONS: &[(&str, ReasonKind, &str)] = &[
    ("AB01", Other, "clearing ran out of time"),
    ("AB02", Other, "clearing failed"),
    ("AB03", Other, "settlement ran out of time"),
    ("AB04", Other, "settlement failed"),
    ("AB05", Rail, "the payee's bank did not answer in time"),
    ("AB06", Rail, "the next bank did not answer in time"),
    ("AB07", Rail, "a bank on the way is offline"),
    ("AB08", Rail, "the payee's bank is offline"),
    ("AB09", Rail, "the payee's bank had an error"),
    ("AB10", Rail, "the next bank had an error"),
    ("AC01", Account, "the account number is wrong"),
    ("AC02", Other, "the payer's account number is wrong"),
    ("AC03", Account, "the payee's account number is wrong"),
    ("AC04", Account, "the account is closed"),
    ("AC05", Other, "the payer's account is closed"),
    ("AC06", Account, "the account is blocked"),
    ("AC07", Account, "the payee's account is closed"),
    ("AC13", Other, "the payer's type of account is wrong"),
    ("AC14", Account, "the payee's type of account is wrong"),
    ("AG01", Account, "the account does not take this kind of payment"),
    ("AG02", Other, "the code of the bank operation is wrong"),
    ("AG03", Rail, "the account does not support this type of payment"),
    ("AG09", Other, "the bank never received the payment"),
    ("AG10", Rail, "a bank on the way is suspended from the scheme"),
    ("AG11", Rail, "the payee's bank is suspended from the scheme"),
    ("AGNT", Other, "a bank on the way is the wrong one, or refused"),
    ("AM01", Other, "the amount is zero"),
    ("AM02", Rail, "the amount is above the allowed maximum"),
    ("AM03", Other, "the currency is not allowed"),
    ("AM04", Other, "the account has too little money"),
    ("AM05", Duplicate, "the payment is a duplicate"),
    ("AM06", Other, "the amount is below the agreed minimum"),
    ("AM07", Other, "the authorities have blocked the amount"),
    ("AM09", Other, "the amount is not the agreed one"),
    ("AM10", Other, "the control sum is wrong"),
    ("AM11", Other, "the currency is wrong or missing"),
    ("AM12", Other, "the amount is invalid or missing"),
    ("AM13", Rail, "the amount is above the clearing system's limit"),
    ("AM14", Rail, "the amount is above the limit agreed with the bank"),
    ("AM18", Other, "the number of transactions is wrong"),
    ("AM23", Rail, "the amount is above the bank's settlement limit"),
    ("ARDT", Other, "the payment was already returned"),
    ("BE01", Account, "the name does not match the account"),
    ("BE04", Other, "the payee's address is wrong or missing"),
    ("BE05", Other, "the sender of the order is not recognised"),
    ("BE06", Account, "the bank does not know the payee"),
    ("BE07", Other, "the payer's address is wrong or missing"),
    ("CNOR", Rail, "the payee's bank does not take part in the scheme"),
    ("CURR", Other, "the currency is wrong"),
    ("CUST", Other, "the customer decided so"),
    ("CUTA", Other, "the payment could not be applied"),
    ("DNOR", Rail, "the payer's bank does not take part in the scheme"),
    ("DS0G", Other, "the signer may not sign this kind of order"),
    ("DT01", Timing, "the date is not valid"),
    ("DT03", Timing, "the date is no business day"),
    ("DT04", Timing, "the bank does not take dates in the future"),
    ("DT05", Timing, "the order came after the agreed day"),
    ("DU01", Duplicate, "the message id was used before"),
    ("DU02", Duplicate, "the batch id was used before"),
    ("DU03", Duplicate, "the transaction was sent before"),
    ("DU04", Duplicate, "the end-to-end id was used before"),
    ("DU05", Duplicate, "the instruction id was used before"),
    ("DUPL", Duplicate, "the payment was sent twice"),
    ("ED05", Other, "the payment could not be settled"),
    ("ERIN", Other, "extended remittance information is not supported"),
    ("FF01", Other, "the file's format is wrong"),
    ("FF05", Rail, "the local instrument is wrong or not supported"),
    ("FOCR", Other, "the payment came back after a recall"),
    ("FR01", Other, "the payment came back because of fraud"),
    ("FRAD", Other, "the payment is suspected of fraud"),
    ("LEGL", Other, "the law does not allow it"),
    ("MD07", Account, "the account holder has died"),
    ("MS02", Other, "the customer refused without giving a reason"),
    ("MS03", Other, "the bank gave no reason"),
    ("NARR", Other, "the reason is in the bank's text"),
    ("NOAS", Other, "the payee did not answer"),
    ("NOOR", Other, "the original payment never arrived"),
    ("RC01", Account, "the bank's identifier is wrong"),
    ("RC03", Other, "the identifier of the payer's bank is wrong"),
    ("RC04", Account, "the identifier of the payee's bank is wrong"),
    ("RC07", Account, "the BIC of the payee's bank is wrong"),
    ("RF01", Duplicate, "the transaction's reference is not unique"),
    ("RR01", Other, "regulation requires the payer's account or id"),
    ("RR02", Other, "regulation requires the payer's name or address"),
    ("RR03", Other, "regulation requires the payee's name or address"),
    ("RR04", Other, "regulation forbids the payment"),
    ("TECH", Other, "a technical fault caused the payment"),
    ("TM01", Timing, "the order came after the cut-off time"),
    ("UPAY", Other, "the payment was not owed"),
];
