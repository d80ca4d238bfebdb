//! The server's end of a stream that the test plays.

use highwater_client::ErrorCode;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};

use super::{Answer, TIMEOUT, error, status};

/// The server's end of a stream. The stream ends when this is dropped.
pub struct ServerStream<Message, Reply> {
    requests: mpsc::Receiver<Message>,
    responses: mpsc::Sender<Result<Reply, Status>>,
}

impl<Message: Send + 'static, Reply: Send + 'static> ServerStream<Message, Reply> {
    /// Returns the server's end of a stream, and the answer to the call that opened it.
    pub fn new(mut messages: Streaming<Message>) -> (Self, Answer<ReceiverStream<Result<Reply, Status>>>) {
        let (forward, requests) = mpsc::channel(1024);
        let (responses, receiver) = mpsc::channel(64);
        tokio::spawn(async move {
            while let Ok(Some(message)) = messages.message().await {
                if forward.send(message).await.is_err() {
                    return;
                }
            }
        });
        (Self { requests, responses }, Ok(Response::new(ReceiverStream::new(receiver))))
    }

    pub async fn send(&self, reply: Reply) {
        self.responses.send(Ok(reply)).await.expect("the client listens");
    }

    /// Returns the client's next message; `None` if the client ended the stream.
    pub async fn next(&mut self) -> Option<Message> {
        tokio::time::timeout(TIMEOUT, self.requests.recv()).await.expect("the client sends something")
    }

    /// Ends the stream with an error.
    pub async fn refuse(self, code: ErrorCode) {
        self.responses.send(Err(status(&error(code, "as requested")))).await.expect("the client listens");
    }
}

/// Waits for the next stream that a client opens.
pub async fn next_stream<T>(streams: &mut mpsc::Receiver<T>) -> T {
    tokio::time::timeout(TIMEOUT, streams.recv()).await.expect("the client opens a stream").unwrap()
}
