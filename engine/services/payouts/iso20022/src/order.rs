//! Orders and recalls, as a payer gives them.

use holdfast_money::{Currency, Date};

/// An amount with its currency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Money {
    /// The amount in minor units.
    pub amount: i64,
    /// Its currency.
    pub currency: Currency,
}

/// A debtor or creditor, with account and bank.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Party {
    /// The account holder's name.
    pub name: String,
    /// The account's IBAN.
    pub iban: Option<String>,
    /// The number of an account without an IBAN (`Othr/Id`).
    pub account: Option<String>,
    /// The bank's BIC.
    pub bic: Option<String>,
    /// The bank's ABA routing number (`ClrSysMmbId` in `USABA`).
    pub routing: Option<String>,
    /// The account holder's address.
    pub address: Option<Address>,
}

/// A structured postal address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Address {
    /// The street with the building's number.
    pub street: Option<String>,
    /// The postal code.
    pub postcode: Option<String>,
    /// The town.
    pub town: String,
    /// The state or province.
    pub region: Option<String>,
    /// The country's two letters in ISO 3166.
    pub country: String,
}

/// One credit transfer of an order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    /// The reference that all banks pass on and quote: at most 35 characters.
    pub end_to_end: String,
    /// The bits of the unique end-to-end transaction reference. [`uetr`] gives its written form.
    pub uetr: Option<u128>,
    /// The amount in minor units of the order's currency, above zero.
    pub amount: i64,
    /// The payee.
    pub creditor: Party,
    /// The text for the payee. A creditor reference of ISO 11649 is written as structured information.
    pub text: Option<String>,
}

/// The scheme by which a bank is to pay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Service {
    /// SEPA Credit Transfer.
    #[default]
    Sepa,
    /// SEPA Instant Credit Transfer.
    SepaInstant,
    /// An urgent payment with shared charges, as by Fedwire, T2 or Swift.
    Wire,
    /// An instant payment outside SEPA, as by FedNow or RTP.
    Instant,
}

/// Transfers from one account, on one day, by one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The id of the message and of its one batch: at most 35 characters.
    pub id: String,
    /// The time of the message, in seconds since 1970.
    pub created: u64,
    /// The day on which the bank is to pay.
    pub date: Date,
    /// The scheme.
    pub service: Service,
    /// The currency of all transfers.
    pub currency: Currency,
    /// The payer.
    pub debtor: Party,
    /// Asks for one statement entry for all transfers.
    pub batch_booking: bool,
    /// The transfers: at least one.
    pub transfers: Vec<Transfer>,
}

/// A request to cancel a transfer or to send it back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recall {
    /// The id of the message and of the case: at most 35 characters.
    pub id: String,
    /// The time of the message, in seconds since 1970.
    pub created: u64,
    /// The payer.
    pub debtor: Party,
    /// The id of the message that held the transfer.
    pub original_id: String,
    /// The name of that message: `pain.001.001.09` or `pacs.008.001.08`.
    pub original_name: &'static str,
    /// The day of the transfer.
    pub date: Date,
    /// The currency of the transfer.
    pub currency: Currency,
    /// The transfer.
    pub transfer: Transfer,
    /// The reason's code, such as `DUPL`, `TECH`, `FRAD`, `CUST`, `AM09` or `AC03`.
    pub reason: String,
}

/// Writes 128 bits as a UUID of version 4, the form of a UETR. The version and the variant replace six of the bits.
pub fn uetr(bits: u128) -> String {
    let bits = bits & !(0xf << 76 | 0b11 << 62) | 4 << 76 | 0b10 << 62;
    let mut text = format!("{bits:032x}");
    for at in [20, 16, 12, 8] {
        text.insert(at, '-');
    }
    text
}
