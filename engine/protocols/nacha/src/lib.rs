//! ACH files in the format of Nacha.
#![allow(missing_docs)]
use holdfast_money::Date;
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order { pub destination: String, pub destination_name: String, pub origin: String, pub company_name: String, pub company_id: String, pub description: String, pub created: (Date, u8, u8), pub modifier: u32, pub reference: String, pub effective: Date, pub same_day: Option<(u8,u8)>, pub credits: Vec<Credit> }
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credit { pub class: Class, pub routing: String, pub account: String, pub savings: bool, pub amount: i64, pub id: String, pub name: String, pub sequence: u32, pub text: Option<String> }
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class { Ppd, Ccd }
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {rule}")]
pub struct WriteError { pub credit: Option<usize>, pub field: &'static str, pub rule: String }
pub fn write(_: &Order) -> Result<Vec<u8>, WriteError> { Ok(vec![]) }
pub fn is_nacha(_: &[u8]) -> bool { false }
pub fn is_routing_number(_: &str) -> bool { false }
pub fn read(_: &[u8]) -> Result<File, Fault> { Ok(File { faults: vec![] }) }
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File { pub faults: Vec<Fault> }
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{rule}")]
pub struct Fault { pub line: usize, pub record: &'static str, pub field: Option<&'static str>, pub rule: String }
impl File { pub fn notices(&self) -> Vec<Notice> { vec![] } pub fn reference(&self) -> &str { "" } }
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice { pub line: usize, pub trace: u64, pub id: String, pub account: String, pub name: String, pub amount: i64, pub is_credit: bool, pub date: Option<Date>, pub kind: NoticeKind }
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoticeKind { Forward, Return { code: String, information: String }, Dishonored { code: String }, Contested { code: String }, Change { code: String, correction: Correction }, RefusedChange { code: String } }
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Correction { pub routing: Option<String>, pub account: Option<String>, pub savings: Option<bool>, pub name: Option<String>, pub other: Option<String> }
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reason { pub meaning: &'static str, pub account_is_unusable: bool }
pub fn return_reason(_: &str) -> Option<Reason> { None }
pub fn change_meaning(_: &str) -> Option<&'static str> { None }
