//! Bank account holders, and validation of user input.

use super::{FieldError, ValidationError};
use holdfast_banking as banking;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum length of an id, and of a name or other text, in characters.
pub(super) const MAX_ID: usize = 64;
pub(super) const MAX_TEXT: usize = 140;

/// Declares a struct with the fields of [`Payee`] after its own. `flatten` would accept misspelt fields.
macro_rules! with_payee {
    ($(#[$about:meta])* pub struct $name:ident { $($(#[$about_member:meta])* pub $member:ident: $type:ty,)* }) => {
        $crate::types::with_payee!(@with $(#[$about])* $name { $($(#[$about_member])* $member: $type,)* }
            /// The account holder's name.
            name: String,
            /// The IBAN.
            iban: String,
            /// The bank's BIC. SEPA needs none.
            bic: String,
            /// The nine digits of a bank in the US.
            routing: String,
            /// The account's number, if it has no IBAN.
            account_number: String,
            /// The account in the US is a savings account.
            savings: bool,
            /// The holder is a company, so that ACH uses CCD in place of PPD.
            company: bool,
            /// The street and the number.
            street: String,
            /// The postcode.
            postcode: String,
            /// The town. An address needs it, and a country.
            town: String,
            /// The state or province.
            region: String,
            /// The country's two letters, such as DE.
            country: String,
        );
    };
    (@with $(#[$about:meta])* $name:ident { $($(#[$about_member:meta])* $member:ident: $type:ty,)* }
        $($(#[$about_shared:meta])* $shared:ident: $shared_type:ty,)*) => {
        $(#[$about])*
        pub struct $name {
            $($(#[$about_member])* pub $member: $type,)*
            $($(#[$about_shared])* #[serde(default, skip_serializing_if = "Option::is_none")] pub $shared: Option<$shared_type>,)*
        }

        #[allow(dead_code, reason = "not every struct needs both")]
        impl $name {
            /// Returns the holder and the bank details.
            pub fn payee(&self) -> $crate::types::Payee {
                $crate::types::Payee { $($shared: self.$shared.clone(),)* }
            }

            /// Sets the holder and the bank details.
            pub(crate) fn set_payee(&mut self, payee: $crate::types::Payee) {
                $(self.$shared = payee.$shared;)*
            }
        }
    };
}
pub(crate) use with_payee;

with_payee! {
    /// A bank account and its holder.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    pub struct Payee {}
}

impl Payee {
    /// Validates and normalizes each field. Empty strings are kept.
    pub fn normalized(mut self) -> Result<Payee, ValidationError> {
        normalize_field("iban", &mut self.iban, banking::iban)?;
        normalize_field("bic", &mut self.bic, banking::bic)?;
        normalize_field("routing", &mut self.routing, banking::routing)?;
        normalize_field(
            "account_number",
            &mut self.account_number,
            banking::account_number,
        )?;
        normalize_field("country", &mut self.country, |text| {
            if text.len() == 2 && text.bytes().all(|b| b.is_ascii_alphabetic()) {
                Ok(text.to_ascii_uppercase())
            } else {
                Err(FieldError::Country(text.to_owned()))
            }
        })?;
        self.normalized_texts()
    }

    /// Validates and normalizes only the name and the address.
    pub fn normalized_texts(mut self) -> Result<Payee, ValidationError> {
        normalize_field("name", &mut self.name, normalize_text)?;
        normalize_field("street", &mut self.street, normalize_text)?;
        normalize_field("postcode", &mut self.postcode, normalize_text)?;
        normalize_field("town", &mut self.town, normalize_text)?;
        normalize_field("region", &mut self.region, normalize_text)?;
        let name = self.name.as_deref().unwrap_or_default();
        let readable = holdfast_money::text::latin(name);
        let is_lost = readable.matches('?').count() > name.matches('?').count();
        if is_lost
            || !name.is_empty() && !readable.contains(|letter: char| letter.is_ascii_alphanumeric())
        {
            Err(ValidationError::NameNotLatin)
        } else {
            Ok(self)
        }
    }

    /// Replaces empty strings with `None`.
    pub fn without_blanks(mut self) -> Payee {
        let Payee {
            name,
            iban,
            bic,
            routing,
            account_number,
            street,
            postcode,
            town,
            region,
            country,
            ..
        } = &mut self;
        for member in [
            name,
            iban,
            bic,
            routing,
            account_number,
            street,
            postcode,
            town,
            region,
            country,
        ] {
            member.take_if(|text| text.is_empty());
        }
        self
    }

    /// Applies the fields of a correction.
    pub fn with(self, correction: Payee) -> Payee {
        Payee {
            name: correction.name.or(self.name),
            routing: correction.routing.or(self.routing),
            account_number: correction.account_number.or(self.account_number),
            savings: correction.savings.or(self.savings),
            ..self
        }
    }

    /// Returns the reason why the details are not sufficient for a payment, if any.
    pub fn lack(&self) -> Option<&'static str> {
        let has_bank = self.routing.is_some() || self.bic.is_some();
        Some(match (&self.iban, &self.account_number) {
            _ if self.name.is_none() => "the account holder's `name` is missing",
            (Some(_), None) if self.routing.is_none() => return None,
            (Some(_), _) => "an `iban` cannot be combined with a `routing` or an `account_number`",
            (None, Some(_)) if has_bank => return None,
            (None, _) => {
                "an account needs an `iban`, or an `account_number` with a `routing` or a `bic`"
            }
        })
    }

    /// Returns true if the address is complete enough for a bank.
    pub(crate) fn has_address(&self) -> bool {
        self.town.is_some() && self.country.is_some()
    }

    /// Returns the key of the bank account: its IBAN, or its bank and account number.
    pub fn key(&self) -> String {
        let bank = self.routing.as_deref().or(self.bic.as_deref());
        let parts = || {
            format!(
                "{}-{}",
                bank.unwrap_or_default(),
                self.account_number.as_deref().unwrap_or_default()
            )
        };
        self.iban.clone().unwrap_or_else(parts)
    }
}

/// Validates and normalizes a field, unless it is missing or empty. The error names the field.
pub fn normalize_field<E: Into<FieldError>>(
    name: &'static str,
    member: &mut Option<String>,
    check: impl FnOnce(&str) -> Result<String, E>,
) -> Result<(), ValidationError> {
    if let Some(text) = member {
        *text = match text.trim() {
            "" => String::new(),
            text => check(text).map_err(|cause| ValidationError::field(name, cause))?,
        };
    }
    Ok(())
}

/// Collapses text to a single line, and checks its length.
pub fn normalize_text(text: &str) -> Result<String, FieldError> {
    let words = text.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let line = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ");
    match line.chars().count() {
        ..=MAX_TEXT => Ok(line),
        length => Err(FieldError::TooLong(length)),
    }
}

/// Validates an id.
pub fn check_id(id: &str) -> Result<(), ValidationError> {
    let is_good = |letter: char| letter.is_alphanumeric() || "-_.:/@#+ ".contains(letter);
    let has_ends = id.starts_with(char::is_alphanumeric) && !id.ends_with(' ');
    if has_ends && id.len() <= MAX_ID && id.chars().all(is_good) && !id.contains("  ") {
        Ok(())
    } else {
        Err(ValidationError::Id(id.to_owned()))
    }
}
