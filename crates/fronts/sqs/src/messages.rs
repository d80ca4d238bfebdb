//! The actions on the messages of a queue, and their batches.

use futures_util::future::BoxFuture;
use md5::{Digest as _, Md5};
use uuid::Uuid;

use crate::answer::Answer;
use crate::attributes;
use crate::batch::Batch;
use crate::names::Names;
use crate::operations::{Account, Attributes, Message, NewMessage, Receive, ReceivedMessage, Result, Sent, SqsError};
use crate::params::Params;
use crate::request::Request;

const ATTRIBUTES: Names = Names::flat("MessageAttributes", "MessageAttribute");
const TRACE_HEADER: &str = "AWSTraceHeader";

type Action = for<'a> fn(&'a Request, &'a mut Answer) -> BoxFuture<'a, Result<()>>;

pub(crate) fn action(name: &str) -> Option<Action> {
    Some(match name {
        "SendMessage" => |request, out| Box::pin(send(request, out)),
        "SendMessageBatch" => |request, out| Box::pin(send_batch(request, out)),
        "ReceiveMessage" => |request, out| Box::pin(receive(request, out)),
        "DeleteMessage" => |request, _| Box::pin(delete(request)),
        "DeleteMessageBatch" => |request, out| Box::pin(delete_batch(request, out)),
        "ChangeMessageVisibility" => |request, _| Box::pin(change_visibility(request)),
        "ChangeMessageVisibilityBatch" => |request, out| Box::pin(change_visibility_batch(request, out)),
        "PurgeQueue" => |request, _| Box::pin(async { request.sqs.purge(request.queue()?).await }),
        _ => return None,
    })
}

/// The checksums by which a sender verifies what has arrived.
struct Checksums {
    body: [u8; 16],
    attributes: Option<[u8; 16]>,
    system: Option<[u8; 16]>,
}

async fn send(request: &Request, out: &mut Answer) -> Result<()> {
    let (message, checksums) = read_message(request, request.params())?;
    write_stored(out, (request.sqs.send(request.queue()?, message).await?, &checksums));
    Ok(())
}

async fn send_batch(request: &Request, out: &mut Answer) -> Result<()> {
    let batch = read_batch(request, "SendMessageBatchRequestEntry")?;
    let (messages, checksums): (Vec<_>, Vec<_>) =
        batch.entries.iter().map(|entry| read_message(request, *entry)).collect::<Result<_>>()?;
    let results = request.sqs.send_batch(request.queue()?, messages).await?;
    let results = results.into_iter().zip(&checksums).map(|(sent, checksums)| Ok((sent?, checksums))).collect();
    batch.write(out, outcomes("SendMessageBatchResultEntry"), results, write_stored);
    Ok(())
}

fn read_message(request: &Request, params: Params<'_>) -> Result<(NewMessage, Checksums)> {
    let owned = |name| params.text(name).map(|text| text.map(str::to_owned));
    let system = attributes::read(params, Names::flat("MessageSystemAttributes", "MessageSystemAttribute"))?;
    let message = Message {
        body: owned("MessageBody")?.unwrap_or_default(),
        attributes: attributes::read(params, ATTRIBUTES)?,
        group: owned("MessageGroupId")?,
        deduplication_id: owned("MessageDeduplicationId")?,
        trace_header: trace_header(&system)?.or_else(|| request.trace_header.clone()),
    };
    let checksums = Checksums {
        body: Md5::digest(&message.body).into(),
        attributes: attributes::checksum(&message.attributes),
        system: attributes::checksum(&system),
    };
    Ok((NewMessage { message, delay_s: params.number("DelaySeconds")? }, checksums))
}

fn trace_header(system: &Attributes) -> Result<Option<String>> {
    if let Some(name) = system.keys().find(|name| *name != TRACE_HEADER) {
        return Err(SqsError::invalid(format!("Message system attribute name '{name}' is invalid.")));
    }
    let Some(header) = system.get(TRACE_HEADER) else { return Ok(None) };
    if header.data_type != "String" || header.value.is_empty() {
        let text = "Message system attribute 'AWSTraceHeader' must contain a non-empty value of type 'String'.";
        return Err(SqsError::invalid(text));
    }
    Ok(Some(String::from_utf8_lossy(&header.value).into_owned()))
}

fn write_stored(out: &mut Answer, (sent, checksums): (Sent, &Checksums)) {
    write_sent(out, &sent);
    write_checksum(out, "MD5OfMessageBody", Some(checksums.body));
    write_checksum(out, "MD5OfMessageAttributes", checksums.attributes);
    write_checksum(out, "MD5OfMessageSystemAttributes", checksums.system);
}

pub(crate) fn write_sent(out: &mut Answer, sent: &Sent) {
    write_id(out, sent);
    out.optional("SequenceNumber", sequence_number(sent).as_deref());
}

fn write_id(out: &mut Answer, sent: &Sent) {
    out.text("MessageId", sent.id.hyphenated().encode_lower(&mut Uuid::encode_buffer()));
}

/// Returns twenty digits, as Amazon does, so that the numbers also rise when they are compared as text.
fn sequence_number(sent: &Sent) -> Option<String> {
    sent.sequence.map(|sequence| format!("{sequence:020}"))
}

fn write_checksum(out: &mut Answer, name: &str, checksum: Option<[u8; 16]>) {
    if let Some(checksum) = checksum {
        // This form of a UUID is just its 32 hexadecimal digits, and needs no allocation.
        out.text(name, Uuid::from_bytes(checksum).simple().encode_lower(&mut Uuid::encode_buffer()));
    }
}

async fn receive(request: &Request, out: &mut Answer) -> Result<()> {
    let params = request.params();
    let asked = Receive {
        attempt_id: params.text("ReceiveRequestAttemptId")?,
        max: params.number("MaxNumberOfMessages")?,
        visibility_s: params.number("VisibilityTimeout")?,
        wait_s: params.number("WaitTimeSeconds")?,
    };
    let patterns = params.texts(Names::flat("MessageAttributeNames", "MessageAttributeName"))?;
    let mut system = params.texts(Names::flat("MessageSystemAttributeNames", "MessageSystemAttributeName"))?;
    system.extend(params.texts(Names::flat("AttributeNames", "AttributeName"))?);
    let (messages, permit) = request.sqs.receive(request.queue()?, asked).await?;
    // Programs test for the member, which Amazon leaves out when there are no messages.
    let Some(permit) = permit.filter(|_| !messages.is_empty()) else { return Ok(()) };
    out.reserve(messages.len(), permit);
    out.list(Names::flat("Messages", "Message"), messages, |out, mut received| {
        let message = &mut received.message;
        write_id(out, &received.sent);
        out.text("ReceiptHandle", &received.receipt);
        write_checksum(out, "MD5OfBody", Some(Md5::digest(&message.body).into()));
        out.text("Body", &message.body);
        message.attributes.retain(|name, _| patterns.iter().any(|pattern| attributes::selects(pattern, name)));
        if !message.attributes.is_empty() {
            write_checksum(out, "MD5OfMessageAttributes", attributes::checksum(&message.attributes));
            attributes::write(out, ATTRIBUTES, &message.attributes);
        }
        if !system.is_empty() {
            write_system_attributes(out, received, &system, request.sqs.account());
        }
    });
    Ok(())
}

fn write_system_attributes(out: &mut Answer, received: ReceivedMessage, wanted: &[&str], account: &Account) {
    let all = [
        ("SenderId", received.sender.or_else(|| Some(account.id.to_string()))),
        ("SentTimestamp", Some(received.sent_at.as_ms().to_string())),
        ("ApproximateReceiveCount", Some(received.receives.to_string())),
        ("ApproximateFirstReceiveTimestamp", Some(received.first_received_at.as_ms().to_string())),
        ("SequenceNumber", sequence_number(&received.sent)),
        ("MessageGroupId", received.message.group),
        ("MessageDeduplicationId", received.message.deduplication_id),
        (TRACE_HEADER, received.message.trace_header),
        ("DeadLetterQueueSourceArn", received.source.map(|queue| account.arn("sqs", &queue))),
    ];
    let selected = all.iter().filter(|(name, _)| wanted.contains(&"All") || wanted.contains(name));
    let mut present = selected.filter_map(|(name, value)| Some((*name, value.as_deref()?))).peekable();
    if present.peek().is_some() {
        out.pairs(Names::flat("Attributes", "Attribute"), present, Answer::text);
    }
}

async fn delete(request: &Request) -> Result<()> {
    request.sqs.delete(request.queue()?, &[read_receipt(request.params())?]).await?.into_iter().collect()
}

async fn delete_batch(request: &Request, out: &mut Answer) -> Result<()> {
    let batch = read_batch(request, "DeleteMessageBatchRequestEntry")?;
    let receipts = batch.entries.iter().copied().map(read_receipt).collect::<Result<Vec<_>>>()?;
    let results = request.sqs.delete(request.queue()?, &receipts).await?;
    batch.write(out, outcomes("DeleteMessageBatchResultEntry"), results, |_, ()| {});
    Ok(())
}

async fn change_visibility(request: &Request) -> Result<()> {
    request.sqs.change_visibility(request.queue()?, &[read_change(request.params())?]).await?.into_iter().collect()
}

async fn change_visibility_batch(request: &Request, out: &mut Answer) -> Result<()> {
    let batch = read_batch(request, "ChangeMessageVisibilityBatchRequestEntry")?;
    // In a batch the timeout is optional, so an SDK may leave out a 0.
    let read = |entry: &Params<'_>| entry.number("VisibilityTimeout").map(Option::unwrap_or_default);
    let changes =
        batch.entries.iter().map(|entry| Ok((read_receipt(*entry)?, read(entry)?))).collect::<Result<Vec<_>>>()?;
    let results = request.sqs.change_visibility(request.queue()?, &changes).await?;
    batch.write(out, outcomes("ChangeMessageVisibilityBatchResultEntry"), results, |_, ()| {});
    Ok(())
}

fn read_receipt(params: Params<'_>) -> Result<&str> {
    params.required("ReceiptHandle")
}

fn read_change(params: Params<'_>) -> Result<(&str, i64)> {
    let timeout_s = params.number("VisibilityTimeout")?.ok_or_else(|| SqsError::missing("VisibilityTimeout"))?;
    Ok((read_receipt(params)?, timeout_s))
}

fn read_batch<'a>(request: &'a Request, entry: &'static str) -> Result<Batch<'a>> {
    Batch::read(request.params(), Names::flat("Entries", entry), entry)
}

const fn outcomes(entry: &'static str) -> [Names; 2] {
    [Names::flat("Successful", entry), Names::flat("Failed", "BatchResultErrorEntry")]
}
