//! The produce service: one answer per request, in order, with the faults that the test requests.

use std::sync::Arc;
use std::time::Duration;

use highwater_client::ErrorCode;
use highwater_proto::v1;
use highwater_proto::v1::produce_response::Result as Outcome;
use highwater_proto::v1::produce_service_server::ProduceService;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{Answer, ProduceFault, Service, Shared, error, unimplemented_methods, wants_redirect};

#[tonic::async_trait]
impl ProduceService for Service {
    type ProduceStreamStream = ReceiverStream<Result<v1::ProduceResponse, Status>>;

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceRequest>>,
    ) -> Answer<Self::ProduceStreamStream> {
        let wants_redirect = wants_redirect(request.metadata());
        {
            let mut state = self.state.lock().unwrap();
            assert!(wants_redirect || state.internal_address.is_some(), "the client finds leaders itself");
            state.streams_opened += 1;
            state.produce_streams.push((self.number, wants_redirect));
        }
        let number = self.processed_by(request.metadata());
        let (answers, receiver) = mpsc::channel(64);
        tokio::spawn(run(Arc::clone(&self.state), number, request.into_inner(), answers));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn init_producer(&self, _: Request<v1::InitProducerRequest>) -> Answer<v1::InitProducerResponse> {
        let mut state = self.state.lock().unwrap();
        state.producers += 1;
        Ok(Response::new(v1::InitProducerResponse { producer_id: state.producers, producer_epoch: 0 }))
    }

    unimplemented_methods! {
        produce(ProduceRequest) -> ProduceResponse;
    }
}

async fn run(
    state: Shared,
    number: usize,
    mut requests: Streaming<v1::ProduceRequest>,
    answers: mpsc::Sender<Result<v1::ProduceResponse, Status>>,
) {
    let mut waiting = Vec::new();
    loop {
        let is_paused = state.lock().unwrap().is_paused;
        if !is_paused {
            for request in waiting.drain(..) {
                if !serve(&state, number, request, &answers).await {
                    return;
                }
            }
        }
        let wait = if waiting.is_empty() { Duration::from_secs(3600) } else { Duration::from_millis(2) };
        match tokio::time::timeout(wait, requests.message()).await {
            Err(_) => {}
            Ok(Ok(Some(request))) => {
                waiting.push(request);
                let mut state = state.lock().unwrap();
                state.in_flight_max = state.in_flight_max.max(waiting.len());
            }
            Ok(Ok(None) | Err(_)) => return,
        }
    }
}

/// Returns whether the stream continues.
async fn serve(
    state: &Shared,
    number: usize,
    request: v1::ProduceRequest,
    answers: &mpsc::Sender<Result<v1::ProduceResponse, Status>>,
) -> bool {
    let cut = || Err(Status::unavailable("cut"));
    let mut correlation = request.correlation;
    let refusal = state.lock().unwrap().not_leader(number);
    let fault = match &refusal {
        Some(_) => ProduceFault::None,
        None => state.lock().unwrap().produce_faults.pop_front().unwrap_or(ProduceFault::None),
    };
    let refusal = match fault {
        ProduceFault::Refuse(code) => Some(error(code, "as requested")),
        ProduceFault::CutBefore => {
            let _ = answers.send(cut()).await;
            return false;
        }
        ProduceFault::CutAfter => {
            store(state, &request);
            let _ = answers.send(cut()).await;
            return false;
        }
        ProduceFault::Stall => {
            store(state, &request);
            answers.closed().await;
            return false;
        }
        ProduceFault::WrongCorrelation => {
            correlation += 1000;
            None
        }
        ProduceFault::None => refusal,
    };
    let result = Some(refusal.map_or_else(|| store(state, &request), Outcome::Error));
    answers.send(Ok(v1::ProduceResponse { correlation, result })).await.is_ok()
}

fn store(state: &Shared, request: &v1::ProduceRequest) -> Outcome {
    let mut state = state.lock().unwrap();
    state.acks_seen.push(request.acks());
    let Some(v1::produce_request::Payload::Batch(batch)) = &request.payload else { panic!("the client sends batches") };
    let partition = request.partition.unwrap();
    let Some(log) = state.logs.get_mut(partition as usize) else {
        return Outcome::Error(error(ErrorCode::UnknownPartition, "no such partition"));
    };
    match log.append(batch) {
        Ok(stored) => Outcome::Ack(v1::ProduceAck {
            partition,
            base_offset: if request.acks() == v1::Acks::None { -1 } else { stored.base_offset.cast_signed() },
            timestamp_ms: 1,
            record_count: stored.record_count,
            duplicate: stored.duplicate,
            durability: request.acks,
            leader_epoch: 1,
            topic_id: String::new(),
        }),
        Err((code, message)) => Outcome::Error(error(code, &message)),
    }
}
