//! Requests, responses and stored records. The tables and the log store them as JSON, so fields can be added if they
//! have defaults.

mod catalog;
mod draft;
mod error;
mod input;
mod invoice;
mod options;
mod statement;
mod subscription;
mod task;

pub use catalog::{Customer, Product, Record, Seller, Series, TaxRate, Webhook};
pub use draft::{CreditLine, CreditRequest, Draft, DraftAdjustment, DraftLine, MAX_LINES};
pub use input::{Money, RateName};
pub use invoice::{Event, EventKind, Invoice, Method, PayRequest, Payment, Status, Summary};
pub use options::{
    CustomerOptions, CustomerRecord, ExchangeRate, RateOptions, RateRecord, SellerOptions,
    SellerRecord,
};
pub use statement::{BankLine, LineState};
pub use subscription::{ChangeRequest, SubscribeRequest, Subscription, SubscriptionStatus};
pub use task::{Charge, Entry, Mail, Task, TaskState, Work};

pub use catalog::SELLER;
pub(crate) use catalog::category_named;
pub use error::ValidationError;
pub use input::{check_mail, check_own_id};
