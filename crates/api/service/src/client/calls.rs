//! The operations with one request and one answer of `highwater.v1`. The table `permissions::needs` says what each needs.

use std::pin::{Pin, pin};

use futures_util::future::BoxFuture;
use highwater_api_core::permissions::Needs as _;
use highwater_proto::v1;
use highwater_types::QuotaKind;
use prost::Message;

use super::Client;
use crate::{Answer, Result};

/// An estimate of the memory of an operation, which no budget counts while it runs.
const CALL_BYTES: usize = 32 << 10;
/// The operations that a program makes for each message. Many of them have to share one sync of the disk.
const FOR_EACH_MESSAGE: [&str; 8] = [
    "settle_messages",
    "commit_offsets",
    "publish_to_exchange",
    "reschedule_message",
    "cancel_message",
    "add_transaction_partitions",
    "add_transaction_offsets",
    "finish_transaction",
];

impl Client {
    async fn run<T: Send>(
        &self,
        action: &str,
        work: Pin<&mut (dyn Future<Output = Result<T>> + Send + '_)>,
    ) -> Result<T> {
        if FOR_EACH_MESSAGE.contains(&action) {
            return self.0.unless_isolated(action, work).await;
        }
        self.0.unless_isolated(action, pin!(self.0.with_management_place(work))).await
    }
}

/// Returns the subject that has the operations of a service of `highwater.v1`.
macro_rules! subject_of {
    (RoutingService, $service:expr) => {
        $service.amqp()
    };
    (MirrorService, $service:expr) => {
        $service.mirrors()
    };
    (ScheduleService, $service:expr) => {
        $service.schedules()
    };
    ($other:ident, $service:expr) => {
        $service
    };
}

/// Defines operations that run to their end, even if a permission is withdrawn meanwhile: a change that was interrupted
/// would have an unknown outcome, and nothing here waits for long, unless the node is cut off from its cluster.
macro_rules! calls {
    ($($service:ident $name:ident($Request:ident) -> $Answer:ident = $operation:ident, $comment:literal;)+) => {
        impl Client {$(
            #[doc = $comment]
            pub fn $operation(&self, request: v1::$Request) -> BoxFuture<'_, Result<v1::$Answer>> {
                Box::pin(async move {
                    let action = match request.is_validate_only() {
                        true => concat!("validate_", stringify!($operation)),
                        false => stringify!($operation),
                    };
                    let grant = self.0.authorize_request(action, &request)?;
                    let work = pin!(async {
                        let _running = self.0.reader_memory().overdraw(CALL_BYTES);
                        // In a box, so that an operation takes no memory while it waits for its place.
                        Box::pin(subject_of!($service, self.0).$operation(request)).await
                    });
                    grant.end(self.run(stringify!($operation), work).await)
                })
            }
        )+}

        #[cfg(test)]
        pub(super) const CALLS: &[super::tests::Row] = &[$((stringify!($operation), |client, _| {
            Box::pin(async move { format!("{:?}", client.$operation(v1::$Request::default()).await) })
        }),)+];
    };
}

/// Defines operations whose answers carry records, which count against the quota of consumers. They change nothing that
/// lasts, and some of them wait, so they end as soon as a permission is withdrawn.
macro_rules! deliveries {
    ($($(#[$doc:meta])* $name:ident($Request:ident $(, $size:ident)?) -> $Response:ty, $bytes:expr;)+) => {
        impl Client {$(
            $(#[$doc])*
            pub fn $name(&self, request: v1::$Request) -> BoxFuture<'_, Result<$Response>> {
                Box::pin(async move {
                    self.0.hold(stringify!($name), &request)?;
                    self.0.check_consumer_quota()?;
                    $(let mut request = request; self.0.limit_answers(&mut request.$size);)?
                    let answer = self.0.while_allowed(self.0.$name(request)).await?;
                    let bytes: fn(&$Response) -> usize = $bytes;
                    self.0.pay(QuotaKind::ConsumerByteRate, || bytes(&answer)).await;
                    Ok(answer)
                })
            }
        )+}

        #[cfg(test)]
        pub(super) const DELIVERIES: &[super::tests::Row] = &[$((stringify!($name), |client, _| {
            Box::pin(async move { format!("{:?}", client.$name(v1::$Request::default()).await) })
        }),)+];
    };
}

deliveries! {
    /// Reads records once.
    read(ReadRequest, bytes_max) -> Answer<v1::ReadResponse>, |answer| answer.message.encoded_len();
    /// Returns the messages of a queue that are available now, or the first ones that arrive.
    receive_messages(ReceiveRequest) -> v1::ReceiveResponse, Message::encoded_len;
    /// Returns messages of a queue without leasing them.
    peek_queue(PeekQueueRequest) -> v1::PeekQueueResponse, Message::encoded_len;
    /// Lists dead letters.
    list_dead(ListDeadRequest) -> v1::ListDeadResponse, Message::encoded_len;
    /// Returns the status of a message in a queue, and the result that its worker left. May wait for its end.
    describe_message(DescribeMessageRequest) -> v1::DescribeMessageResponse, Message::encoded_len;
}

highwater_proto::with_usual_operations!(calls);
