//! The one action of Amazon STS with which programs find the account for their ARNs.

use futures_util::future::BoxFuture;

use crate::answer::Answer;
use crate::operations::Result;
use crate::request::Request;

/// Starts the request's action; `None` if there is no such action.
pub(crate) fn run<'a>(request: &'a Request, out: &'a mut Answer) -> Option<BoxFuture<'a, Result<()>>> {
    if request.action != "GetCallerIdentity" {
        return None;
    }
    let (account, user) = (&*request.sqs.account().id, request.user.as_deref());
    out.text("Arn", &request.sqs.account().principal(user));
    out.text("UserId", user.unwrap_or(account));
    out.text("Account", account);
    Some(Box::pin(async { Ok(()) }))
}
