//! The way through the gate for the front that shares this port. Its signatures cover the body, which is therefore read
//! before the login.

use std::pin::pin;

use axum::body::Body;
use axum::http::header;
use axum::http::request::Parts;
use axum::response::Response;
use futures_util::future::BoxFuture;
use highwater_runtime::admission::{BytePermit, Holder};
use highwater_service::Budget;
use highwater_service::front::Reply;
use highwater_web::body;
use highwater_web::problem::{Problem, Result};

use super::{Caller, Gate, Site, Visitor, browsers};

/// Bodies up to this size are smaller than their connection's buffer. They do not wait for the budget of producers, so
/// receives and deletes go on while that is used up.
const UNCOUNTED_BYTES_MAX: usize = 4 << 10;

/// The coming answer, the permit for the request's bytes, and the holder of the answer's memory.
type Running = (BoxFuture<'static, Reply>, Option<BytePermit>, Option<Holder>);

impl Gate {
    pub(super) fn answer_signed<'a>(
        &'a self,
        visitor: &'a Visitor,
        mut head: Parts,
        body: Body,
    ) -> BoxFuture<'a, Response> {
        // In a box of its own, which is freed before a long poll waits.
        let starting = Box::pin(async move {
            let started = self.start_signed(visitor, &mut head, body).await;
            started
                .unwrap_or_else(|problem| refused(self.context.signed.refusal(&head, problem.status(), problem.detail)))
        });
        Box::pin(async move {
            let (running, _request_permit, holder) = starting.await;
            let Reply { response, permit } = running.await;
            visitor.finish(match permit {
                Some(permit) => response.map(|bytes| body::holding(bytes, permit).into()),
                None => Box::pin(body::within_budget(&self.context, holder.as_ref(), response.map(Body::from)))
                    .await
                    .unwrap_or_else(Problem::into_text),
            })
        })
    }

    async fn start_signed(&self, visitor: &Visitor, head: &mut Parts, body: Body) -> Result<Running> {
        let (context, sent, uri) = (&*self.context, head.headers.clone(), head.uri.clone());
        let (guest, proxied) = visitor.guest.of_request(&sent);
        let site = Site::of(head, &self.options.path_prefix, visitor.is_encrypted, proxied)?;
        let forwarded_host = proxied.and_then(|proxied| proxied.host);
        let caller = Caller { visitor, guest, site, forwarded_host, is_origin_allowed: false };
        if visitor.is_on_this_machine {
            browsers::check_host(&sent, forwarded_host, &self.options.hosts)?;
        }
        visitor.check_certificate()?;
        browsers::check_origin_of_any(head, forwarded_host)?;
        visitor.check_place()?;

        // The client has signed the path with its prefix.
        head.uri = uri;
        let host = forwarded_host.or_else(|| sent.get(header::HOST)?.to_str().ok());
        let base_url = caller.site.url(host.ok_or_else(|| Problem::invalid("the request has no Host header"))?);

        if let Some(answer) = context.signed.answer_link(&caller.guest, head, &base_url) {
            return Ok((answer, None, None));
        }
        let known_key = || context.signed.known_key(&caller.guest, head);
        let (bytes, unverified) = body::signed(context, &caller.guest, body::decoded(&sent, body)?, known_key).await?;
        let session = match context.signed.log_in(&caller.guest, head, &bytes).await {
            Ok(session) => session,
            Err(refusal) => return Ok(refused(refusal)),
        };
        self.check_anonymous(&session, &caller, &sent)?;
        let permit = match bytes.len() {
            ..=UNCOUNTED_BYTES_MAX => None,
            size => Some(session.budget(Budget::ProduceRequests).acquire(size).await?),
        };
        drop(unverified);
        let client = visitor.admit(&session, head).await?;
        let answer = context.signed.answer(client.clone(), head, &bytes, base_url);
        let in_turn = Box::pin(async move { client.in_turn(pin!(answer)).await });
        Ok((in_turn, permit, session.holder().cloned()))
    }
}

fn refused(refusal: Reply) -> Running {
    (Box::pin(std::future::ready(refusal)), None, None)
}
