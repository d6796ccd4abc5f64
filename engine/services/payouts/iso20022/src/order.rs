//! Payment orders and recalls issued by a payer.

use holdfast_money::{Currency, Date};

/// An amount with its currency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Money {
    /// The amount in minor units.
    pub amount: i64,
    /// The currency.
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
    /// The street and building number.
    pub street: Option<String>,
    /// The postal code.
    pub postcode: Option<String>,
    /// The town.
    pub town: String,
    /// The state or province.
    pub region: Option<String>,
    /// The ISO 3166 alpha-2 country code.
    pub country: String,
}

/// One credit transfer of an order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    /// The end-to-end id, which all banks pass on and quote. At most 35 characters.
    pub end_to_end: String,
    /// The unique end-to-end transaction reference as raw bits. [`uetr`] formats it.
    pub uetr: Option<u128>,
    /// The amount in minor units of the order's currency. Must be positive.
    pub amount: i64,
    /// The payee.
    pub creditor: Party,
    /// The remittance text. An ISO 11649, Belgian or Swiss QR reference is written as structured information.
    pub text: Option<String>,
}

/// The payment scheme that the bank should use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Service {
    /// SEPA Credit Transfer.
    #[default]
    Sepa,
    /// SEPA Instant Credit Transfer.
    SepaInstant,
    /// An urgent payment with shared charges, such as Fedwire, T2 or Swift.
    Wire,
    /// An instant payment outside SEPA, such as FedNow or RTP.
    Instant,
}

/// Transfers that share a debtor account, execution date and service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The id of the message and of its single batch. At most 35 characters.
    pub id: String,
    /// The creation time, as a Unix timestamp in seconds.
    pub created: u64,
    /// The requested execution date.
    pub date: Date,
    /// The scheme.
    pub service: Service,
    /// The currency of all transfers.
    pub currency: Currency,
    /// The payer.
    pub debtor: Party,
    /// Whether to request a single statement entry for all transfers.
    pub batch_booking: bool,
    /// The transfers. Must not be empty.
    pub transfers: Vec<Transfer>,
}

/// A request to cancel or return a transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recall {
    /// The id of the message and of the case: at most 35 characters.
    pub id: String,
    /// The creation time, as a Unix timestamp in seconds.
    pub created: u64,
    /// The payer.
    pub debtor: Party,
    /// The id of the message that contained the transfer.
    pub original_id: String,
    /// The name of that message: `pain.001.001.09` or `pacs.008.001.08`.
    pub original_name: &'static str,
    /// The date of the transfer.
    pub date: Date,
    /// The currency of the transfer.
    pub currency: Currency,
    /// The transfer.
    pub transfer: Transfer,
    /// The reason code, such as `DUPL`, `TECH`, `FRAD`, `CUST`, `AM09` or `AC03`.
    pub reason: String,
}

/// Formats 128 bits as a UETR (a version 4 UUID). The version and variant fields overwrite six of the bits.
pub fn uetr(bits: u128) -> String {
    let bits = bits & !(0xf << 76 | 0b11 << 62) | 4 << 76 | 0b10 << 62;
    let mut text = format!("{bits:032x}");
    for at in [20, 16, 12, 8] {
        text.insert(at, '-');
    }
    text
}
