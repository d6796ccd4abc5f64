//! Reads field 86, including its German and Dutch structured formats.

use crate::{Return, values::reference};
use holdfast_money::iban;

/// The length at which field 86 is wrapped, even within a word.
const LINE_LENGTH: usize = 65;
/// The length at which German banks split remittance information into subfields.
const SUBFIELD_LENGTH: usize = 27;
/// The maximum length of a SEPA reference.
const MAX_REFERENCE: usize = 35;
/// The keywords that German banks write as `EREF+`, and others as `/EREF/`.
const KEYWORDS: [&str; 28] = [
    "EREF", "KREF", "MREF", "PREF", "CRED", "DEBT", "COAM", "OAMT", "SVWZ", "ABWA", "ABWE", "IBAN",
    "BIC", "PURP", "NAME", "REMI", "CNTP", "MARF", "CSID", "RTRN", "ORDP", "BENM", "ULTC", "ULTD",
    "ADDR", "ISDT", "TRTP", "MTLG",
];
/// The German business transaction codes of returns and of fees.
const RETURNS: [&str; 7] = ["009", "059", "108", "109", "159", "181", "184"];
const CHARGES: [&str; 4] = ["806", "807", "808", "809"];
/// The return reasons that German banks number from 901 in subfield 34.
const REASONS: [&str; 16] = [
    "AC01", "AC04", "AC06", "AG01", "AG02", "AM04", "AM05", "BE04", "MD01", "MD02", "FF01", "MD06",
    "MD07", "MS03", "RC01", "TM01",
];

/// The content of field 86.
#[derive(Default)]
pub(super) struct Details {
    pub name: String,
    pub iban: Option<String>,
    pub text: String,
    /// The German business transaction code.
    code: String,
    reason: Option<&'static str>,
}

impl Details {
    /// Returns the value of a keyword such as `EREF`, unless it is a placeholder.
    pub fn value(&self, keyword: &str) -> Option<String> {
        let after = |marker: String| Some(self.text.split_once(&marker)?.1.trim_start());
        if let Some(rest) = after(format!("/{keyword}/")) {
            let ends = KEYWORDS
                .iter()
                .filter_map(|next| rest.find(&format!("/{next}/")));
            return reference(
                rest[..ends.min().unwrap_or(rest.len())].trim_end_matches(['/', ' ']),
            );
        }

        let rest = after(format!("{keyword}+")).or_else(|| after(format!("{keyword}:")))?;
        let markers = KEYWORDS
            .iter()
            .flat_map(|next| [format!("{next}+"), format!("{next}:")]);
        let end = markers.filter_map(|marker| rest.find(&marker)).min();
        // Without a following keyword, free text may follow the value.
        match end.filter(|end| rest[..*end].trim_end().len() <= MAX_REFERENCE) {
            Some(end) => reference(&rest[..end]),
            None => reference(rest.split_whitespace().next()?),
        }
    }

    pub fn is_charge(&self) -> bool {
        CHARGES.contains(&self.code.as_str())
    }

    pub fn returned(&self) -> Option<Return> {
        let stated = self.value("RTRN");
        let is_return = stated.is_some() || RETURNS.contains(&self.code.as_str());
        is_return.then(|| {
            let code = stated
                .as_deref()
                .and_then(|text| text.split([' ', '/']).next());
            let code =
                code.filter(|code| code.len() == 4 && code.ends_with(|c: char| c.is_ascii_digit()));
            Return {
                code: code.or(self.reason).map(str::to_owned),
                text: stated.clone().filter(|text| Some(text.as_str()) != code),
            }
        })
    }

    pub fn parse(lines: &[&str]) -> Details {
        let joined = lines.concat();
        match joined.as_bytes() {
            [b'0'..=b'9', b'0'..=b'9', b'0'..=b'9', b'?', ..] => Details::german(&joined),
            [b'/', ..] => Details::dutch(&joined),
            _ => Details {
                text: lines
                    .iter()
                    .map(|line| continued(line, LINE_LENGTH))
                    .collect(),
                ..Details::default()
            },
        }
    }

    /// Reads numbered subfields: `166?00GUTSCHRIFT?20Invoice 7?31DE89…?32Name`.
    fn german(field: &str) -> Details {
        let mut details = Details {
            code: field[..3].to_owned(),
            ..Details::default()
        };
        for subfield in field.split('?').skip(1) {
            let numbered = subfield.split_at_checked(2);
            match numbered.and_then(|(number, text)| Some((number.parse::<u8>().ok()?, text))) {
                Some((20..=29 | 60..=63, text)) => {
                    details.text += &continued(text, SUBFIELD_LENGTH)
                }
                Some((31 | 38, text)) => details.iban = iban(text).ok().or(details.iban),
                Some((32 | 33, text)) => details.name += &continued(text, SUBFIELD_LENGTH),
                Some((34, text)) => {
                    let index = text
                        .trim()
                        .parse::<usize>()
                        .ok()
                        .and_then(|number| number.checked_sub(901));
                    details.reason = index.and_then(|index| REASONS.get(index).copied());
                }
                Some(_) => {}
                None => details.text.extend(["?", subfield, " "]),
            }
        }
        details
    }

    /// Reads code words: `/IBAN/NL91…/NAME/Name/REMI/Invoice 7`, or `/CNTP/NL91…/BIC/Name/`. The text is the whole field.
    fn dutch(field: &str) -> Details {
        let after = |code: &str, position| field.split_once(code)?.1.split('/').nth(position);
        let account = after("/IBAN/", 0).or(after("/CNTP/", 0));
        Details {
            name: after("/NAME/", 0)
                .or(after("/CNTP/", 2))
                .unwrap_or_default()
                .to_owned(),
            iban: account.and_then(|account| iban(account).ok()),
            text: field.to_owned(),
            ..Details::default()
        }
    }
}

/// Appends a space to a text fragment, unless its length indicates that it was split within a word.
fn continued(part: &str, length: usize) -> String {
    // Some banks count the tag `:86:` as part of the first line.
    let was_cut = [length, LINE_LENGTH - ":86:".len()].contains(&part.chars().count());
    [part, if was_cut { "" } else { " " }].concat()
}
