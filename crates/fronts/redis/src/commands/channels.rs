//! The commands that subscribe to channels, and count subscribers.

use bytes::Bytes;
use highwater_service::broadcast::{Kind, NAME_BYTES_MAX, Subscriber};

use super::Call;
use crate::args::Keyword;
use crate::error::{Error, Result};
use crate::glob;

const FORMS: [&str; 5] = [
    "PUBSUB CHANNELS [pattern]",
    "PUBSUB NUMSUB [channel ...]",
    "PUBSUB NUMPAT",
    "PUBSUB SHARDCHANNELS [pattern]",
    "PUBSUB SHARDNUMSUB [channel ...]",
];

fn kind_of(command: &str) -> Kind {
    match command {
        "psubscribe" | "punsubscribe" => Kind::Pattern,
        "ssubscribe" | "sunsubscribe" => Kind::Separate,
        _ => Kind::Channel,
    }
}

/// Returns the number of subscriptions of another kind that the answers for a kind include.
fn others(subscriber: &Subscriber, kind: Kind) -> usize {
    match kind {
        Kind::Channel => subscriber.count(Kind::Pattern),
        Kind::Pattern => subscriber.count(Kind::Channel),
        Kind::Separate => 0,
    }
}

/// One refusal is the only answer, so the command then subscribes to nothing.
pub(super) async fn subscribe(Call { name: command, args, client, peer }: Call<'_>) -> Result<()> {
    let kind = kind_of(command);
    let names: Vec<Bytes> = args.clone().map(|name| args.shared(name)).collect();
    let subscriber = peer.subscriber.get_or_insert_with(|| client.broadcast().subscriber(glob::matches));
    let counts = subscriber.subscribe(kind, &names, glob::fixed_start).await?;
    for (name, count) in names.iter().zip(counts) {
        peer.reply.push(3).bulk(command).bulk(name).integer(count + others(subscriber, kind));
    }
    Ok(())
}

pub(super) async fn unsubscribe(Call { name: command, args, client, peer }: Call<'_>) -> Result<()> {
    // Their publishers were told that this connection has got them.
    peer.write_notices(usize::MAX)?;
    let kind = kind_of(command);
    let subscriber = peer.subscriber.get_or_insert_with(|| client.broadcast().subscriber(glob::matches));
    let mut names: Vec<Bytes> = args.clone().map(|name| args.shared(name)).collect();
    if names.is_empty() {
        names = subscriber.names(kind);
    }
    if names.is_empty() {
        peer.reply.push(3).bulk(command).null().integer(others(subscriber, kind));
    }
    let counts = subscriber.unsubscribe(kind, &names).await;
    for (name, count) in names.iter().zip(counts) {
        peer.reply.push(3).bulk(command).bulk(name).integer(count + others(subscriber, kind));
    }
    Ok(())
}

pub(super) async fn count(mut call: Call<'_>) -> Result<()> {
    let (word, broadcast) = (call.args.word()?, call.client.broadcast());
    let subcommand = Keyword::of(word);
    let kind = if subcommand.as_str().starts_with("shard") { Kind::Separate } else { Kind::Channel };
    match subcommand.as_str() {
        name @ ("channels" | "shardchannels") => {
            let pattern = call.expect(name, ..=1).map(|()| call.args.next().unwrap_or(b"*"))?;
            if pattern.len() > NAME_BYTES_MAX {
                return Err("ERR the pattern is longer than the longest name of a channel".into());
            }
            let names: Vec<_> = broadcast.subscribers(kind, None).await?.into_keys().collect();
            let names = call.client.select(names, pattern, glob::matches).await;
            call.reply().list(&names, |reply, name| reply.bulk(name));
        }
        "numsub" | "shardnumsub" => {
            let names: Vec<Bytes> = call.args.clone().map(|name| call.args.shared(name)).collect();
            let counts = broadcast.subscribers(kind, Some(names.clone())).await?;
            let reply = call.reply().array(2 * names.len());
            names.iter().fold(reply, |reply, name| reply.bulk(name).integer(counts.get(name).copied().unwrap_or(0)));
        }
        name @ "numpat" => {
            call.expect(name, ..=0)?;
            call.reply().integer(broadcast.subscribers(Kind::Pattern, None).await?.len());
        }
        "help" => call.help(&FORMS),
        _ => return Err(Error::subcommand(call.name, word)),
    }
    Ok(())
}
