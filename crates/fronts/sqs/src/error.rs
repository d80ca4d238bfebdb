//! The codes and statuses of errors, which differ between the services, and the answers that carry them.

use highwater_service::front::Reply;
use http::{HeaderName, HeaderValue, StatusCode};
use uuid::Uuid;

use crate::answer::{Answer, plain};
use crate::dialect::Dialect;
use crate::operations::{ErrorKind as Kind, SqsError};

pub(crate) fn reply(dialect: Dialect, request: Uuid, SqsError { kind, text }: &SqsError) -> Reply {
    if *kind == Kind::UnknownOperation {
        return plain(StatusCode::NOT_FOUND, "text/xml", "<UnknownOperationException/>\n".to_owned());
    }
    let (code, status, id) = (code_of(dialect, *kind), status_of(dialect, *kind), request.to_string());
    let fault = if status.is_client_error() { "Sender" } else { "Receiver" };
    let mut out = Answer::document(dialect, "Error");
    if dialect.is_json() {
        out.text("__type", &format!("com.amazonaws.sqs#{}", type_of(*kind)));
        out.text("message", text);
    } else {
        out.structure("Error", |out| {
            out.text("Type", fault);
            out.text("Code", &code);
            out.text("Message", text);
            out.optional("Detail", (dialect == Dialect::SqsQuery).then_some(""));
        });
        out.text("RequestId", &id);
    }
    let mut reply = out.end_document("Error", &id);
    *reply.response.status_mut() = status;
    // SDKs that have changed to JSON still give their callers the code of the Query protocol.
    let old_code = HeaderValue::try_from(format!("{code};{fault}")).ok().filter(|_| dialect.is_json());
    reply.response.headers_mut().extend(old_code.map(|code| (HeaderName::from_static("x-amzn-query-error"), code)));
    reply
}

/// Writes the error of one entry of a batch.
pub(crate) fn write_entry(out: &mut Answer, error: &SqsError) {
    out.literal("SenderFault", &status_of(out.dialect, error.kind).is_client_error());
    out.text("Code", &code_of(out.dialect, error.kind));
    out.text("Message", &error.text);
}

/// Returns the kind of a refusal by the HTTP front.
pub(crate) fn kind_of(status: StatusCode) -> Kind {
    match status.as_u16() {
        401 | 403 | 421 => Kind::AccessDenied,
        408 | 429 | 500.. => Kind::ServiceUnavailable,
        _ => Kind::InvalidParameterValue,
    }
}

/// Returns the type in the JSON protocol.
fn type_of(kind: Kind) -> String {
    match kind {
        Kind::InvalidParameterValue => "InvalidParameterValueException".into(),
        Kind::MissingParameter => "MissingRequiredParameterException".into(),
        _ => format!("{kind:?}"),
    }
}

/// Returns the code in the Query protocol. For most kinds, that is their name.
fn code_of(dialect: Dialect, kind: Kind) -> String {
    match (dialect == Dialect::Sns, kind) {
        (true, Kind::AccessDenied) => "AuthorizationError".into(),
        (true, Kind::InvalidParameterValue | Kind::MissingParameter | Kind::InvalidMessageContents) => {
            "InvalidParameter".into()
        }
        (true, Kind::RequestThrottled) => "Throttled".into(),
        (true, Kind::ResourceNotFoundException) => "ResourceNotFound".into(),
        (false, Kind::QueueDoesNotExist) => "AWS.SimpleQueueService.NonExistentQueue".into(),
        (false, Kind::QueueNameExists) => "QueueAlreadyExists".into(),
        (
            false,
            Kind::BatchEntryIdsNotDistinct
            | Kind::BatchRequestTooLong
            | Kind::EmptyBatchRequest
            | Kind::InvalidBatchEntryId
            | Kind::MessageNotInflight
            | Kind::TooManyEntriesInBatchRequest
            | Kind::UnsupportedOperation,
        ) => format!("AWS.SimpleQueueService.{kind:?}"),
        _ => format!("{kind:?}"),
    }
}

fn status_of(dialect: Dialect, kind: Kind) -> StatusCode {
    match kind {
        Kind::RequestThrottled if dialect == Dialect::Sns => StatusCode::TOO_MANY_REQUESTS,
        Kind::AccessDenied
        | Kind::InvalidClientTokenId
        | Kind::MissingAuthenticationToken
        | Kind::OverLimit
        | Kind::RequestThrottled
        | Kind::SignatureDoesNotMatch => StatusCode::FORBIDDEN,
        Kind::NotFound | Kind::ReceiptHandleIsInvalid | Kind::ResourceNotFoundException => StatusCode::NOT_FOUND,
        Kind::InternalError => StatusCode::INTERNAL_SERVER_ERROR,
        Kind::ServiceUnavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    }
}
