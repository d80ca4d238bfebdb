//! A connection that names its user with every request.

use std::task::{Context, Poll};

use futures_util::future::{BoxFuture, Either};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response, header};
use tonic::transport;

use crate::authorization::Authorization;

/// See the module's documentation.
#[derive(Clone, Debug)]
pub(crate) struct Channel {
    pub(crate) inner: transport::Channel,
    pub(crate) authorization: Option<Authorization>,
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = transport::Error;
    type Future = Either<
        <transport::Channel as Service<Request<Body>>>::Future,
        BoxFuture<'static, Result<Self::Response, Self::Error>>,
    >;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Service::poll_ready(&mut self.inner, context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let Some(authorization) = self.authorization.clone() else {
            return Either::Left(Service::call(&mut self.inner, request));
        };
        // The call takes the channel that is ready with it.
        let fresh = self.inner.clone();
        let mut ready = std::mem::replace(&mut self.inner, fresh);
        Either::Right(Box::pin(async move {
            request.headers_mut().insert(header::AUTHORIZATION, authorization.value().await);
            Service::call(&mut ready, request).await
        }))
    }
}
