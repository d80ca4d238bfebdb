//! Workers that name a partition which their topic does not have.

use highwater_proto::{PROXIED_METADATA_KEY, v1};
use tonic::Request;

use super::client::{open, receive};
use crate::grpc::harness::{Fixture, code};

/// Any client can mark its request as forwarded, so the mark does not prove that another node has checked the request.
fn request<T>(message: T, is_forwarded: bool) -> Request<T> {
    let mut request = Request::new(message);
    if is_forwarded {
        request.metadata_mut().insert(PROXIED_METADATA_KEY, 1.into());
    }
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receive_from_a_missing_partition_is_refused() {
    let fixture = Fixture::new().await;
    for (partition, is_forwarded) in [(99, false), (u32::MAX, false), (99, true), (u32::MAX, true)] {
        let waiting = v1::ReceiveRequest { partition: Some(partition), wait_ms_max: 100, ..receive(1) };
        let answer = fixture.queues().receive(request(waiting, is_forwarded)).await;
        assert_eq!(answer.as_ref().err().map(code), Some(v1::ErrorCode::UnknownPartition), "{partition}: {answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_on_a_missing_partition_is_not_opened() {
    let fixture = Fixture::new().await;
    for (partition, is_forwarded) in [(99, false), (u32::MAX, false), (99, true), (u32::MAX, true)] {
        let kind = Some(v1::work_request::Kind::Open(v1::WorkOpen { partition: Some(partition), ..open("one", 1) }));
        let requests = request(tokio_stream::once(v1::WorkRequest { kind }), is_forwarded);
        let answer = async { fixture.queues().work(requests).await?.into_inner().message().await }.await;
        assert_eq!(answer.as_ref().err().map(code), Some(v1::ErrorCode::UnknownPartition), "{partition}: {answer:?}");
    }
}
