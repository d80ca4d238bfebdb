//! Commits a transaction of a channel, so that all its publications and acks count or none does.
//!
//! ```text
//!   begin ──► the hosts stage the publications ──► they entrust the leases ──► the coordinator has the queues take the acks
//!     ▲                 │ a leader has changed, or there is no room
//!     └─────────────────┘
//! ```
//!
//! The reasons are in `docs/adr/196`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::ApiError;
use highwater_api_log::transactions::OwnTransaction;
use highwater_api_queues::host_name;
use highwater_api_relay::protocol::{Address, Call, Request, Staging, Stored};
use highwater_groups::queue::GroupId;
use highwater_groups::transaction::QueueAck;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_runtime::Backoff;
use highwater_types::{FeatureLevel, Offset, TopicPartition};

use super::deliveries::Origin;
use super::publish::{COPY_BYTES, Outgoing, exists};
use super::transaction::Uncommitted::{RolledBack, Unknown};
use super::{Channel, Settlement, Transaction, Uncommitted};

/// The memory for the tracking of copies at which a commit waits until they are stored.
const OWED_BYTES_MAX: usize = 4 << 20;
/// A transaction that writes more gets more time.
const SMALL_BYTES_MAX: usize = 4 << 20;
/// What a partition counts for in that size.
const PARTITION_BYTES: usize = 64 << 10;
/// The time for which a commit is repeated while leaders change.
const RETRY_TIME: Duration = Duration::from_secs(30);
const BACKOFF: Backoff = Backoff::from_millis(20, 2_000);

type Committed<T = ()> = Result<T, Uncommitted>;

/// Where the publications of one attempt go.
#[derive(Default)]
struct Plan {
    /// The partition of each address, unless it is in memory, and the round in which it gets its publications. Addresses
    /// that share a partition take turns, because the records of a transaction have to arrive there in sequence.
    targets: BTreeMap<Address, (Option<TopicPartition>, usize)>,
    /// The number of addresses of each partition.
    partitions: BTreeMap<TopicPartition, usize>,
    bytes: usize,
}

impl Plan {
    /// Gives an address a round of its own before all others. While it has no room, an attempt then writes nothing else.
    fn begin_with(&mut self, first: Address) {
        for (address, (_, round)) in &mut self.targets {
            *round = if *address == first { 0 } else { *round + 1 };
        }
    }
}

/// Why an attempt has failed.
#[derive(Default)]
struct Failure {
    /// `None` if the channel has failed.
    refusal: Option<Stored>,
    /// The address that has refused a publication.
    address: Option<Address>,
}

impl Channel {
    /// Carries out a transaction, and waits until it is stored. Otherwise its messages return to their queues.
    pub fn commit_transaction(&mut self, mut transaction: Transaction) -> BoxFuture<'_, Committed> {
        Box::pin(async move {
            self.confirms.is_committing = true;
            let committed = self.commit_all(&mut transaction).await;
            self.confirms.is_committing = false;
            self.abort(transaction);
            committed
        })
    }

    /// Removes from the transaction what needs no abort.
    async fn commit_all(&mut self, transaction: &mut Transaction) -> Committed {
        self.check_events().map_err(RolledBack)?;
        for outgoing in &transaction.publications {
            self.check_route(outgoing).map_err(RolledBack)?;
        }
        let acks = acks_of(transaction);
        let copies: usize = transaction.publications.iter().map(|outgoing| outgoing.addresses.len()).sum();
        let steps = copies + acks.values().map(Vec::len).sum::<usize>();
        // One step is atomic by itself.
        if steps > 1 && self.service.is_at(FeatureLevel::AMQP_10) {
            self.commit_at_once(transaction, acks).await?;
        } else {
            self.store_one_by_one(std::mem::take(&mut transaction.publications)).await?;
        }
        for (settled, settlement) in std::mem::take(&mut transaction.settlements) {
            self.apply(settled, settlement);
        }
        self.links.until_settled().await.map_err(Unknown)
    }

    /// The acks follow the publications, so a failure in between repeats work and loses none.
    async fn store_one_by_one(&mut self, publications: Vec<Outgoing>) -> Committed {
        let mut owed_bytes = 0;
        for outgoing in publications {
            self.send(outgoing);
            owed_bytes += self.owed_bytes;
            if owed_bytes >= OWED_BYTES_MAX {
                owed_bytes = 0;
                self.until_stored().await;
                self.check_events().map_err(Unknown)?;
            }
        }
        self.until_stored().await;
        let refusal = self.confirms.refusal_of_commit.take();
        if let Some(reason) = refusal.as_ref().and_then(|(_, stored)| stored.refusal()) {
            return Err(RolledBack(Misuse::PartialCommit(reason).into()));
        }
        self.check_events().map_err(Unknown)
    }

    async fn commit_at_once(
        &mut self,
        transaction: &mut Transaction,
        acks: BTreeMap<Address, Vec<Offset>>,
    ) -> Committed {
        let has_durable_acks = acks.keys().any(|address| self.partition_at(*address).is_some());
        let (plan, open) = self.stage(&transaction.publications, has_durable_acks).await?;
        let mut entrusted = BTreeSet::new();
        let committed = self.decide(open, acks, &mut entrusted).await;
        let hosts = plan.targets.iter().filter(|(_, (at, _))| at.is_none()).map(|(address, _)| address);
        for address in hosts.chain(&entrusted) {
            self.links.tell(*address, Request::EndCommit { is_committed: committed.is_ok() });
        }
        for (settled, _) in transaction.settlements.iter_mut().filter(|(_, settlement)| *settlement == Settlement::Ack)
        {
            let is_entrusted = |origin| matches!(origin, Origin::Queue(address, ..) if entrusted.contains(&address));
            self.forget(settled.extract_if(.., |(_, origin)| is_entrusted(*origin)).collect());
        }
        committed?;
        for outgoing in std::mem::take(&mut transaction.publications) {
            if !outgoing.addresses.iter().any(|address| plan.targets.contains_key(address)) {
                self.return_unrouted(outgoing);
            }
        }
        Ok(())
    }

    /// Has all publications stored in an open transaction. None is needed if everything is in memory.
    async fn stage(&mut self, publications: &[Outgoing], has_acks: bool) -> Committed<(Plan, Option<OwnTransaction>)> {
        let mut deadline = self.service.clock.instant() + RETRY_TIME;
        let mut backoff = BACKOFF;
        let mut blocked = None;
        let mut refused_by = None;
        loop {
            let mut plan = self.plan(publications);
            if let Some(address) = refused_by {
                plan.begin_with(address);
            }
            let Failure { refusal, address } = match self.begin(&plan, has_acks).await {
                Ok(open) => match self.stage_once(publications, &plan, open.as_ref()).await {
                    Ok(()) => return Ok((plan, open)),
                    Err(failure) => failure,
                },
                Err(error) if error.code.is_retryable() => {
                    let refusal = Stored::Interrupted { reason: error.message, lacks_room: false };
                    Failure { refusal: Some(refusal), address: None }
                }
                Err(error) => return Err(RolledBack(error.into())),
            };
            refused_by = address.or(refused_by);
            plan.targets
                .keys()
                .for_each(|address| self.links.tell(*address, Request::EndCommit { is_committed: false }));
            self.check_events().map_err(RolledBack)?;
            let now = self.service.clock.instant();
            let is_stopping = self.service.shutdown.is_requested();
            match refusal {
                // Without confirms, a publisher expects to be blocked.
                Some(Stored::Interrupted { reason, lacks_room: true })
                    if !self.confirms.is_selected() && !is_stopping =>
                {
                    blocked.get_or_insert_with(|| self.connection.blocking().block(&reason));
                    deadline = now + RETRY_TIME;
                }
                Some(Stored::Interrupted { lacks_room: false, .. }) if now < deadline && !is_stopping => {}
                refusal => return Err(rolled_back(refusal.as_ref())),
            }
            backoff.wait().await;
        }
    }

    fn plan(&self, publications: &[Outgoing]) -> Plan {
        let image = self.service.router.image();
        let mut plan = Plan::default();
        for outgoing in publications {
            for address in outgoing.addresses.iter().filter(|address| exists(&image, **address)) {
                plan.bytes += outgoing.message.size();
                plan.targets.entry(*address).or_insert_with(|| {
                    let Some(at) = self.partition_at(*address) else { return (None, 0) };
                    let count = plan.partitions.entry(at).or_default();
                    *count += 1;
                    (Some(at), *count - 1)
                });
            }
        }
        plan
    }

    async fn begin(&self, plan: &Plan, has_acks: bool) -> Result<Option<OwnTransaction>, ApiError> {
        let partitions: Vec<TopicPartition> = plan.partitions.keys().copied().collect();
        if partitions.is_empty() && !has_acks {
            return Ok(None);
        }
        let is_large = plan.bytes + partitions.len() * PARTITION_BYTES > SMALL_BYTES_MAX;
        self.service.begin_own_transaction(&partitions, is_large).await.map(Some)
    }

    async fn stage_once(
        &mut self,
        publications: &[Outgoing],
        plan: &Plan,
        open: Option<&OwnTransaction>,
    ) -> Result<(), Failure> {
        let mut positions = BTreeMap::<TopicPartition, u32>::new();
        let mut sent = BTreeMap::new();
        let last_round = plan.targets.values().map(|(_, round)| *round).max().unwrap_or(0);
        for round in 0..=last_round {
            for outgoing in publications {
                for address in &outgoing.addresses {
                    let Some((at, _)) = plan.targets.get(address).filter(|(_, its)| *its == round) else { continue };
                    let position = at.map_or(0, |at| *positions.entry(at).and_modify(|it| *it += 1).or_default());
                    let transaction = at.and(open).map(|open| open.transaction.clone());
                    let sequence = self.confirms.add(1, Vec::new());
                    self.send_copy(outgoing, *address, sequence, Some(Staging { transaction, position }));
                    sent.insert(sequence, *address);
                }
                if sent.len() * COPY_BYTES >= OWED_BYTES_MAX {
                    self.until_staged(std::mem::take(&mut sent)).await?;
                }
            }
            self.until_staged(std::mem::take(&mut sent)).await?;
        }
        Ok(())
    }

    /// Waits for the copies that were sent, whose addresses are given by their sequences.
    async fn until_staged(&mut self, sent: BTreeMap<u64, Address>) -> Result<(), Failure> {
        self.until_stored().await;
        let has_failed = self.check_events().is_err();
        match self.confirms.refusal_of_commit.take() {
            Some((sequence, refusal)) => Err(Failure { refusal: Some(refusal), address: sent.get(&sequence).copied() }),
            None if has_failed => Err(Failure::default()),
            None => Ok(()),
        }
    }

    /// Takes the leases from their hosts, which it notes in `entrusted`, and has the coordinator decide.
    async fn decide(
        &mut self,
        open: Option<OwnTransaction>,
        acks: BTreeMap<Address, Vec<Offset>>,
        entrusted: &mut BTreeSet<Address>,
    ) -> Committed {
        let mut durable = Vec::new();
        for (address, offsets) in acks {
            // The messages of a deleted queue are gone anyway.
            let Some(answer) = self.links.call(address, Call::Entrust { offsets }).await.map_err(RolledBack)? else {
                continue;
            };
            if answer.is_refused {
                return Err(taken_back());
            }
            entrusted.insert(address);
            let image = self.service.router.image();
            let queue = address.queue().and_then(|id| image.topology().queue_by_id(id));
            if let (Some(at), Some(queue), [token, further @ ..]) = (self.partition_at(address), queue, &*answer.tokens)
            {
                let group = GroupId::new(queue.group()).map_err(|error| RolledBack(ApiError::from(error).into()))?;
                let worker = host_name().map_err(|error| RolledBack(error.into()))?;
                durable.push(QueueAck { at, group, worker, token: *token, further: further.to_vec() });
            }
        }
        let Some(open) = open else { return Ok(()) };
        match open.commit(durable, true).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(taken_back()),
            Err(error) => Err(Unknown(Refusal::new(RefusalKind::Unavailable, error.message))),
        }
    }

    fn partition_at(&self, address: Address) -> Option<TopicPartition> {
        self.service.relay().partition_at(address)
    }
}

fn acks_of(transaction: &Transaction) -> BTreeMap<Address, Vec<Offset>> {
    let mut acks = BTreeMap::<Address, Vec<Offset>>::new();
    for (settled, _) in transaction.settlements.iter().filter(|(_, settlement)| *settlement == Settlement::Ack) {
        for (_, origin) in settled {
            if let Origin::Queue(address, offset, _) = origin {
                acks.entry(*address).or_default().push(*offset);
            }
        }
    }
    acks
}

fn rolled_back(refusal: Option<&Stored>) -> Uncommitted {
    let kind = match refusal {
        Some(Stored::Interrupted { lacks_room: false, .. }) => RefusalKind::Unavailable,
        _ => RefusalKind::PreconditionFailed,
    };
    let reason = refusal.and_then(Stored::refusal).unwrap_or_default();
    RolledBack(Refusal::new(kind, format!("the transaction was rolled back, because a message was refused: {reason}")))
}

fn taken_back() -> Uncommitted {
    let text = "the transaction was rolled back, because it took too long, or because a queue had taken one of its messages \
        back during a change of its leader; repeat it";
    RolledBack(Refusal::new(RefusalKind::Unavailable, text))
}
