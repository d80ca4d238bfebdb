//! A connection that stays with one node until that node refuses a call or fails, as behind a load balancer. It knows
//! nothing about leaders.

use std::fmt;
use std::time::Duration;

use highwater_client::ErrorCode;

use super::{Addresses, Shared};
use crate::Dice;
use crate::history::{Answer, Fate, OpId, Recorder};

/// The timeout of a call. It is longer than a client may stand still, so that the node has to answer or to refuse in
/// time: a client that left by itself would hide a node that does neither.
const CALL_MAX: Duration = Duration::from_secs(20);
/// The pause before the next node is tried.
const PAUSE: Duration = Duration::from_millis(200);

/// The reason why a call did not succeed.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    /// Whether the node said that nothing was done.
    pub(super) is_refusal: bool,
    /// The code, if a node answered over gRPC.
    pub(super) code: Option<ErrorCode>,
    pub(super) text: String,
}

impl Failure {
    /// Returns the failure of a call that got no answer, or one that cannot be understood.
    pub(super) fn unknown(why: impl fmt::Display) -> Self {
        Self { is_refusal: false, code: None, text: why.to_string() }
    }

    pub(super) const fn fate(&self) -> Fate {
        if self.is_refusal { Fate::Refused } else { Fate::Unknown }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Records the result of a call.
pub(super) fn record(history: &Recorder, op: OpId, result: Result<Answer, &Failure>) {
    match result {
        Ok(answer) => history.done(op, answer),
        Err(failure) if failure.is_refusal => history.failed(op, failure),
        Err(failure) => history.unknown(op, failure),
    }
}

/// Applies the timeout to a call.
pub(super) async fn in_time<T>(call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let late = |_| Err(Failure::unknown(format!("no answer within {CALL_MAX:?}")));
    tokio::time::timeout(CALL_MAX, call).await.unwrap_or_else(late)
}

/// A connection to one node.
pub(super) trait Connection: Sized + Send + 'static {
    fn open(addresses: &Addresses) -> impl Future<Output = Result<Self, Failure>> + Send;
}

/// See the module's documentation.
pub(super) struct Sticky<C> {
    shared: Shared,
    /// The name of the client in remarks.
    name: String,
    dice: Dice,
    node: u64,
    connection: Option<C>,
}

impl<C: Connection> Sticky<C> {
    /// Creates the connection, which starts with a random node.
    pub(super) fn new(shared: &Shared, name: &str, mut dice: Dice) -> Self {
        let node = dice.between(1..=shared.nodes.borrow().len() as u64);
        Self { shared: shared.clone(), name: name.to_owned(), dice, node, connection: None }
    }

    /// Returns the connection for the next call.
    pub(super) async fn connection(&mut self) -> &mut C {
        if self.shared.steering.has_changed().unwrap_or(false) {
            let [first, second] = *self.shared.steering.borrow_and_update();
            (self.node, self.connection) = (if self.dice.once_in(4) { second } else { first }, None);
        }
        loop {
            if let Some(connection) = self.connection.take() {
                return self.connection.insert(connection);
            }
            let addresses = self.shared.nodes.borrow().get(&self.node).cloned();
            let opened = match addresses {
                Some(addresses) => in_time(C::open(&addresses)).await,
                None => Err(Failure::unknown("the node has left")),
            };
            self.connection = self.check(opened).await;
        }
    }

    /// Takes the result of a call, and moves on to the next node if it is a failure.
    pub(super) async fn check<T>(&mut self, result: Result<T, Failure>) -> Option<T> {
        match result {
            Ok(answer) => return Some(answer),
            Err(failure) => {
                self.shared.setting.history.remark(format!("{} at node {}: {failure}", self.name, self.node))
            }
        }
        self.move_on();
        tokio::time::sleep(PAUSE).await;
        None
    }

    /// Moves on to the next node.
    pub(super) fn move_on(&mut self) {
        let nodes = self.shared.nodes.borrow();
        let next = nodes.keys().find(|node| **node > self.node).or_else(|| nodes.keys().next());
        (self.node, self.connection) = (next.copied().unwrap_or(self.node), None);
    }
}
