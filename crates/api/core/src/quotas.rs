//! Quotas: how long a client has to pause for what it uses. The limits are in the cluster's metadata, and hold on each node.
//!
//! Owns: what each client has used lately. Depending on the protocol, the operation waits, or the client is told to pause
//! and its next request waits.
//!
//! Invariant: the debt belongs to the clients that share a quota, not to a connection. While it exceeds one pause, they get
//! and store nothing further, so more connections, channels or streams do not raise their rate.
//!
//! Bounded: the clients that are remembered.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_metadata::{Command, QuotaChange};
use highwater_proto::v1;
use highwater_types::{ErrorCode, QuotaEntity, QuotaKind, limits};
use tokio::time::Instant;

use crate::error::{ApiError, Result};
use crate::login::Login;
use crate::protocol::Throttling;
use crate::service::Shared;
use crate::{Service, locked};

/// What a client may use at once after a pause, as the time in which the limit allows it.
const BURST: Duration = Duration::from_secs(1);
/// The longest pause: clients give up on a server that is silent for longer. The rest is paid by the next pause.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The interval at which a client that owes more than one pause finds out whether its quota has changed.
const RECHECK: Duration = Duration::from_secs(1);
/// The remembered clients; at the limit, those that owe nothing are forgotten.
const REMEMBERED_MAX: usize = 10_000;

/// What each client owes.
#[derive(Debug, Default)]
pub(crate) struct Usage(Mutex<HashMap<(QuotaKind, QuotaEntity), Account>>);

#[derive(Debug)]
struct Account {
    /// The time at which the client will have paid for all that it used.
    paid_at: Instant,
    /// The limit by which it pays.
    limit: u64,
}

impl Account {
    /// Returns the time until the client has paid. A higher limit shortens it, but a lower one is no reason to lengthen it.
    fn debt(&mut self, limit: u64, now: Instant) -> Duration {
        let mut debt = self.paid_at.saturating_duration_since(now);
        if limit > self.limit && !debt.is_zero() {
            let micros = debt.as_micros() * u128::from(self.limit) / u128::from(limit);
            debt = Duration::from_micros(u64::try_from(micros).unwrap_or(u64::MAX));
            self.paid_at = now + debt;
        }
        self.limit = limit;
        debt
    }
}

impl Usage {
    /// Returns the time until a client has paid for all that it used.
    fn debt(&self, key: &(QuotaKind, QuotaEntity), limit: u64, now: Instant) -> Duration {
        locked(&self.0).get_mut(key).map_or(Duration::ZERO, |account| account.debt(limit, now))
    }

    /// Adds what a client used, and returns how long it has to pause.
    fn add(&self, key: (QuotaKind, QuotaEntity), amount: u64, limit: u64, now: Instant) -> Duration {
        self.add_within(Duration::MAX, key, amount, limit, now).unwrap_or(PAUSE_MAX)
    }

    /// Does the same, unless the client owes more than `debt_max`. Then the error is by how much.
    fn add_within(
        &self,
        debt_max: Duration,
        key: (QuotaKind, QuotaEntity),
        amount: u64,
        limit: u64,
        now: Instant,
    ) -> Result<Duration, Duration> {
        let cost = Duration::from_micros(amount.saturating_mul(1_000_000) / limit.max(1));
        let mut accounts = locked(&self.0);
        if accounts.len() >= REMEMBERED_MAX {
            accounts.retain(|_, account| account.paid_at > now);
        }
        let rested = now.checked_sub(BURST).unwrap_or(now);
        let account = accounts.entry(key).or_insert(Account { paid_at: rested, limit });
        let debt = account.debt(limit, now);
        if debt > debt_max {
            return Err(debt - debt_max);
        }
        account.paid_at = account.paid_at.max(rested) + cost;
        Ok(account.paid_at.saturating_duration_since(now).min(PAUSE_MAX))
    }
}

/// The end of the pause that answers have reported to a client.
#[derive(Debug, Default)]
pub struct Throttle(Mutex<Option<Instant>>);

impl Throttle {
    fn end(&self) -> MutexGuard<'_, Option<Instant>> {
        locked(&self.0)
    }

    /// Returns the rest of the pause.
    pub fn left(&self, now: Instant) -> Duration {
        self.end().map_or(Duration::ZERO, |end| end.saturating_duration_since(now))
    }

    /// Returns the end of the pause, for somebody who waits for it.
    pub fn take(&self) -> Option<Instant> {
        self.end().take()
    }
}

impl Shared {
    /// Notes a new connection, and returns how long it has to wait; `None` if that is too long, and it has to be closed.
    pub fn charge_connection(&self, from: IpAddr) -> Option<Duration> {
        let image = self.router.image();
        let ip = from.to_canonical().to_string();
        let key =
            || (QuotaKind::ConnectionCreationRate, QuotaEntity { ip: Some(ip.clone()), ..QuotaEntity::default() });
        let pause = |limit| self.usage.add_within(PAUSE_MAX, key(), 1, limit, self.clock.instant()).ok();
        image.quota_of_ip(&ip).map_or(Some(Duration::ZERO), pause)
    }
}

impl Service {
    /// Notes what the client uses, and returns how long the operation has to wait. In a protocol that reports the pause,
    /// the next request waits instead. `amount` is called only if a quota applies.
    pub fn charge(&self, kind: QuotaKind, amount: &dyn Fn() -> usize) -> Duration {
        let Some((entity, limit)) = self.quota(kind) else { return Duration::ZERO };
        self.impose(self.usage.add((kind, entity), amount() as u64, limit, self.clock.instant()))
    }

    /// Notes the bytes that the node stores for a user. They may take half of the user's quota, so that neither they nor the
    /// user's clients can keep the other waiting for ever. Returns false, and notes nothing, if they are too far ahead of that.
    pub fn try_charge_user(&self, user: &str, bytes: &dyn Fn() -> usize) -> bool {
        let kind = QuotaKind::ProducerByteRate;
        let Some((entity, limit)) = self.router.image().quota_of(kind, user, "") else { return true };
        let amount = bytes() as u64;
        let now = self.clock.instant();
        if self.usage_by_node.add_within(PAUSE_MAX, (kind, entity.clone()), amount, limit.div_ceil(2), now).is_err() {
            return false;
        }
        self.usage.add((kind, entity), amount, limit, now);
        true
    }

    /// Returns whether [`Self::try_charge_user`] refuses now, or is about to.
    pub fn is_user_over_quota(&self, user: &str) -> bool {
        let kind = QuotaKind::ProducerByteRate;
        let Some((entity, limit)) = self.router.image().quota_of(kind, user, "") else { return false };
        self.usage_by_node.debt(&(kind, entity), limit.div_ceil(2), self.clock.instant()) > PAUSE_MAX / 2
    }

    /// Returns the part of a pause for which the operation has to wait.
    fn impose(&self, pause: Duration) -> Duration {
        if pause.is_zero() || self.identity().protocol.throttling == Throttling::Delay {
            return pause;
        }
        let mut end = self.request.session.throttle.end();
        *end = (*end).max(Some(self.clock.instant() + pause));
        Duration::ZERO
    }

    /// Returns the bytes of records that the client's next answer may have; `None` without a quota. A pause has an upper
    /// limit, so larger answers would exceed the quota. For the same reason, a client that owes more gets none.
    pub fn answer_bytes_max(&self) -> Option<usize> {
        let (entity, limit) = self.quota(QuotaKind::ConsumerByteRate)?;
        let debt = self.usage.debt(&(QuotaKind::ConsumerByteRate, entity), limit, self.clock.instant());
        let bytes = if debt > PAUSE_MAX { 0 } else { limit.saturating_mul(BURST.as_secs()).max(1) };
        Some(usize::try_from(bytes).unwrap_or(usize::MAX))
    }

    /// Returns the time until the client has paid for the records that it got.
    pub(crate) fn consumer_debt(&self) -> Duration {
        let debt =
            |(entity, limit)| self.usage.debt(&(QuotaKind::ConsumerByteRate, entity), limit, self.clock.instant());
        self.quota(QuotaKind::ConsumerByteRate).map_or(Duration::ZERO, debt)
    }

    /// Refuses a request for records while the client owes more than one pause.
    pub fn check_consumer_quota(&self) -> Result<()> {
        let debt = self.consumer_debt();
        if debt <= PAUSE_MAX {
            return Ok(());
        }
        let seconds = debt.as_secs();
        let message = format!("the client is {seconds} s ahead of its quota consumer_byte_rate; retry later");
        Err(ApiError::new(ErrorCode::Overloaded, message))
    }

    /// Lowers the size of the answers that a request asks for to what the client's quota allows; 0 asks for the default.
    pub fn limit_answers(&self, bytes_max: &mut u32) {
        if let Some((_, limit)) = self.quota(QuotaKind::ConsumerByteRate) {
            let allowed = u32::try_from(limit.saturating_mul(BURST.as_secs())).unwrap_or(u32::MAX).max(1);
            let asked = if *bytes_max == 0 { limits::ANSWER_BYTES_DEFAULT } else { *bytes_max as usize };
            if asked > allowed as usize {
                *bytes_max = allowed;
            }
        }
    }

    /// Returns the limit that applies to the client, with the clients that share it.
    fn quota(&self, kind: QuotaKind) -> Option<(QuotaEntity, u64)> {
        let image = self.router.image();
        if image.quotas().is_empty() || matches!(self.login(), Login::Node | Login::Local) {
            return None;
        }
        image.quota_of(kind, self.login().name().unwrap_or_default(), &self.request.client_id)
    }

    /// Notes what the client uses, and waits as long as [`Service::payment`] says.
    pub fn pay<F: Fn() -> usize>(&self, kind: QuotaKind, amount: F) -> impl Future<Output = ()> + use<F> {
        let payment = self.payment(kind, &amount);
        async move {
            if let Some(payment) = payment {
                payment.await;
            }
        }
    }

    /// Notes what the client uses, and returns the wait for it, if there is one. A client that owes more than one pause is
    /// charged only when it no longer does, unless it has got the records already.
    pub fn payment(&self, kind: QuotaKind, amount: &dyn Fn() -> usize) -> Option<BoxFuture<'static, ()>> {
        let mut charged = self.try_charge(kind, amount);
        if charged == Ok(Duration::ZERO) {
            return None;
        }
        let service = self.clone();
        let amount = amount();
        Some(Box::pin(async move {
            while let Err(excess) = charged
                && !service.shutdown.is_requested()
            {
                tokio::time::sleep(excess.min(RECHECK)).await;
                charged = service.try_charge(kind, &|| amount);
            }
            tokio::time::sleep(charged.unwrap_or_default()).await;
        }))
    }

    fn try_charge(&self, kind: QuotaKind, amount: &dyn Fn() -> usize) -> Result<Duration, Duration> {
        let Some((entity, limit)) = self.quota(kind) else { return Ok(Duration::ZERO) };
        let debt_max = if kind == QuotaKind::ConsumerByteRate { Duration::MAX } else { PAUSE_MAX };
        let pause = self.usage.add_within(debt_max, (kind, entity), amount() as u64, limit, self.clock.instant())?;
        Ok(self.impose(pause))
    }

    /// Returns the time after which a client that owes for records should check again; `None` if it owes nothing.
    pub fn consumer_pause(&self) -> Option<Duration> {
        Some(self.consumer_debt().min(RECHECK)).filter(|pause| !pause.is_zero())
    }

    /// Returns all quotas, sorted by client.
    pub fn quotas(&self) -> Vec<Quota> {
        let image = self.router.image();
        image.quotas().iter().map(|(entity, limits)| Quota { entity: entity.clone(), limits: limits.clone() }).collect()
    }

    /// Changes some limits of clients, and leaves the others. If a limit does not fit these clients, none is changed.
    pub async fn change_quota(&self, entity: QuotaEntity, changes: Vec<LimitChange>) -> Result<()> {
        let changes = changes.into_iter().map(|(kind, limit)| QuotaChange { kind, limit }).collect();
        self.controller.submit(Command::AlterQuota { entity, changes }).await?;
        Ok(())
    }
}

/// A new limit; `None` removes it.
pub type LimitChange = (QuotaKind, Option<u64>);

/// The limits of some clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The clients.
    pub entity: QuotaEntity,
    pub limits: BTreeMap<QuotaKind, u64>,
}

impl Quota {
    pub fn into_wire(self) -> v1::Quota {
        let limits = self.limits.into_iter().map(|(kind, limit)| (kind.name().to_owned(), limit)).collect();
        v1::Quota { entity: Some(wire_entity(&self.entity)), limits }
    }
}

/// Returns the kind of limit that has this name.
///
/// # Errors
/// When there is none.
pub fn kind_of(name: &str) -> Result<QuotaKind> {
    QuotaKind::from_name(name).ok_or_else(|| {
        let names = QuotaKind::ALL.map(QuotaKind::name).join(", ");
        ApiError::invalid(format!("unknown quota '{name}'; valid quotas are {names}"))
    })
}

/// Converts clients for the wire.
pub fn wire_entity(entity: &QuotaEntity) -> v1::QuotaEntity {
    let QuotaEntity { user, client_id, ip } = entity.clone();
    v1::QuotaEntity { user, client_id, ip }
}

/// Returns the clients that a request names.
pub fn entity_of(entity: Option<v1::QuotaEntity>) -> QuotaEntity {
    let v1::QuotaEntity { user, client_id, ip } = entity.unwrap_or_default();
    QuotaEntity { user, client_id, ip }
}

#[cfg(test)]
mod tests {
    use highwater_runtime::clock::Clock;

    use super::*;

    #[test]
    fn a_client_gets_on_average_what_its_limit_allows() {
        let (usage, start) = (Usage::default(), Clock::system().instant());
        let key = || (QuotaKind::ProducerByteRate, QuotaEntity::default());
        let (mut now, mut bytes, mut pauses) = (start, 0, 0);
        while now < start + Duration::from_secs(20) {
            let pause = usage.add(key(), 500, 1_000, now);
            bytes += 500;
            pauses += u32::from(!pause.is_zero());
            now += pause + Duration::from_millis(1);
        }
        assert!((20_000..=22_000).contains(&bytes), "{bytes} bytes in 20 s");
        assert!(pauses > 30);
        now += Duration::from_secs(60);
        assert_eq!(usage.add(key(), 1_000, 1_000, now), Duration::ZERO, "a rested client may use one second's worth");
        assert_eq!(usage.add(key(), 1_000_000, 1_000, now), PAUSE_MAX);
    }

    #[test]
    fn a_higher_limit_shortens_a_debt_and_a_lower_one_does_not_lengthen_it() {
        let usage = Usage::default();
        let now = Clock::system().instant();
        let key = (QuotaKind::ProducerByteRate, QuotaEntity::default());
        usage.add(key.clone(), 10_100, 100, now);
        assert_eq!(usage.debt(&key, 100, now), Duration::from_secs(100));
        assert_eq!(usage.debt(&key, 1_000, now), Duration::from_secs(10));
        assert_eq!(usage.debt(&key, 1_000, now + Duration::from_secs(4)), Duration::from_secs(6));
        assert_eq!(usage.debt(&key, 1, now + Duration::from_secs(5)), Duration::from_secs(5));
    }

    #[test]
    fn many_connections_together_get_what_one_would() {
        let (usage, start) = (Usage::default(), Clock::system().instant());
        let key = || (QuotaKind::ProducerByteRate, QuotaEntity::default());
        // Each second, 50 new connections try to send five seconds' worth.
        let attempts = (0..100).flat_map(|second| [start + Duration::from_secs(second); 50]);
        let admitted = attempts.filter(|now| usage.add_within(PAUSE_MAX, key(), 5_000, 1_000, *now).is_ok()).count();
        assert!((20..=24).contains(&admitted), "{admitted} in 100 s");
    }
}
