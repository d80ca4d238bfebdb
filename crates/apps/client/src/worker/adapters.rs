//! Adapters that make a worker's handler from a function of typed values, or from a tower service.

use futures_util::future::BoxFuture;

use crate::codec::Decoder;
use crate::queue::{IntoOutcome, MessageOutcome, QueueMessage};

/// Returns a handler that decodes each message, and calls `handler` with the value and the message.
///
/// A message that cannot be decoded is rejected, because another attempt would fail in the same way. It becomes a dead
/// letter whose reason is the codec's error, and `handler` is not called.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::WorkError> {
/// use highwater_client::{Json, MessageOutcome, typed};
///
/// let add = typed(Json, |terms: Vec<u64>, _message| async move {
///     MessageOutcome::reply_json(&terms.iter().sum::<u64>())
/// });
/// client.worker("sums", "adders").run(add).await?;
/// # Ok(())
/// # }
/// ```
pub fn typed<T, C, H, F>(codec: C, handler: H) -> impl Fn(QueueMessage) -> BoxFuture<'static, MessageOutcome>
where
    C: Decoder<T>,
    H: Fn(T, QueueMessage) -> F,
    F: Future<Output: IntoOutcome> + Send + 'static,
{
    move |message| match message.decode(&codec) {
        Ok(value) => {
            let handling = handler(value, message);
            Box::pin(async move { handling.await.into_outcome() })
        }
        Err(error) => Box::pin(std::future::ready(MessageOutcome::reject(error))),
    }
}

/// Returns a handler that calls a tower service. It requires the feature `tower`.
///
/// Each message waits until its own clone of the service is ready, and stays leased meanwhile. The response is the
/// outcome of the message, and an error of the service or of a layer fails the attempt. Put a service that cannot be
/// cloned, such as a rate limit, behind tower's `Buffer`.
///
/// A worker passes a [`QueueMessage`] as the request. For a service of decoded values, call the returned function from
/// [`typed`]: `typed(Json, move |order, _message| handler(order))`.
#[cfg(feature = "tower")]
pub fn service_handler<S, R>(service: S) -> impl Fn(R) -> BoxFuture<'static, MessageOutcome>
where
    S: tower_service::Service<R, Response: IntoOutcome, Error: std::fmt::Display, Future: Send>,
    S: Clone + Send + 'static,
    R: Send + 'static,
{
    move |request| {
        let mut service = service.clone();
        Box::pin(async move {
            if let Err(error) = std::future::poll_fn(|context| service.poll_ready(context)).await {
                return MessageOutcome::fail(error);
            }
            service.call(request).await.into_outcome()
        })
    }
}
