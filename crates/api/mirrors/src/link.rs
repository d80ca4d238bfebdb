//! The connections of a node to the brokers of one source: opens them when needed, limits the time of each call, and
//! cleans the texts of errors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_api_core::locked;
use highwater_metadata::mirror::Mirror;
use highwater_types::Offset;

use crate::{Bound, Broker, Dialer, Layout, Place, SourceCall, SourceError, SourceLogin, SourceResult, Trouble};

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// The most idle connections to one broker.
const IDLE_MAX: usize = 4;
/// The most brokers that are asked for the layout in one attempt.
const ASKED_MAX: usize = 8;
const TEXT_CHARS_MAX: usize = 500;

#[derive(Debug)]
pub(crate) struct Link {
    dialer: Option<Arc<dyn Dialer>>,
    seeds: Vec<String>,
    login: SourceLogin,
    /// Empty until the mirror is created.
    cluster: String,
    idle: Mutex<BTreeMap<String, Vec<Box<dyn Broker>>>>,
    /// The brokers to ask for the layout; the one that has answered last comes first.
    known: Mutex<Vec<String>>,
}

impl Link {
    pub(crate) fn new(dialer: Option<Arc<dyn Dialer>>, mirror: &Mirror) -> Self {
        let seeds = mirror.config.addresses.clone();
        let login = mirror.config.login.clone();
        let known = Mutex::new(seeds.clone());
        Self { dialer, seeds, login, cluster: mirror.source_cluster.clone(), idle: Mutex::default(), known }
    }

    pub(crate) fn is_for(&self, mirror: &Mirror) -> bool {
        let config = &mirror.config;
        self.dialer.is_some()
            && (&self.seeds, &self.login, &self.cluster) == (&config.addresses, &config.login, &mirror.source_cluster)
    }

    /// Makes a call to one broker. `argument` is what the call borrows.
    ///
    /// A broker closes a connection that is idle or whose login has expired, so a call that fails on a kept connection
    /// is repeated on a new one.
    pub(crate) async fn call<A: Sync + ?Sized, T>(
        &self,
        address: &str,
        argument: &A,
        call: impl for<'a> Fn(&'a mut Box<dyn Broker>, &'a A) -> SourceCall<'a, T> + Send + Sync,
    ) -> SourceResult<T> {
        let idle = locked(&self.idle).get_mut(address).and_then(Vec::pop);
        let result = async {
            if let Some(mut broker) = idle {
                match within(CALL_TIMEOUT, call(&mut broker, argument)).await? {
                    Err(error) if matches!(error.kind, Trouble::Unreachable | Trouble::Invalid) => {}
                    answer => return answer.inspect(|_| self.keep(address, broker)),
                }
            }
            let dialer = self.dialer.as_ref().ok_or_else(|| Trouble::Local.with("this node does not run mirrors"))?;
            let mut broker = within(DIAL_TIMEOUT, dialer.dial(address, &self.login)).await??;
            let answer = within(CALL_TIMEOUT, call(&mut broker, argument)).await?;
            answer.inspect(|_| self.keep(address, broker))
        };
        result.await.map_err(|error| {
            // The other connections to that broker are most likely broken too.
            locked(&self.idle).remove(address);
            error.kind.with(self.cleaned(&format!("{address}: {error}")))
        })
    }

    fn keep(&self, address: &str, broker: Box<dyn Broker>) {
        let mut idle = locked(&self.idle);
        let idle = idle.entry(address.to_owned()).or_default();
        idle.extend((idle.len() < IDLE_MAX).then_some(broker));
    }

    /// Returns a text that came from the source as one short line, without the password, which the source may repeat.
    pub(crate) fn cleaned(&self, text: &str) -> String {
        let text = if self.login.password.is_empty() {
            text.to_owned()
        } else {
            text.replace(&self.login.password, "(password)")
        };
        text.chars().take(TEXT_CHARS_MAX).map(|it| if it.is_control() { ' ' } else { it }).collect()
    }

    /// Returns the layout from the first broker that answers, and its address.
    pub(crate) async fn layout(&self, topics: Option<Vec<String>>) -> SourceResult<(Layout, String)> {
        let (mut failure, known): (Option<SourceError>, _) = (None, locked(&self.known).clone());
        for address in known.into_iter().take(ASKED_MAX) {
            let error = match self.call(&address, &topics, |broker, topics| broker.layout(topics.as_deref())).await {
                Ok(layout) if self.cluster.is_empty() || layout.cluster == self.cluster => {
                    self.learn(&address, &layout);
                    return Ok((layout, address));
                }
                Ok(_) => Trouble::Reverted
                    .with(format!("{address} belongs to another cluster than when the mirror was created")),
                Err(error) => error,
            };
            let mut known = locked(&self.known);
            known.retain(|other| *other != address);
            known.push(address);
            // Any answer tells more than none.
            failure = failure.filter(|earlier| earlier.kind != Trouble::Unreachable).or(Some(error));
        }
        Err(failure.unwrap_or_else(|| Trouble::Invalid.with("the mirror has no address")))
    }

    fn learn(&self, answering: &String, layout: &Layout) {
        let others = self.seeds.iter().chain(layout.brokers.values()).filter(|address| *address != answering);
        let others: std::collections::BTreeSet<_> = others.collect();
        locked(&self.idle).retain(|address, _| address == answering || others.contains(address));
        *locked(&self.known) = std::iter::once(answering).chain(others).cloned().collect();
    }

    /// Asks the leaders of partitions, all at once, and returns the results in the order of the partitions.
    pub(crate) async fn at_leaders<T>(
        &self,
        located: &[SourceResult<(String, Place)>],
        call: impl for<'a> Fn(&'a mut Box<dyn Broker>, &'a [Place]) -> SourceCall<'a, Vec<SourceResult<T>>> + Send + Sync,
    ) -> Vec<SourceResult<T>> {
        let mut by_leader: BTreeMap<&String, Vec<Place>> = BTreeMap::new();
        located.iter().flatten().for_each(|(address, place)| by_leader.entry(address).or_default().push(place.clone()));
        let calls: Vec<_> = by_leader.iter().map(|(address, places)| self.call(address, &places[..], &call)).collect();
        let answers = join_all(calls).await.into_iter().map(|answer| answer.map(Vec::into_iter));
        let mut answers: BTreeMap<_, _> = by_leader.keys().copied().zip(answers).collect();
        let result = |located: &SourceResult<(String, Place)>| {
            let answer = answers.get_mut(&located.as_ref().map_err(Clone::clone)?.0);
            let answer = answer.map(|answer| answer.as_mut().map_err(|error| error.clone())).transpose()?;
            answer.and_then(Iterator::next).unwrap_or_else(|| Err(SourceError::lacking()))
        };
        located.iter().map(result).collect()
    }

    pub(crate) async fn offsets(
        &self,
        bound: Bound,
        located: &[SourceResult<(String, Place)>],
    ) -> Vec<SourceResult<Offset>> {
        self.at_leaders(located, move |broker, places| broker.offsets(bound, places)).await
    }
}

/// The outer error is the timeout.
async fn within<T>(limit: Duration, call: SourceCall<'_, T>) -> SourceResult<SourceResult<T>> {
    let late = |_| Trouble::Unreachable.with(format!("no answer within {} s", limit.as_secs()));
    tokio::time::timeout(limit, call).await.map_err(late)
}
