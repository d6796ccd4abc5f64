//! The syntax bindings of EN 16931: where UBL and CII state each business term of a document.

use crate::{documents::*, number};
use holdfast_invoice::{Collection, Document, Language, Profile, Supplement, cii, ubl};
use holdfast_money::{Currency, Number};
use roxmltree::Node;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The VAT categories with their UNTDID 5305 codes.
const CATEGORIES: [(&str, &str); 9] = [
    ("standard", "S"),
    ("zero", "Z"),
    ("exempt", "E"),
    ("reverse-charge", "AE"),
    ("intra-community", "K"),
    ("export", "G"),
    ("outside-scope", "O"),
    ("canary-islands", "L"),
    ("ceuta-melilla", "M"),
];
const BILLING_PROCESS: &str = "urn:fdc:peppol.eu:2017:poacc:billing:01:1.0";
const TRANSACTION: &str = "SupplyChainTradeTransaction";

/// The paths of a term in UBL and in CII. An empty path means that the syntax does not state it here.
type Paths<'a> = [&'a str; 2];

/// The texts at each path of local names below the root, in document order. An attribute's path ends in `@name`.
type Texts = BTreeMap<String, Vec<String>>;

#[test]
fn each_term_of_a_document_is_at_its_path() {
    let mut documents = named();
    // The writers add, escape or omit terms of these. The round trip covers them.
    documents.retain(|(name, _)| !["draft", "markup", "bare"].contains(&name.as_str()));
    for (name, document) in documents.into_iter().chain(random(20)) {
        assert_terms(&name, &document, &Supplement::default(), None);
    }
}

#[test]
fn an_adjustment_without_a_reason_gets_one_in_the_language_of_the_document() {
    let mut document = document(usual_basis());
    for adjustment in &mut document.adjustments {
        adjustment.reason = None;
    }
    for language in [Language::En, Language::De, Language::Fr] {
        document.language = language;
        assert_terms("no reasons", &document, &Supplement::default(), None);
    }
}

#[test]
fn each_term_of_a_supplement_is_at_its_path() {
    let mut basis = usual_basis();
    basis.currency = currency("CHF");
    let mut document = document(basis);
    document.totals.tax = 1_900;
    let supplement = Supplement {
        exchange: Some((Currency::EUR, number("1.05"))),
        seller_peppol_id: Some("9930:DE123456789".to_owned()),
        buyer_peppol_id: Some("9957:FR32123456789".to_owned()),
        collection: Collection::Automatic,
        ..Supplement::default()
    };
    assert_terms("supplement", &document, &supplement, Some("19.95"));
}

/// Asserts that the file of each syntax and profile has exactly the terms of a document.
fn assert_terms(
    name: &str,
    document: &Document,
    supplement: &Supplement,
    tax_in_euros: Option<&str>,
) {
    let fields = json!(document);
    for profile in [Profile::En16931, Profile::XRechnung, Profile::Peppol] {
        // The profiles tolerate less rounding than whole units, so such amounts are stated in other terms.
        if profile != Profile::En16931 && document.currency.exponent() < 2 {
            continue;
        }
        let mut files = vec![ubl::write_with(document, supplement, profile)];
        // Peppol BIS has only UBL.
        if profile != Profile::Peppol {
            files.push(cii::write_with(document, supplement, profile));
        }
        for (syntax, file) in files.iter().enumerate() {
            let mut terms = Terms {
                document: &fields,
                supplement,
                tax_in_euros,
                profile,
                syntax,
                prefix: String::new(),
                expected: Texts::new(),
            };
            terms.all();
            let actual = texts(file);
            for path in terms.expected.keys().chain(actual.keys()) {
                assert_eq!(
                    actual.get(path),
                    terms.expected.get(path),
                    "{name} in {profile:?}: {path}"
                );
            }
        }
    }
}

/// Adds a text, unless it is empty. Numbers are compared by value.
fn add(texts: &mut Texts, path: String, text: &str) {
    let number = text.parse::<Number>().ok().filter(|_| text.contains('.'));
    let text = number.map_or(text.to_owned(), |number| number.trimmed().to_string());
    if !text.is_empty() {
        texts.entry(path).or_default().push(text);
    }
}

/// Reads the root's namespace, the attributes and the leaves of a file.
fn texts(file: &str) -> Texts {
    let tree = roxmltree::Document::parse(file).expect("XML");
    let root = tree.root_element().tag_name();
    let mut texts = Texts::new();
    add(
        &mut texts,
        root.name().to_owned(),
        root.namespace().unwrap_or_default(),
    );
    collect(tree.root_element(), "", &mut texts);
    texts
}

fn collect(parent: Node<'_, '_>, prefix: &str, texts: &mut Texts) {
    for element in parent.children().filter(Node::is_element) {
        let path = format!("{prefix}{}", element.tag_name().name());
        for attribute in element.attributes() {
            add(
                texts,
                format!("{path}@{}", attribute.name()),
                attribute.value(),
            );
        }
        match element.first_element_child() {
            Some(_) => collect(element, &format!("{path}/"), texts),
            None => add(texts, path, element.text().unwrap_or_default()),
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

struct Terms<'a> {
    document: &'a Value,
    supplement: &'a Supplement,
    tax_in_euros: Option<&'a str>,
    profile: Profile,
    /// The index into [`Paths`].
    syntax: usize,
    prefix: String,
    expected: Texts,
}

impl Terms<'_> {
    /// Expects a text, unless it is empty.
    fn text(&mut self, paths: Paths<'_>, text: &str) {
        let path = paths[self.syntax];
        if !path.is_empty() {
            add(&mut self.expected, format!("{}{path}", self.prefix), text);
        }
    }

    fn value(&mut self, paths: Paths<'_>, value: &Value) {
        self.text(paths, text(value));
    }

    /// Expects a text with an attribute, which may differ between the syntaxes.
    fn attributed(&mut self, paths: Paths<'_>, text: &str, name: &str, values: [&str; 2]) {
        let path = paths[self.syntax];
        if !path.is_empty() && !text.is_empty() {
            self.text(paths, text);
            self.text(
                [&format!("{path}@{name}"); 2].map(String::as_str),
                values[self.syntax],
            );
        }
    }

    fn date(&mut self, [ubl, cii]: Paths<'_>, date: &Value) {
        self.value([ubl, ""], date);
        if !cii.is_empty() {
            let path = format!("{cii}/DateTimeString");
            self.attributed(
                ["", &path],
                &text(date).replace('-', ""),
                "format",
                ["", "102"],
            );
        }
    }

    fn amount(&mut self, paths: Paths<'_>, amount: &Value) {
        let code = text(&self.document["currency"]);
        if let Some(amount) = amount.as_i64() {
            let number = currency(code).major(amount).to_string();
            let in_cii = if paths[1] == "TaxTotalAmount" {
                code
            } else {
                ""
            };
            self.attributed(paths, &number, "currencyID", [code, in_cii]);
        }
    }

    /// Adds terms below a path. An empty path adds them at the current level.
    fn group(&mut self, paths: Paths<'_>, fill: impl FnOnce(&mut Self)) {
        let length = self.prefix.len();
        if !paths[self.syntax].is_empty() {
            self.prefix += &format!("{}/", paths[self.syntax]);
        }
        fill(self);
        self.prefix.truncate(length);
    }

    fn is_credit_note(&self) -> bool {
        self.document["kind"] == "credit-note"
    }

    fn all(&mut self) {
        let document = self.document;
        let (root, code) = if self.is_credit_note() {
            ("CreditNote", "381")
        } else {
            ("Invoice", "380")
        };
        self.text(
            [root, ""],
            &format!("urn:oasis:names:specification:ubl:schema:xsd:{root}-2"),
        );
        self.text(
            ["", "CrossIndustryInvoice"],
            "urn:un:unece:uncefact:data:standard:CrossIndustryInvoice:100",
        );
        let (specification, process) = match self.profile {
            Profile::En16931 => ("urn:cen.eu:en16931:2017", ""),
            Profile::Peppol => (
                "urn:cen.eu:en16931:2017#compliant#urn:fdc:peppol.eu:2017:poacc:billing:3.0",
                BILLING_PROCESS,
            ),
            _ => (
                "urn:cen.eu:en16931:2017#compliant#urn:xeinkauf.de:kosit:xrechnung_3.0",
                BILLING_PROCESS,
            ),
        };
        self.text(
            [
                "CustomizationID",
                "ExchangedDocumentContext/GuidelineSpecifiedDocumentContextParameter/ID",
            ],
            specification,
        );
        let paths = [
            "ProfileID",
            "ExchangedDocumentContext/BusinessProcessSpecifiedDocumentContextParameter/ID",
        ];
        self.text(paths, process);
        self.group(["", "ExchangedDocument"], |terms| {
            terms.value(["ID", "ID"], &document["number"]);
            terms.text([&format!("{root}TypeCode"), "TypeCode"], code);
            terms.date(["IssueDate", "IssueDateTime"], &document["issue_date"]);
            let mut notes = Vec::from_iter(
                items(&document["notes"])
                    .iter()
                    .map(|note| text(note).to_owned()),
            );
            // PEPPOL-EN16931-R002
            if terms.profile == Profile::Peppol {
                notes = vec![notes.join("\n")];
            }
            for note in notes {
                // BR-CL-08: UBL has the subject code between the first two `#`.
                let subject = if note.matches('#').count() < 2 {
                    ""
                } else {
                    "#AAI#"
                };
                terms.text(["Note", ""], &format!("{subject}{note}"));
                terms.text(["", "IncludedNote/Content"], &note);
            }
        });

        self.group(["", TRANSACTION], |terms| {
            for (index, line) in items(&document["lines"]).iter().enumerate() {
                let paths = [&format!("{root}Line"), "IncludedSupplyChainTradeLineItem"];
                terms.group(paths, |terms| terms.line(index + 1, line));
            }
            terms.group(["", "ApplicableHeaderTradeAgreement"], Terms::agreement);
            terms.group(["Delivery", "ApplicableHeaderTradeDelivery"], |terms| {
                let paths = [
                    "ActualDeliveryDate",
                    "ActualDeliverySupplyChainEvent/OccurrenceDateTime",
                ];
                terms.date(paths, &document["delivery_date"]);
                let paths = [
                    "DeliveryLocation/Address",
                    "ShipToTradeParty/PostalTradeAddress",
                ];
                terms.group(paths, |terms| terms.address(&document["delivery_address"]));
            });
            terms.group(["", "ApplicableHeaderTradeSettlement"], Terms::settlement);
        });
    }

    fn line(&mut self, number: usize, line: &Value) {
        self.text(
            ["ID", "AssociatedDocumentLineDocument/LineID"],
            &number.to_string(),
        );
        self.group(["Item", "SpecifiedTradeProduct"], |terms| {
            terms.value(["Name", "Name"], &line["name"]);
            terms.value(["Description", "Description"], &line["description"]);
            terms.value(
                ["SellersItemIdentification/ID", "SellerAssignedID"],
                &line["product"],
            );
        });
        let price = [
            "Price/PriceAmount",
            "SpecifiedLineTradeAgreement/NetPriceProductTradePrice/ChargeAmount",
        ];
        let currency = text(&self.document["currency"]);
        self.attributed(price, text(&line["price"]), "currencyID", [currency, ""]);

        let quantity = if self.is_credit_note() {
            "CreditedQuantity"
        } else {
            "InvoicedQuantity"
        };
        let quantity = [quantity, "SpecifiedLineTradeDelivery/BilledQuantity"];
        let unit = Some(text(&line["unit"])).filter(|unit| !unit.is_empty());
        self.attributed(
            quantity,
            text(&line["quantity"]),
            "unitCode",
            [unit.unwrap_or("C62"); 2],
        );

        self.group(["", "SpecifiedLineTradeSettlement"], |terms| {
            terms.group(
                ["Item/ClassifiedTaxCategory", "ApplicableTradeTax"],
                |terms| terms.category(&line["tax"]),
            );
            terms.period(&line["period"]);
            terms.adjustments(&line["adjustments"]);
            let paths = [
                "LineExtensionAmount",
                "SpecifiedTradeSettlementLineMonetarySummation/LineTotalAmount",
            ];
            terms.amount(paths, &line["amount"]);
        });
    }

    fn category(&mut self, tax: &Value) {
        let Some((_, code)) = CATEGORIES.iter().find(|(name, _)| tax["category"] == *name) else {
            return;
        };
        self.text(["ID", "CategoryCode"], code);
        self.text(["TaxScheme/ID", "TypeCode"], "VAT");
        // BR-O-05
        if tax["category"] != "outside-scope" {
            self.value(["Percent", "RateApplicablePercent"], &tax["percent"]);
        }
    }

    fn period(&mut self, period: &Value) {
        self.group(["InvoicePeriod", "BillingSpecifiedPeriod"], |terms| {
            terms.date(["StartDate", "StartDateTime"], &period["start"]);
            terms.date(["EndDate", "EndDateTime"], &period["end"]);
        });
    }

    fn adjustments(&mut self, adjustments: &Value) {
        let default_reasons = match text(&self.document["language"]) {
            "de" => ["Rabatt", "Zuschlag"],
            "fr" => ["Remise", "Frais"],
            _ => ["Discount", "Charge"],
        };
        for adjustment in items(adjustments) {
            let is_charge = adjustment["is_charge"] == true;
            let reason = adjustment["reason"].as_str();
            self.group(
                ["AllowanceCharge", "SpecifiedTradeAllowanceCharge"],
                |terms| {
                    terms.text(
                        ["ChargeIndicator", "ChargeIndicator/Indicator"],
                        &is_charge.to_string(),
                    );
                    let reason = reason.unwrap_or(default_reasons[usize::from(is_charge)]);
                    terms.text(["AllowanceChargeReason", "Reason"], reason);
                    terms.value(
                        ["MultiplierFactorNumeric", "CalculationPercent"],
                        &adjustment["percent"],
                    );
                    terms.amount(["Amount", "ActualAmount"], &adjustment["amount"]);
                    terms.amount(["BaseAmount", "BasisAmount"], &adjustment["base"]);
                    terms.group(["TaxCategory", "CategoryTradeTax"], |terms| {
                        terms.category(&adjustment["tax"])
                    });
                },
            );
        }
    }

    fn agreement(&mut self) {
        let document = self.document;
        self.value(
            ["BuyerReference", "BuyerReference"],
            &document["buyer_reference"],
        );
        let order = [
            "OrderReference/ID",
            "BuyerOrderReferencedDocument/IssuerAssignedID",
        ];
        self.value(order, &document["order_reference"]);
        self.group(
            ["AccountingSupplierParty/Party", "SellerTradeParty"],
            |terms| {
                terms.party(
                    &document["seller"],
                    terms.supplement.seller_peppol_id.as_deref(),
                )
            },
        );
        self.group(
            ["AccountingCustomerParty/Party", "BuyerTradeParty"],
            |terms| {
                terms.party(
                    &document["buyer"],
                    terms.supplement.buyer_peppol_id.as_deref(),
                )
            },
        );
    }

    fn party(&mut self, party: &Value, participant_id: Option<&str>) {
        self.value(["PartyIdentification/ID", "ID"], &party["id"]);
        self.value(
            ["PartyLegalEntity/RegistrationName", "Name"],
            &party["name"],
        );
        self.value(
            ["PartyLegalEntity/CompanyLegalForm", "Description"],
            &party["legal"],
        );
        self.value(
            [
                "PartyLegalEntity/CompanyID",
                "SpecifiedLegalOrganization/ID",
            ],
            &party["registration"],
        );
        let endpoint = ["EndpointID", "URIUniversalCommunication/URIID"];
        let participant_id = participant_id.and_then(|id| id.split_once(':'));
        let (scheme, id) = participant_id.unwrap_or(("EM", text(&party["email"])));
        self.attributed(endpoint, id, "schemeID", [scheme; 2]);
        self.group(["Contact", "DefinedTradeContact"], |terms| {
            terms.value(["Name", "PersonName"], &party["contact"]);
            terms.value(
                [
                    "Telephone",
                    "TelephoneUniversalCommunication/CompleteNumber",
                ],
                &party["phone"],
            );
            terms.value(
                ["ElectronicMail", "EmailURIUniversalCommunication/URIID"],
                &party["email"],
            );
        });
        self.group(["PostalAddress", "PostalTradeAddress"], |terms| {
            terms.address(&party["address"])
        });

        // BR-O-02
        let mut taxes = items(&self.document["taxes"]).iter();
        let is_outside_scope = taxes.any(|total| total["tax"]["category"] == "outside-scope");
        let vat_id = if is_outside_scope {
            ""
        } else {
            text(&party["vat_id"])
        };
        for (id, ubl, cii) in [
            (vat_id, "VAT", "VA"),
            (text(&party["tax_number"]), "FC", "FC"),
        ] {
            if !id.is_empty() {
                let paths = ["PartyTaxScheme/CompanyID", "SpecifiedTaxRegistration/ID"];
                self.attributed(paths, id, "schemeID", ["", cii]);
                self.text(["PartyTaxScheme/TaxScheme/ID", ""], ubl);
            }
        }
    }

    fn address(&mut self, address: &Value) {
        let lines = [
            ["StreetName", "LineOne"],
            ["AdditionalStreetName", "LineTwo"],
            ["AddressLine/Line", "LineThree"],
        ];
        for (paths, line) in lines.into_iter().zip(text(&address["street"]).lines()) {
            self.text(paths, line);
        }
        self.value(["PostalZone", "PostcodeCode"], &address["postcode"]);
        self.value(["CityName", "CityName"], &address["city"]);
        self.value(
            ["CountrySubentity", "CountrySubDivisionName"],
            &address["region"],
        );
        self.value(
            ["Country/IdentificationCode", "CountryID"],
            &address["country"],
        );
    }

    fn settlement(&mut self) {
        let document = self.document;
        self.value(
            ["DocumentCurrencyCode", "InvoiceCurrencyCode"],
            &document["currency"],
        );
        self.payment();
        self.period(&document["period"]);
        self.adjustments(&document["adjustments"]);
        self.group(
            [
                "BillingReference/InvoiceDocumentReference",
                "InvoiceReferencedDocument",
            ],
            |terms| {
                terms.value(["ID", "IssuerAssignedID"], &document["preceding"]["number"]);
                terms.date(
                    ["IssueDate", "FormattedIssueDateTime"],
                    &document["preceding"]["issue_date"],
                );
            },
        );

        for total in items(&document["taxes"]) {
            self.group(["TaxTotal/TaxSubtotal", "ApplicableTradeTax"], |terms| {
                terms.amount(["TaxableAmount", "BasisAmount"], &total["taxable"]);
                terms.amount(["TaxAmount", "CalculatedAmount"], &total["amount"]);
                terms.group(["TaxCategory", ""], |terms| {
                    terms.category(&total["tax"]);
                    // BR-DE-14
                    if total["tax"]["category"] == "outside-scope"
                        && terms.profile != Profile::En16931
                    {
                        terms.text(["Percent", "RateApplicablePercent"], "0");
                    }
                    terms.value(
                        ["TaxExemptionReason", "ExemptionReason"],
                        &total["tax"]["reason"],
                    );
                    terms.value(
                        ["TaxExemptionReasonCode", "ExemptionReasonCode"],
                        &total["tax"]["reason_code"],
                    );
                });
            });
        }
        self.amount(["TaxTotal/TaxAmount", ""], &document["totals"]["tax"]);
        self.group(
            [
                "LegalMonetaryTotal",
                "SpecifiedTradeSettlementHeaderMonetarySummation",
            ],
            Terms::totals,
        );
        if let Some(tax) = self.tax_in_euros {
            self.text(["TaxCurrencyCode"; 2], "EUR");
            let paths = [
                "TaxTotal/TaxAmount",
                "SpecifiedTradeSettlementHeaderMonetarySummation/TaxTotalAmount",
            ];
            self.attributed(paths, tax, "currencyID", ["EUR"; 2]);
        }
    }

    fn payment(&mut self) {
        let document = self.document;
        let payment = &document["payment"];
        let due = if self.is_credit_note() {
            "PaymentMeans/PaymentDueDate"
        } else {
            "DueDate"
        };
        self.date(
            [due, "SpecifiedTradePaymentTerms/DueDateDateTime"],
            &document["due_date"],
        );
        self.value(
            [
                "PaymentTerms/Note",
                "SpecifiedTradePaymentTerms/Description",
            ],
            &payment["terms"],
        );
        self.value(
            ["PaymentMeans/PaymentID", "PaymentReference"],
            &payment["reference"],
        );

        self.group(
            ["PaymentMeans", "SpecifiedTradeSettlementPaymentMeans"],
            |terms| {
                // UNTDID 4461: 1 is unspecified, 30 a transfer, 58 a SEPA transfer and 68 an online payment service.
                if terms.supplement.collection == Collection::Automatic {
                    return terms.text(["PaymentMeansCode", "TypeCode"], "68");
                }
                if payment["iban"].is_null() {
                    let in_cii = if terms.profile == Profile::En16931 {
                        ""
                    } else {
                        "TypeCode"
                    };
                    return terms.text(["PaymentMeansCode", in_cii], "1");
                }
                let code = if document["currency"] == "EUR" {
                    "58"
                } else {
                    "30"
                };
                terms.text(["PaymentMeansCode", "TypeCode"], code);
                terms.group(
                    [
                        "PayeeFinancialAccount",
                        "PayeePartyCreditorFinancialAccount",
                    ],
                    |terms| {
                        terms.value(["ID", "IBANID"], &payment["iban"]);
                        terms.value(["Name", "AccountName"], &payment["account_name"]);
                    },
                );
                let bank = [
                    "PayeeFinancialAccount/FinancialInstitutionBranch/ID",
                    "PayeeSpecifiedCreditorFinancialInstitution/BICID",
                ];
                terms.value(bank, &payment["bic"]);
            },
        );
    }

    fn totals(&mut self) {
        let totals = &self.document["totals"];
        let adjustments = items(&self.document["adjustments"]);
        let has = |is_charge| {
            adjustments
                .iter()
                .any(|adjustment| (adjustment["is_charge"] == true) == is_charge)
        };
        let is_nonzero = |name: &str| totals[name] != 0;
        for (paths, name, is_stated) in [
            (["LineExtensionAmount", "LineTotalAmount"], "lines", true),
            (
                ["AllowanceTotalAmount", "AllowanceTotalAmount"],
                "discounts",
                has(false),
            ),
            (
                ["ChargeTotalAmount", "ChargeTotalAmount"],
                "charges",
                has(true),
            ),
            (["TaxExclusiveAmount", "TaxBasisTotalAmount"], "net", true),
            (["", "TaxTotalAmount"], "tax", true),
            (["TaxInclusiveAmount", "GrandTotalAmount"], "total", true),
            (
                ["PrepaidAmount", "TotalPrepaidAmount"],
                "prepaid",
                is_nonzero("prepaid"),
            ),
            (
                ["PayableRoundingAmount", "RoundingAmount"],
                "rounding",
                is_nonzero("rounding"),
            ),
            (["PayableAmount", "DuePayableAmount"], "payable", true),
        ] {
            if is_stated {
                self.amount(paths, &totals[name]);
            }
        }
    }
}
