//! A view of an invoice in which one rule can address both syntaxes.

use crate::{
    Syntax,
    checker::Checker,
    data::RuleId,
    value,
    xml::{Document, Node},
};
use rust_decimal::Decimal;

/// A path for [`Node::select`] in UBL, and its counterpart in CII.
pub(super) type Path = [&'static str; 2];

/// The path of something that a syntax does not have.
pub(super) const ABSENT: &str = "-";

/// Below the agreement.
pub(super) const SELLER: Path = ["AccountingSupplierParty/Party", "SellerTradeParty"];
pub(super) const BUYER: Path = ["AccountingCustomerParty/Party", "BuyerTradeParty"];
/// Below a party.
pub(super) const ADDRESS: Path = ["PostalAddress", "PostalTradeAddress"];
/// Below the root.
pub(super) const TYPE_CODE: Path = [
    "InvoiceTypeCode|CreditNoteTypeCode",
    "ExchangedDocument/TypeCode",
];
/// Below the settlement.
pub(super) const PAYMENT_MEANS: Path = ["PaymentMeans", "SpecifiedTradeSettlementPaymentMeans"];
/// Below a payment means.
pub(super) const MEANS_CODE: Path = ["PaymentMeansCode", "TypeCode"];
/// Below the settlement, in CII only.
pub(super) const MANDATE: &str = "SpecifiedTradePaymentTerms/DirectDebitMandateID";

/// An invoice with its main parts. In UBL, and where CII lacks a part, the root stands in for it.
#[derive(Clone, Copy)]
pub(super) struct Invoice<'a> {
    pub check: &'a Checker,
    pub document: &'a Document<'a>,
    pub root: Node<'a>,
    pub agreement: Node<'a>,
    pub delivery: Node<'a>,
    pub settlement: Node<'a>,
}

impl<'a> Invoice<'a> {
    pub fn new(check: &'a Checker, document: &'a Document<'a>) -> Self {
        let root = document.root();
        let part = |name: &str| {
            let nodes = root.select(&format!("SupplyChainTradeTransaction/{name}"));
            nodes.first().copied().unwrap_or(root)
        };
        Self {
            check,
            document,
            root,
            agreement: part("ApplicableHeaderTradeAgreement"),
            delivery: part("ApplicableHeaderTradeDelivery"),
            settlement: part("ApplicableHeaderTradeSettlement"),
        }
    }

    pub fn is_ubl(&self) -> bool {
        self.check.syntax() == Syntax::Ubl
    }

    pub fn all(&self, node: Node<'a>, path: Path) -> Vec<Node<'a>> {
        node.select(path[self.check.syntax() as usize])
    }

    pub fn first(&self, node: Node<'a>, path: Path) -> Option<Node<'a>> {
        self.all(node, path).first().copied()
    }

    pub fn has(&self, node: Node<'a>, path: Path) -> bool {
        self.first(node, path).is_some()
    }

    /// Returns the trimmed text of the first element at a path, or an empty string.
    pub fn text(&self, node: Node<'a>, path: Path) -> &'a str {
        self.first(node, path).map_or("", Node::trimmed)
    }

    pub fn number(&self, node: Node<'a>, path: Path) -> Option<Decimal> {
        value::decimal(self.text(node, path))
    }

    /// Returns whether an element at a path is not blank.
    pub fn is_filled(&self, node: Node<'a>, path: Path) -> bool {
        self.all(node, path)
            .iter()
            .any(|found| !found.trimmed().is_empty())
    }

    pub fn require_filled(&self, rule: RuleId, node: Node<'a>, path: Path) {
        self.check.require(rule, node, self.is_filled(node, path));
    }

    pub fn require_present(&self, rule: RuleId, node: Node<'a>, path: Path) {
        self.check.require(rule, node, self.has(node, path));
    }

    pub fn lines(&self) -> Vec<Node<'a>> {
        self.all(
            self.root,
            [
                "InvoiceLine|CreditNoteLine",
                "SupplyChainTradeTransaction/IncludedSupplyChainTradeLineItem",
            ],
        )
    }

    /// Returns the country in the address of the seller or the buyer, in upper case.
    pub fn country(&self, party: Path) -> String {
        let path = [
            "PostalAddress/Country/IdentificationCode",
            "PostalTradeAddress/CountryID",
        ];
        let party = self.first(self.agreement, party);
        party
            .map_or("", |party| self.text(party, path))
            .to_ascii_uppercase()
    }

    /// Returns the countries of the seller's address and of the VAT identifiers of the seller and its representative.
    pub fn seller_countries(&self) -> Vec<String> {
        let representative = [
            "TaxRepresentativeParty",
            "SellerTaxRepresentativeTradeParty",
        ];
        let mut countries = vec![self.country(SELLER)];
        for party in [SELLER, representative]
            .into_iter()
            .flat_map(|path| self.all(self.agreement, path))
        {
            let ids = self.all(
                party,
                ["PartyTaxScheme/CompanyID", "SpecifiedTaxRegistration/ID"],
            );
            let prefixes = ids.iter().filter_map(|id| id.trimmed().get(..2));
            countries
                .extend(prefixes.map(|prefix| prefix.to_ascii_uppercase().replace("EL", "GR")));
        }
        countries
    }
}

/// Returns whether an element at a path has exactly this text.
pub(super) fn has_text(node: Node<'_>, path: &str, text: &str) -> bool {
    node.select(path).iter().any(|found| found.text() == text)
}
