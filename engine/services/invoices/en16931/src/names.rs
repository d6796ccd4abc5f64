//! The names of elements and attributes, interned as small integers.

use rustc_hash::FxHashMap;

pub(crate) const INVOICE: &str = "urn:oasis:names:specification:ubl:schema:xsd:Invoice-2";
pub(crate) const CREDIT_NOTE: &str = "urn:oasis:names:specification:ubl:schema:xsd:CreditNote-2";
pub(crate) const RSM: &str = "urn:un:unece:uncefact:data:standard:CrossIndustryInvoice:100";

/// A namespace that the rules know, named after its customary prefix.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Namespace {
    Invoice,
    CreditNote,
    Cac,
    Cbc,
    Ext,
    Rsm,
    Ram,
    Udt,
    Qdt,
    /// A pseudo-namespace for unprefixed attributes, which keeps them distinct from elements.
    Attribute,
    Other,
}

impl Namespace {
    pub fn of_uri(uri: &str) -> Self {
        match uri {
            INVOICE => Self::Invoice,
            CREDIT_NOTE => Self::CreditNote,
            "urn:oasis:names:specification:ubl:schema:xsd:CommonAggregateComponents-2" => Self::Cac,
            "urn:oasis:names:specification:ubl:schema:xsd:CommonBasicComponents-2" => Self::Cbc,
            "urn:oasis:names:specification:ubl:schema:xsd:CommonExtensionComponents-2" => Self::Ext,
            RSM => Self::Rsm,
            "urn:un:unece:uncefact:data:standard:ReusableAggregateBusinessInformationEntity:100" => {
                Self::Ram
            }
            "urn:un:unece:uncefact:data:standard:UnqualifiedDataType:100" => Self::Udt,
            "urn:un:unece:uncefact:data:standard:QualifiedDataType:100" => Self::Qdt,
            _ => Self::Other,
        }
    }

    /// Returns the namespace that a prefix stands for in the tables.
    pub fn of_prefix(prefix: &str) -> Self {
        match prefix {
            "" => Self::Attribute,
            "cac" => Self::Cac,
            "cbc" => Self::Cbc,
            "ext" => Self::Ext,
            "rsm" => Self::Rsm,
            "ram" => Self::Ram,
            "udt" => Self::Udt,
            "qdt" => Self::Qdt,
            _ => Self::Other,
        }
    }
}

/// An interned pair of a namespace and a local name. All names that no rule mentions share one symbol.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Symbol(u16);

impl Symbol {
    pub const UNKNOWN: Self = Self(0);

    pub fn is_known(self) -> bool {
        self != Self::UNKNOWN
    }

    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// All names that rules mention: the constants below, then those of the tables. Documents add none.
pub(crate) struct Vocabulary(FxHashMap<(Namespace, &'static str), Symbol>);

impl Vocabulary {
    pub fn new() -> Self {
        let constants = attribute::NAMES.iter().chain(ubl::NAMES).chain(cii::NAMES);
        Self(constants.copied().zip((1..).map(Symbol)).collect())
    }

    /// Returns the number of symbols, including the one for unknown names.
    pub fn len(&self) -> usize {
        self.0.len() + 1
    }

    pub fn find(&self, namespace: Namespace, local_name: &str) -> Symbol {
        self.0
            .get(&(namespace, local_name))
            .copied()
            .unwrap_or(Symbol::UNKNOWN)
    }

    /// Adds one step of a path in a table, such as `cbc:ID` or `@schemeID`.
    pub fn intern(&mut self, step: &'static str) -> Symbol {
        let name = match step.split_once([':', '@']) {
            Some((prefix, local)) => (Namespace::of_prefix(prefix), local),
            None => (Namespace::Other, step),
        };
        let next = Symbol(self.len() as u16);
        *self.0.entry(name).or_insert(next)
    }
}

/// Defines a module with a constant for each name. Symbols are numbered consecutively from the given value.
macro_rules! symbols {
    ($module:ident from $first:expr; $($namespace:ident: $($name:ident)*;)*) => {
        pub(crate) mod $module {
            use super::*;

            #[allow(non_camel_case_types, clippy::upper_case_acronyms, reason = "spelled as in the schemas")]
            enum Position { $($($name,)*)* }

            pub(super) const NAMES: &[(Namespace, &str)] = &[$($((Namespace::$namespace, stringify!($name)),)*)*];
            $($(pub(crate) const $name: Symbol = Symbol(($first + Position::$name as usize) as u16);)*)*
        }
    };
}

symbols! {
    attribute from 1;
    Attribute: currencyID filename format listID mimeCode name schemeID unitCode;
}

symbols! {
    ubl from 1 + attribute::NAMES.len();
    Cac: AccountingCustomerParty AccountingSupplierParty AdditionalDocumentReference AdditionalItemProperty Address
        AllowanceCharge Attachment BillingReference CardAccount ClassifiedTaxCategory CommodityClassification Country
        CreditNoteLine Delivery DeliveryLocation DocumentReference InvoiceDocumentReference InvoiceLine InvoicePeriod
        Item LegalMonetaryTotal OriginCountry Party PartyIdentification PartyLegalEntity PartyName PartyTaxScheme
        PayeeFinancialAccount PayeeParty PaymentMeans PostalAddress Price StandardItemIdentification TaxCategory
        TaxRepresentativeParty TaxScheme TaxSubtotal TaxTotal;
    Cbc: ActualDeliveryDate AllowanceChargeReason AllowanceChargeReasonCode AllowanceTotalAmount Amount BaseAmount
        BaseQuantity ChargeIndicator ChargeTotalAmount CompanyID CreditNoteTypeCode CreditedQuantity CustomizationID
        DescriptionCode DocumentCurrencyCode DocumentDescription DocumentTypeCode EmbeddedDocumentBinaryObject EndDate
        EndpointID ID IdentificationCode InvoiceTypeCode InvoicedQuantity IssueDate ItemClassificationCode
        LineExtensionAmount Name Note PayableAmount PayableRoundingAmount PaymentDueDate PaymentID PaymentMeansCode
        Percent PrepaidAmount PriceAmount PrimaryAccountNumberID RegistrationName StartDate TaxAmount TaxCurrencyCode
        TaxExclusiveAmount TaxExemptionReason TaxExemptionReasonCode TaxInclusiveAmount TaxPointDate TaxableAmount
        UBLVersionID Value;
}

symbols! {
    cii from 1 + attribute::NAMES.len() + ubl::NAMES.len();
    Rsm: ExchangedDocument ExchangedDocumentContext SupplyChainTradeTransaction;
    Ram: ActualAmount ActualDeliverySupplyChainEvent AdditionalReferencedDocument AllowanceTotalAmount
        ApplicableHeaderTradeAgreement ApplicableHeaderTradeDelivery ApplicableHeaderTradeSettlement
        ApplicableProductCharacteristic ApplicableTradeSettlementFinancialCard ApplicableTradeTax
        AppliedTradeAllowanceCharge AssociatedDocumentLineDocument AttachmentBinaryObject BasisAmount BasisQuantity
        BilledQuantity BillingSpecifiedPeriod BuyerTradeParty CalculatedAmount CalculationPercent CategoryCode
        CategoryTradeTax ChargeAmount ChargeIndicator ChargeTotalAmount ClassCode CountryID DefinedTradeContact
        DepartmentName Description DesignatedProductClassification DueDateTypeCode DuePayableAmount EndDateTime
        ExemptionReason ExemptionReasonCode FormattedIssueDateTime GlobalID GrandTotalAmount
        GrossPriceProductTradePrice GuidelineSpecifiedDocumentContextParameter IBANID ID IncludedNote
        IncludedSupplyChainTradeLineItem Information InvoiceCurrencyCode InvoiceReferencedDocument IssueDateTime
        IssuerAssignedID LineID LineTotalAmount Name NetPriceProductTradePrice OccurrenceDateTime OriginTradeCountry
        PayeePartyCreditorFinancialAccount PayeeTradeParty PaymentReference PersonName PostalTradeAddress
        ProprietaryID RateApplicablePercent Reason ReasonCode ReferenceTypeCode RoundingAmount SellerAssignedID
        SellerTaxRepresentativeTradeParty SellerTradeParty ShipToTradeParty SpecifiedLegalOrganization
        SpecifiedLineTradeAgreement SpecifiedLineTradeDelivery SpecifiedLineTradeSettlement SpecifiedTaxRegistration
        SpecifiedTradeAllowanceCharge SpecifiedTradeProduct SpecifiedTradeSettlementHeaderMonetarySummation
        SpecifiedTradeSettlementLineMonetarySummation SpecifiedTradeSettlementPaymentMeans StartDateTime SubjectCode
        TaxBasisTotalAmount TaxCurrencyCode TaxPointDate TaxTotalAmount TotalPrepaidAmount TypeCode URIID
        URIUniversalCommunication Value;
    Udt: DateTimeString Indicator;
}
