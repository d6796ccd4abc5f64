//! Operations that set, read, list and delete records.

use super::{
    AtId, Named, PAGE, READ_ERRORS, READS, ReadRequest, WRITE_ERRORS, WRITES, propose, read,
    read_back,
};
use crate::upgrader;
use holdfast_api::{
    Consistency, Problem, RequestContext, Typed, TypedResponse, operations,
    page::{ListRequest, Page},
    show,
    table::{Operation, Reply},
    typed::members,
};
use holdfast_invoices_state::{
    command::Order,
    store,
    types::{
        Customer, CustomerRecord, ExchangeRate, Product, RateRecord, Record, SELLER, Seller,
        SellerRecord, Series, TaxRate, Webhook,
    },
};
use holdfast_tables::{
    Reader,
    rejection::{Applied, not_found},
};
use http::Method;
use rand_chacha::rand_core::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

fn found<R: Record>(tables: Reader<'_>, id: &str) -> Applied<R> {
    store::record(tables, id)?.ok_or_else(|| not_found(format!("{} `{id}` not found", R::KIND)))
}

async fn set<R: Record>(
    context: RequestContext<'_>,
    mut record: R,
) -> Result<TypedResponse<R>, Problem> {
    record.tidy().map_err(Problem::bad_request)?;
    if record.needs_upgrade() || R::KIND == Seller::KIND {
        upgrader::ensure_upgraded(context.backend).await?;
    }

    let id = record.id().to_owned();
    let mut random = [0; 32];
    context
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
    let (_, is_replayed) = propose(&context, order).await?;
    let record = read_back(context.backend, move |tables| found::<R>(tables, &id)).await?;
    Ok(TypedResponse::from(record).replayed(is_replayed))
}

async fn list<R: Record>(
    context: RequestContext<'_>,
    request: ListRequest,
) -> Result<TypedResponse<Page<R>>, Problem> {
    let read = |tables: Reader<'_>, from: Option<AtId>, limit| {
        store::records::<R>(tables, &from.unwrap_or_default().0, limit)
    };
    let (mut records, next) = context
        .list(&request, PAGE, read, |last| AtId(last.id().to_owned()))
        .await?;
    records.iter_mut().for_each(R::hide);
    Ok(Page::response((records, next)))
}

/// Describes an operation that creates or updates a record.
const fn setting<T: Typed>(
    id: &'static str,
    verb: &'static str,
    summary: &'static str,
) -> Operation {
    let reply = Reply::json::<T::Reply>("The full record.");
    Operation::change::<T>(Method::PATCH, id, WRITES, summary, reply)
        .with_errors(WRITE_ERRORS)
        .with_body::<T>(
            "The fields to set. Omitted fields are unchanged, and an empty string clears a field.",
        )
        .verb(
            verb,
            &[
                ("prices", "price"),
                ("changes", "change"),
                ("events", "event"),
                ("parts", "part"),
            ],
        )
}

const fn read_operation<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    Operation::read::<T>(id, READS, summary, "The record.").with_errors(READ_ERRORS)
}

const fn listing<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    Operation::read::<T>(id, READS, summary, "A page of records, ordered by id.")
        .with_errors(READ_ERRORS)
}

const fn deleting<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::nothing("The record was deleted.");
    Operation::change::<T>(Method::DELETE, id, WRITES, summary, reply).with_errors(WRITE_ERRORS)
}

fn deleted((): &()) -> String {
    "deleted\n".to_owned()
}

async fn get<R: Record>(
    context: RequestContext<'_>,
    request: ReadRequest,
) -> Result<TypedResponse<R>, Problem> {
    read(context.backend, request.consistency, move |tables| {
        found::<R>(tables, &request.id)
    })
    .await
    .map(TypedResponse::from)
}

async fn get_seller<R: Record>(
    context: RequestContext<'_>,
    request: SellerRequest,
) -> Result<TypedResponse<R>, Problem> {
    let request = ReadRequest {
        id: SELLER.to_owned(),
        consistency: request.consistency,
    };
    get(context, request).await
}

async fn delete<R: Record>(
    context: RequestContext<'_>,
    Named { id }: Named,
) -> Result<TypedResponse<()>, Problem> {
    let (_, is_replayed) = propose(
        &context,
        Order::Remove {
            kind: R::KIND.to_owned(),
            id,
        },
    )
    .await?;
    Ok(TypedResponse::from(()).replayed(is_replayed))
}

/// A request to read the seller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SellerRequest {
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

operations! {
    GetSeller: SellerRequest => SellerRecord, at "/v1/invoices/seller", by get_seller,
        Operation::read::<Self>("invoicesSeller", READS, "Show the seller", "The seller.").with_errors(READ_ERRORS).verb("seller", &[]);

    SetSeller: SellerRecord => SellerRecord, at "/v1/invoices/seller", by set,
        setting::<Self>("invoicesSetSeller", "set-seller", "Create or update the seller, the company that issues the invoices");

    SetCustomer: CustomerRecord => CustomerRecord, at "/v1/invoices/customers/{id}", by set,
        setting::<Self>("invoicesSetCustomer", "set-customer", "Create or update a customer");

    GetCustomer: ReadRequest => CustomerRecord, at "/v1/invoices/customers/{id}", by get,
        read_operation::<Self>("invoicesCustomer", "Show a customer").verb("customer", &[]);

    DeleteCustomer: Named => (), at "/v1/invoices/customers/{id}", by delete::<Customer>,
        deleting::<Self>("invoicesDeleteCustomer", "Delete a customer; its invoices are kept").verb("delete-customer", &[]), show: deleted;

    Customers: ListRequest => Page<CustomerRecord>, at "/v1/invoices/customers", by list,
        listing::<Self>("invoicesCustomers", "List customers").verb("customers", &[]),
        header: "ID\tNAME\tCOUNTRY\tEMAIL",
        show: |page| show::columns(&page.items, &["id", "name", "country", "email"]);

    SetProduct: Product => Product, at "/v1/invoices/products/{id}", by set,
        setting::<Self>("invoicesSetProduct", "set-product", "Create or update a product and its prices");

    GetProduct: ReadRequest => Product, at "/v1/invoices/products/{id}", by get,
        read_operation::<Self>("invoicesProduct", "Show a product").verb("product", &[]);

    DeleteProduct: Named => (), at "/v1/invoices/products/{id}", by delete::<Product>,
        deleting::<Self>("invoicesDeleteProduct", "Delete a product").verb("delete-product", &[]), show: deleted;

    Products: ListRequest => Page<Product>, at "/v1/invoices/products", by list,
        listing::<Self>("invoicesProducts", "List products").verb("products", &[]),
        header: "ID\tNAME\tPRICES\tTAX",
        show: |page| show::columns(&page.items, &["id", "name", "prices", "tax"]);

    SetRate: RateRecord => RateRecord, at "/v1/invoices/rates/{id}", by set,
        setting::<Self>("invoicesSetRate", "set-rate", "Create or update a VAT rate");

    DeleteRate: Named => (), at "/v1/invoices/rates/{id}", by delete::<TaxRate>,
        deleting::<Self>("invoicesDeleteRate", "Delete a VAT rate").verb("delete-rate", &[]), show: deleted;

    Rates: ListRequest => Page<RateRecord>, at "/v1/invoices/rates", by list,
        listing::<Self>("invoicesRates", "List VAT rates").verb("rates", &[]),
        header: "ID\tPERCENT\tCATEGORY\tCHANGES\tPARTS\tREASON",
        show: |page| show::columns(&page.items, &["id", "percent", "category", "changes", "parts", "reason"]);

    SetExchangeRate: ExchangeRate => ExchangeRate, at "/v1/invoices/billing/exchange-rates/{id}", by set,
        setting::<Self>("invoicesSetExchangeRate", "set-exchange-rate", "Create or update an exchange rate, for stating VAT in the tax currency");

    DeleteExchangeRate: Named => (), at SetExchangeRate::PATH, by delete::<ExchangeRate>,
        deleting::<Self>("invoicesDeleteExchangeRate", "Delete an exchange rate").verb("delete-exchange-rate", &[]), show: deleted;

    ExchangeRates: ListRequest => Page<ExchangeRate>, at "/v1/invoices/billing/exchange-rates", by list,
        listing::<Self>("invoicesExchangeRates", "List exchange rates").verb("exchange-rates", &[]),
        header: "ID\tRATE",
        show: |page| show::columns(&page.items, &["id", "rate"]);

    SetSeries: Series => Series, at "/v1/invoices/series/{id}", by set,
        setting::<Self>("invoicesSetSeries", "set-series", "Create or update a number series");

    SeriesList: ListRequest => Page<Series>, at "/v1/invoices/series", by list,
        listing::<Self>("invoicesSeries", "List the configured number series").verb("series", &[]),
        header: "ID\tPATTERN\tFIRST",
        show: |page| show::columns(&page.items, &["id", "pattern", "first"]);

    SetWebhook: Webhook => Webhook, at "/v1/invoices/webhooks/{id}", by set,
        setting::<Self>("invoicesSetWebhook", "set-webhook", "Create or update a webhook");

    DeleteWebhook: Named => (), at "/v1/invoices/webhooks/{id}", by delete::<Webhook>,
        deleting::<Self>("invoicesDeleteWebhook", "Delete a webhook and drop its pending events").verb("delete-webhook", &[]),
        show: deleted;

    Webhooks: ListRequest => Page<Webhook>, at "/v1/invoices/webhooks", by list,
        listing::<Self>("invoicesWebhooks", "List webhooks").verb("webhooks", &[]),
        header: "ID\tURL\tEVENTS",
        show: |page| show::columns(&page.items, &["id", "url", "events"]);
}
