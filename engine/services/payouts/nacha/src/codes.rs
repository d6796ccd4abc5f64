//! Routing numbers, account numbers, transaction codes, and return and change codes.

use crate::record::is_digits;

/// The meaning of a return code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reason {
    /// A short phrase in lower case, such as `the account is closed`.
    pub meaning: &'static str,
    /// Whether the account must not be paid again until its details change.
    pub account_is_unusable: bool,
}

/// Returns true for a valid routing number: nine digits, not all zero, with a correct check digit.
pub fn is_routing_number(text: &str) -> bool {
    let weighted = text.bytes().zip([3, 7, 1].into_iter().cycle());
    let products = weighted.map(|(digit, weight)| u32::from(digit - b'0') * weight);
    text.len() == 9
        && is_digits(text)
        && text != "000000000"
        && products.sum::<u32>().is_multiple_of(10)
}

/// Returns true if the text is a valid immediate origin or destination of a file.
pub(crate) fn is_routing_point(text: &str) -> bool {
    match text.len() {
        9 => is_digits(text),
        10 => text.bytes().all(|byte| byte.is_ascii_alphanumeric()),
        _ => false,
    }
}

pub(crate) fn is_account_number(text: &str) -> bool {
    (1..=17).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

pub(crate) fn is_transaction_code(text: &str) -> bool {
    matches!(text.as_bytes(), [b'2'..=b'4', b'1'..=b'4' | b'6'..=b'9'] | [b'5', b'1'..=b'6'])
}

/// Looks up the code of a return, a dishonored return or a contested dishonored return.
pub fn return_reason(code: &str) -> Option<Reason> {
    let meaning = find(RETURNS, code)?;
    Some(Reason {
        meaning,
        account_is_unusable: UNUSABLE.contains(&code),
    })
}

/// Looks up the code of a notification of change or of its rejection.
pub fn change_meaning(code: &str) -> Option<&'static str> {
    find(CHANGES, code)
}

fn find(table: &[(&str, &'static str)], code: &str) -> Option<&'static str> {
    table
        .iter()
        .find(|(known, _)| *known == code)
        .map(|(_, meaning)| *meaning)
}

const UNUSABLE: &[&str] = &[
    "R02", "R03", "R04", "R12", "R13", "R14", "R15", "R16", "R20", "R28", "R34", "R82", "R90",
];

const RETURNS: &[(&str, &str)] = &[
    ("R01", "the balance is too low"),
    ("R02", "the account is closed"),
    ("R03", "the bank cannot find the account"),
    ("R04", "the account number is invalid"),
    ("R05", "a corporate debit hit a consumer without consent"),
    ("R06", "the originating bank asked for the return"),
    ("R07", "the receiver revoked the authorization"),
    ("R08", "the receiver stopped the payment"),
    ("R09", "the funds are not yet collected"),
    ("R10", "the receiver did not authorize the originator"),
    ("R11", "the entry differs from its authorization"),
    ("R12", "the account was sold to another bank"),
    ("R13", "the routing number cannot receive ACH entries"),
    ("R14", "the representative payee died or cannot act"),
    ("R15", "the beneficiary or account holder died"),
    ("R16", "the account is frozen"),
    ("R17", "the entry is unreadable or looks suspicious"),
    ("R18", "the effective date is out of range"),
    ("R19", "the amount is invalid"),
    ("R20", "the account does not allow such payments"),
    ("R21", "the company identification is invalid"),
    ("R22", "the receiver's identification is invalid"),
    ("R23", "the receiver refused the credit"),
    ("R24", "the entry is a duplicate"),
    ("R25", "the addenda are faulty"),
    ("R26", "a mandatory field is faulty"),
    ("R27", "the trace number is faulty"),
    ("R28", "the routing number's check digit is wrong"),
    ("R29", "the corporate receiver did not authorize it"),
    ("R30", "the bank does not take truncated checks"),
    ("R31", "the banks agreed on a late return"),
    ("R32", "the receiving bank cannot settle"),
    ("R33", "the bank declined a destroyed check entry"),
    ("R34", "a regulator limits the receiving bank"),
    ("R35", "the entry must not be a debit"),
    ("R36", "the entry must not be a credit"),
    ("R37", "the paper check was also presented"),
    ("R38", "the paper check was stopped"),
    ("R39", "the paper check must not be converted"),
    ("R40", "the agency declined the enrollment"),
    ("R41", "the enrollment's transaction code is invalid"),
    ("R42", "the enrollment's routing number is invalid"),
    ("R43", "the enrollment's account number is invalid"),
    ("R44", "the enrollment's identification is invalid"),
    ("R45", "the enrollment's name is invalid"),
    ("R46", "the enrollment's payee indicator is invalid"),
    ("R47", "the enrollment is a duplicate"),
    ("R50", "state law bars re-presented checks"),
    ("R51", "the check must not be re-presented"),
    ("R52", "the re-presented check was stopped"),
    ("R53", "both the check and its entry were presented"),
    ("R61", "the return went to the wrong bank"),
    ("R62", "a reversal caused an unintended credit"),
    ("R67", "the return is a duplicate"),
    ("R68", "the return was late"),
    ("R69", "the return has faulty fields"),
    ("R70", "the return was neither agreed nor requested"),
    ("R71", "the dishonor went to the wrong bank"),
    ("R72", "the dishonor was late"),
    ("R73", "the return was on time"),
    ("R74", "the return is now corrected"),
    ("R75", "the return was no duplicate"),
    ("R76", "the return had no faulty fields"),
    ("R77", "the bank declines the dishonor with R62"),
    ("R80", "the international entry has a wrong code"),
    ("R81", "the gateway has no agreement for the entry"),
    ("R82", "the foreign bank's identification is invalid"),
    ("R83", "the foreign bank cannot settle"),
    ("R84", "the gateway did not process the entry"),
    ("R85", "an international payment was sent as domestic"),
    ("R90", "sanctions bar the payment"),
];

const CHANGES: &[(&str, &str)] = &[
    ("C01", "the account number changes"),
    ("C02", "the routing number changes"),
    ("C03", "the routing and account numbers change"),
    ("C04", "the receiver's name changes"),
    ("C05", "the account type changes"),
    ("C06", "the account number and type change"),
    ("C07", "the routing number, account and type change"),
    ("C08", "the foreign bank's identification changes"),
    ("C09", "the receiver's identification changes"),
    ("C13", "the addenda had a wrong format"),
    ("C14", "the payment must be sent as international"),
    ("C61", "the notification went to the wrong bank"),
    ("C62", "the notification has a wrong trace number"),
    ("C63", "the notification names the wrong company"),
    ("C64", "the notification names the wrong receiver"),
    ("C65", "the corrected data has a wrong format"),
    ("C66", "the notification has wrong discretionary data"),
    ("C67", "the routing number is not the original one"),
    ("C68", "the account number is not the original one"),
    ("C69", "the notification has a wrong transaction code"),
];
