//! The Cluster service, backed by the membership of the Raft group.

use super::{Caller, Etcd, RETRY, to_etcd_error};
use crate::etcd::{
    command::{Action, read},
    member_id, peer_address,
    users::Principal,
};
use bytes::Bytes;
use holdfast_etcd::{Code, Error, Method, messages::*};
use holdfast_kv_core::{Card, Kv};
use holdfast_replica::{GroupCommand, MemberRole, MemberStatus, MembershipError, meet};
use std::time::Duration;

/// The maximum number of times that a request polls for completion, at intervals of [`RETRY`].
const MAX_POLLS: usize = 40;
/// The timeout for a member to show that it is reachable.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for which a request waits for a removal to take effect. A leader hands over before it is removed.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(7);

/// Returns the address in a member's peer URLs, of which there must be exactly one.
fn address_in(urls: &[String]) -> Result<String, Error> {
    let addresses: Option<Vec<String>> = urls.iter().map(|url| peer_address(url)).collect();
    match addresses.as_deref() {
        None | Some([]) => Err(Error::MEMBER_BAD_URLS),
        Some([address]) => Ok(address.clone()),
        Some(_) => Err(Error::new(
            Code::InvalidArgument,
            "etcdserver: only one peer URL per member is supported",
        )),
    }
}

impl Etcd {
    pub(super) async fn cluster(
        &self,
        method: Method,
        caller: &Caller,
        request: &Bytes,
    ) -> Result<Bytes, Error> {
        let mut added = None;
        if method == Method::MemberList {
            self.refresh_members(read(request)?).await?;
        } else {
            caller.check_admin(&self.current().await?.metadata.users)?;
        }
        match method {
            Method::MemberAdd => added = Some(self.add_member(read(request)?).await?),
            Method::MemberRemove => {
                let MemberId { id: node } = read(request)?;
                self.check_quorum_without(node).await?;
                self.regroup(GroupCommand::Remove { node }).await?;
                self.await_removal(node).await?;
            }
            Method::MemberUpdate => self.move_member(read(request)?).await?,
            Method::MemberPromote => self.promote(read(request)?).await?,
            _ => {}
        }
        let all = self.members().await?;
        let store = self.local().await?;
        let members: Vec<Member> = all
            .iter()
            .map(|member| self.describe(&store, member))
            .collect();
        let header = None;
        let revision = store.revision();
        Ok(match added {
            None => self.reply(revision, &MembersResponse { header, members }),
            Some(id) => {
                let member = members.iter().find(|member| member.id == id).cloned();
                self.reply(
                    revision,
                    &MemberAddResponse {
                        header,
                        member,
                        members,
                    },
                )
            }
        })
    }

    /// Returns the members, except those that are leaving.
    pub(super) async fn members(&self) -> Result<Vec<MemberStatus>, Error> {
        let mut members = self
            .parts
            .replica
            .status()
            .await
            .map_err(to_etcd_error)?
            .members;
        members.retain(|member| member.role != MemberRole::Leaving);
        Ok(members)
    }

    /// Brings the member list up to date. On the cluster's first use of the etcd API, triggers the members to publish
    /// their names and URLs.
    async fn refresh_members(&self, request: MemberListRequest) -> Result<(), Error> {
        if request.linearizable {
            self.current().await?;
        }
        if self.parts.pulse.is_used() || !self.has_leader() || self.publish().await.is_err() {
            return Ok(());
        }
        for _ in 0..MAX_POLLS {
            let members = self.members().await?;
            let cards = self.local().await?.metadata.cards;
            if members.iter().all(|member| cards.contains_key(&member.id)) {
                break;
            }
            self.host.sleep(RETRY).await;
        }
        Ok(())
    }

    fn describe(&self, store: &Kv, member: &MemberStatus) -> Member {
        let card = if member.id == self.parts.node {
            self.local_attributes(store)
        } else {
            store
                .metadata
                .cards
                .get(&member.id)
                .cloned()
                .unwrap_or_default()
        };
        let scheme = if card.has_peer_tls { "https" } else { "http" };
        Member {
            id: member.id,
            name: card.name,
            peer_urls: vec![format!("{scheme}://{}", member.address)],
            client_urls: card.client_urls,
            is_learner: card.was_learner && member.role != MemberRole::Voter,
        }
    }

    async fn add_member(&self, request: MemberAddRequest) -> Result<u64, Error> {
        let address = address_in(&request.peer_urls)?;
        let node = member_id(&address);
        for member in self.members().await? {
            if member.address == address {
                return Err(Error::PEER_URL_EXISTS);
            } else if member.id == node {
                return Err(Error::MEMBER_EXISTS);
            }
        }
        let card = Card {
            has_peer_tls: request.peer_urls[0].starts_with("https"),
            was_learner: request.is_learner,
            ..Card::default()
        };
        self.replicate(&Principal::Node, Action::Card { node, card }, &[])
            .await?;
        self.regroup(GroupCommand::Add { node, address }).await?;
        Ok(node)
    }

    /// Rejects a removal unless a majority of the other voters is reachable. Otherwise the removal would stall, while
    /// the client assumes that it is done and stops the member.
    async fn check_quorum_without(&self, node: u64) -> Result<(), Error> {
        let own_id = self.parts.node;
        let host = self.parts.replica.host();
        let mut voters = self.members().await?;
        voters.retain(|member| member.role == MemberRole::Voter);
        if !voters.iter().any(|member| member.id == node) {
            return Ok(());
        }
        let mut reachable = 0;
        for member in voters.iter().filter(|member| member.id != node) {
            let contact = host.timeout(
                CONTACT_TIMEOUT,
                meet(host, own_id, member.id, &member.address),
            );
            reachable += usize::from(member.id == own_id || matches!(contact.await, Ok(Ok(_))));
        }
        match voters.len() {
            1 => Err(Error::NOT_ENOUGH_STARTED),
            all if 2 * reachable < all => Err(Error::new(
                Code::Unavailable,
                "etcdserver: unhealthy cluster",
            )),
            _ => Ok(()),
        }
    }

    /// Waits until the member no longer counts towards the quorum, because the client may stop it next.
    async fn await_removal(&self, node: u64) -> Result<(), Error> {
        let deadline = self.host.now().saturating_add(REMOVAL_TIMEOUT);
        while self.host.now() < deadline {
            let status = self.parts.replica.status().await.map_err(to_etcd_error)?;
            let is_listed = status.members.iter().any(|member| member.id == node);
            if !is_listed || node == status.id && status.is_outside {
                return Ok(());
            }
            self.host.sleep(RETRY).await;
        }
        Err(Error::TIMED_OUT)
    }

    async fn move_member(&self, request: MemberUpdateRequest) -> Result<(), Error> {
        let node = request.id;
        let address = address_in(&request.peer_urls)?;
        let members = self.members().await?;
        if !members.iter().any(|member| member.id == node) {
            return Err(Error::MEMBER_NOT_FOUND);
        }
        match members.iter().find(|member| member.address == address) {
            Some(member) if member.id == node => Ok(()),
            Some(_) => Err(Error::PEER_URL_EXISTS),
            None => self.regroup(GroupCommand::Add { node, address }).await,
        }
    }

    /// Allows the leader to promote a learner, which it does only if that has caught up.
    async fn promote(&self, MemberId { id: node }: MemberId) -> Result<(), Error> {
        let is_voter = async || {
            let members = self.members().await?;
            let member = members.iter().find(|member| member.id == node);
            Ok(member.ok_or(Error::MEMBER_NOT_FOUND)?.role == MemberRole::Voter)
        };
        is_voter().await?;
        let card = self.local().await?.metadata.cards.get(&node).cloned();
        let card = card.filter(|card| card.was_learner);
        let card = card.ok_or(Error::MEMBER_NOT_LEARNER)?;
        // A member publishes its name when it has joined.
        if card.name.is_empty() {
            return Err(Error::LEARNER_NOT_READY);
        }

        let set_learner = |was_learner| {
            let card = Card {
                was_learner,
                ..card.clone()
            };
            self.replicate(&Principal::Node, Action::Card { node, card }, &[])
        };
        set_learner(false).await?;
        for _ in 0..MAX_POLLS {
            if is_voter().await? {
                return Ok(());
            }
            self.host.sleep(2 * RETRY).await;
        }
        set_learner(true).await?;
        is_voter()
            .await?
            .then_some(())
            .ok_or(Error::LEARNER_NOT_READY)
    }

    async fn regroup(&self, command: GroupCommand) -> Result<(), Error> {
        let change = || self.parts.replica.change_group(command.clone());
        // A new leader must first contact all members.
        for _ in 0..MAX_POLLS {
            return match self.with_retries(change).await? {
                Ok(()) => Ok(()),
                Err(MembershipError::NotAble) => {
                    self.host.sleep(3 * RETRY).await;
                    continue;
                }
                Err(MembershipError::Invalid) => Err(Error::MEMBER_BAD_URLS),
                Err(MembershipError::IsMember) => Err(Error::MEMBER_EXISTS),
                Err(MembershipError::NotMember) => Err(Error::MEMBER_NOT_FOUND),
                Err(MembershipError::LastVoter | MembershipError::Full) => break,
            };
        }
        Err(Error::NOT_ENOUGH_STARTED)
    }
}
