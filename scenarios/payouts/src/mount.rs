//! The local outbox and inbox of one account, which are left to one member.

use holdfast_payouts::{DropSection, PayoutsSection};
use std::sync::OnceLock;

pub(super) const ACCOUNT: &str = "local";
pub(super) const OUTBOX: &str = "/mnt/outbox";
pub(super) const INBOX: &str = "/mnt/inbox";

/// The node that uses the directories from its next start on.
#[derive(Default)]
pub(super) struct Mount(pub OnceLock<u32>);

impl Mount {
    pub fn configure(&self, node: u32, section: &mut PayoutsSection) {
        let mut directories = DropSection::default();
        if self.0.get() == Some(&node) {
            directories.outbox = Some(OUTBOX.to_owned());
            directories.inbox = Some(INBOX.to_owned());
        }
        section.accounts.insert(ACCOUNT.to_owned(), directories);
    }
}
