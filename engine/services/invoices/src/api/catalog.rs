//! Sets, reads, lists and deletes records.

use super::{
    AtId, Named, OF_CHANGES, OF_READS, PAGE, Page, READS, ReadRequest, WRITES, propose, read,
    read_back,
};
use crate::{
    command::{Applied, Order, not_found},
    store,
    types::{Customer, Product, Record, SELLER, Seller, Series, TaxRate, Webhook},
};
use holdfast_api::{
    Answer, Asked, Carrying, Consistency, Problem, Typed,
    page::ListRequest,
    show,
    table::{Operation, Reply},
    typed::members,
};
use holdfast_tables::Reader;
use http::Method;
use rand_chacha::rand_core::RngCore;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

fn found<R: Record>(tables: Reader<'_>, id: &str) -> Applied<R> {
    store::record(tables, id)?.ok_or_else(|| not_found(format!("there is no {} `{id}`", R::KIND)))
}

async fn set<R: Record>(asked: Asked<'_>, mut record: R) -> Result<Answer<R>, Problem> {
    record.tidy().map_err(Problem::bad_request)?;
    let (id, mut random) = (record.id().to_owned(), [0; 32]);
    asked
        .backend
        .host
        .rng("webhook secret")
        .fill_bytes(&mut random);
    let defaults = members(&record.defaults(random));
    let order = Order::Put {
        kind: R::KIND.to_owned(),
        id: id.clone(),
        members: members(&record),
        defaults,
    };
    let (_, is_replayed) = propose(&asked, order).await?;
    let record = read_back(asked.backend, move |tables| found::<R>(tables, &id)).await?;
    Ok(Answer::from(record).replayed(is_replayed))
}

async fn list<R: Record>(
    asked: Asked<'_>,
    request: ListRequest,
) -> Result<Answer<Page<R>>, Problem> {
    let read = |tables: Reader<'_>, from: Option<AtId>, limit| {
        store::records::<R>(tables, &from.unwrap_or_default().0, limit)
    };
    let (mut records, next) = asked
        .list(&request, PAGE, read, |last| AtId(last.id().to_owned()))
        .await?;
    records.iter_mut().for_each(R::hide);
    Ok(Page::answer((records, next)))
}

/// Declares an operation on one kind of record. The texts are its path below `/v1/invoices`, its id, its verb and its summary.
macro_rules! operation {
    ($name:ident, $path:literal, $summary:literal, $request:ty => $reply:ty, $operation:expr, $carry_out:expr $(, $show:expr)?) => {
        #[doc = concat!($summary, ".")]
        pub struct $name;

        impl Typed for $name {
            type Request = $request;
            type Reply = $reply;

            const PATH: &'static str = concat!("/v1/invoices/", $path);
            const OPERATION: Operation = $operation;

            $(fn show(reply: &$reply) -> String {
                $show(reply)
            })?

            fn carry_out(asked: Asked<'_>, request: $request) -> Carrying<'_, $reply> {
                Box::pin($carry_out(asked, request))
            }
        }
    };
    (set $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal) => {
        operation!($name, $path, $summary, $record => $record,
            Operation::change::<Self>(Method::PATCH, $id, WRITES, $summary, Reply::json::<$record>("The whole record."))
                .refusing(OF_CHANGES)
                .with_body::<Self>("The members to set. The others stay, and an empty text removes one.")
                .verb($verb, &[("prices", "price"), ("changes", "change"), ("events", "event")]),
            set);
    };
    (get $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal) => {
        operation!($name, $path, $summary, ReadRequest => $record,
            Operation::read::<Self>($id, READS, $summary, "The record.").refusing(OF_READS).verb($verb, &[]),
            get);
    };
    (list $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal, $columns:expr) => {
        operation!($name, $path, $summary, ListRequest => Page<$record>,
            Operation::read::<Self>($id, READS, $summary, "A page, in the order of the ids.").refusing(OF_READS).verb($verb, &[]),
            list, |page: &Page<$record>| show::columns(&page.items, &$columns));
    };
    (delete $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal) => {
        operation!($name, $path, $summary, Named => (),
            Operation::change::<Self>(Method::DELETE, $id, WRITES, $summary, Reply::nothing("It is deleted."))
                .refusing(OF_CHANGES)
                .verb($verb, &[]),
            delete::<$record>, |_| "deleted\n".to_owned());
    };
}

async fn get<R: Record>(asked: Asked<'_>, request: ReadRequest) -> Result<Answer<R>, Problem> {
    read(asked.backend, request.consistency, move |tables| {
        found::<R>(tables, &request.id)
    })
    .await
    .map(Answer::from)
}

async fn delete<R: Record>(asked: Asked<'_>, Named { id }: Named) -> Result<Answer<()>, Problem> {
    let (_, is_replayed) = propose(
        &asked,
        Order::Remove {
            kind: R::KIND.to_owned(),
            id,
        },
    )
    .await?;
    Ok(Answer::from(()).replayed(is_replayed))
}

/// Asks for the seller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SellerRequest {
    /// `linearizable` sees every write that was acknowledged before the read began; `stale` sees what the node asked has.
    #[serde(default)]
    pub consistency: Consistency,
}

operation!(GetSeller, "seller", "Read the seller", SellerRequest => Seller,
    Operation::read::<Self>("invoicesSeller", READS, "Read the seller", "The seller.").refusing(OF_READS).verb("seller", &[]),
    |asked, SellerRequest { consistency }| get(asked, ReadRequest { id: SELLER.to_owned(), consistency }));
operation!(set SetSeller: Seller, "seller", "invoicesSetSeller", "set-seller", "Set or change the company that issues the invoices");

operation!(set SetCustomer: Customer, "customers/{id}", "invoicesSetCustomer", "set-customer", "Add or change a customer");
operation!(get GetCustomer: Customer, "customers/{id}", "invoicesCustomer", "customer", "Read a customer");
operation!(delete DeleteCustomer: Customer, "customers/{id}", "invoicesDeleteCustomer", "delete-customer",
    "Delete a customer; its invoices stay");
operation!(list Customers: Customer, "customers", "invoicesCustomers", "customers", "List the customers",
    ["id", "name", "country", "email"]);

operation!(set SetProduct: Product, "products/{id}", "invoicesSetProduct", "set-product", "Add or change a product and its prices");
operation!(get GetProduct: Product, "products/{id}", "invoicesProduct", "product", "Read a product");
operation!(delete DeleteProduct: Product, "products/{id}", "invoicesDeleteProduct", "delete-product", "Delete a product");
operation!(list Products: Product, "products", "invoicesProducts", "products", "List the products", ["id", "name", "prices", "tax"]);

operation!(set SetRate: TaxRate, "rates/{id}", "invoicesSetRate", "set-rate", "Add or change a rate of VAT");
operation!(delete DeleteRate: TaxRate, "rates/{id}", "invoicesDeleteRate", "delete-rate", "Delete a rate of VAT");
operation!(list Rates: TaxRate, "rates", "invoicesRates", "rates", "List the rates of VAT",
    ["id", "percent", "category", "changes", "reason"]);

operation!(set SetSeries: Series, "series/{id}", "invoicesSetSeries", "set-series", "Add or change a series of numbers");
operation!(list SeriesList: Series, "series", "invoicesSeries", "series", "List the series that were set", ["id", "pattern", "first"]);

operation!(set SetWebhook: Webhook, "webhooks/{id}", "invoicesSetWebhook", "set-webhook", "Add or change a webhook");
operation!(delete DeleteWebhook: Webhook, "webhooks/{id}", "invoicesDeleteWebhook", "delete-webhook",
    "Delete a webhook, and drop the events that wait for it");
operation!(list Webhooks: Webhook, "webhooks", "invoicesWebhooks", "webhooks", "List the webhooks", ["id", "url", "events"]);
