//! Makes every call of Redis's streams that a release knows, through each node of a cluster with two versions.

use highwater_tests::chaos::Scene;
use highwater_tests::resp::{Client, Value};

use super::TIMEOUT;

/// Three keys, which the three nodes lead.
const KEYS: [&str; 3] = ["mixed-a", "mixed-b", "mixed-c"];

/// Commands with their answers, in which `_` stands for any one word. `$K` is the key, and `$T` the time of this round's ids.
/// The stream is empty at the end.
const DIALOGUE: &[(&str, &str)] = &[
    ("XGROUP CREATE $K g $ MKSTREAM", "OK"),
    ("XADD $K $T-1 f a", "$T-1"),
    ("XADD $K $T-2 f b", "$T-2"),
    ("XADD $K $T-3 f c", "$T-3"),
    ("XADD $K $T-3 f c", "ERR"),
    ("XLEN $K", "3"),
    ("XRANGE $K $T-2 +", "$T-2 f b $T-3 f c"),
    ("XREAD COUNT 1 STREAMS $K $T-1", "$K $T-2 f b"),
    ("XREAD BLOCK 20 STREAMS $K $", "nil"),
    ("XGROUP CREATECONSUMER $K g one", "1"),
    ("XGROUP CREATECONSUMER $K g one", "0"),
    ("XREADGROUP GROUP g one STREAMS $K >", "$K $T-1 f a $T-2 f b $T-3 f c"),
    ("XREADGROUP GROUP g one BLOCK 20 STREAMS $K >", "nil"),
    ("XREADGROUP GROUP g one COUNT 1 STREAMS $K 0", "$K $T-1 f a"),
    ("XACK $K g $T-1 $T-9", "1"),
    ("XAUTOCLAIM $K g two 0 0 COUNT 1", "$T-3 $T-2 f b"),
    ("XPENDING $K g", "2 $T-2 $T-3 one 1 two 1"),
    ("XINFO GROUPS $K", "name g consumers 2 pending 2 last-delivered-id $T-3 entries-read _ lag 0"),
    ("XGROUP DELCONSUMER $K g two", "1"),
    ("XGROUP SETID $K g $", "OK"),
    ("XGROUP DESTROY $K g", "1"),
    ("XDEL $K $T-2", "1"),
    ("XTRIM $K MAXLEN 0", "2"),
    ("XSETID $K $T-1", "ERR"),
    ("XSETID $K $T-5", "OK"),
    ("EXPIRE $K 1000", "1"),
    ("PERSIST $K", "1"),
    ("SET $K.lock token NX PX 1", "OK"),
    ("ZADD $K.set 1 low 2 high", "2"),
    ("TYPE $K.set", "zset"),
    ("ZCOUNT $K.set 2 9", "1"),
    ("ZPOPMIN $K.set 2", "low 1 high 2"),
];

/// Returns the words of an answer, without its structure. An error is only its code.
fn words(value: &Value) -> Vec<String> {
    match value {
        Value::Nil => vec!["nil".to_owned()],
        Value::Text(text) => vec![text.clone()],
        Value::Error(text) => text.split(' ').take(1).map(str::to_owned).collect(),
        Value::Number(number) => vec![number.to_string()],
        Value::Items(items) => items.iter().flat_map(words).collect(),
    }
}

async fn connect(scene: &Scene, node: u64) -> Client {
    let stream = tokio::net::TcpStream::connect(scene.cluster.redis_address(node)).await;
    Client::over(stream.expect("the port is open"), TIMEOUT)
}

/// `step` has to be higher than at the last call, because the ids of a stream only rise.
pub(super) async fn work_through_every_node(scene: &Scene, step: u64) {
    let mut subscriber = connect(scene, 3).await;
    subscriber.call(&["SUBSCRIBE", &format!("step-{step}")]).await.expect("an answer");
    for node in 1..=3 {
        let mut client = connect(scene, node).await;
        let time = (step * 10 + node).to_string();
        for key in KEYS {
            for (command, wanted) in DIALOGUE {
                let [command, wanted] = [command, wanted].map(|text| text.replace("$K", key).replace("$T", &time));
                check(&mut client, node, &command, &wanted).await;
            }
        }
        check(&mut client, node, &format!("PUBLISH step-{step} news"), "1").await;
        check(&mut client, node, &format!("PUBSUB NUMSUB step-{step}"), "_ 1").await;
    }
}

async fn check(client: &mut Client, node: u64, command: &str, wanted: &str) {
    let answer = client.call(&command.split(' ').collect::<Vec<_>>()).await.expect("an answer");
    let got = words(&answer);
    let wanted: Vec<_> = wanted.split(' ').collect();
    let is_equal =
        got.len() == wanted.len() && got.iter().zip(&wanted).all(|(got, wanted)| got == wanted || *wanted == "_");
    assert!(is_equal, "{command} through node {node}: {answer:?} instead of {wanted:?}");
}
