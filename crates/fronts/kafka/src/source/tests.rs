//! The answers of Kafka 4.4 to each call, as they are and with any damage.

use bytes::Bytes;
use highwater_golden::hex;
use highwater_net::Stream;
use highwater_service::mirrors::{Bound, FetchLimits, Place, SourceGroup};
use highwater_types::Offset;
use proptest::prelude::*;
use proptest::sample::Index;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;

use super::*;

/// The answer to `ApiVersions`, and those to the calls in the order of [`ask`], without their lengths and correlation ids.
fn answers() -> Vec<Vec<u8>> {
    include_str!("fixtures/answers.hex").split_terminator("--\n").map(hex::decode).collect()
}

/// Makes a call, and returns the number of good results that it has for its one topic, partition or group.
async fn ask(broker: &mut Connection, call: usize) -> SourceResult<usize> {
    fn good<T>(results: &[SourceResult<T>]) -> usize {
        assert_eq!(results.len(), 1);
        results.iter().flatten().count()
    }
    let id = Some(highwater_types::TopicId::from_bytes([7; 16]));
    let (topic, place) =
        (["orders".to_owned()], Place { topic: "orders".to_owned(), id, partition: 0, ..Place::default() });
    let limits = FetchLimits { bytes: 1 << 20, wait: std::time::Duration::ZERO };
    let group = SourceGroup { is_share: matches!(call, 9 | 10), ..SourceGroup::default() };
    Ok(match call {
        1 => broker.layout(None).await?.topics.get("orders").into_iter().flatten().count(),
        2 => good(&broker.offsets(Bound::End, &[place]).await?),
        3 => good(&broker.fetch(&[(place, Offset::ZERO)], limits).await?),
        4 => good(&broker.sizes(&[place]).await?),
        5 => good(&broker.settings(&topic).await?),
        6 => broker.groups().await?.len(),
        7 => broker.positions(&group, true).await??.len(),
        8 => broker.rules().await??.len(),
        9 => broker.positions(&group, true).await??.iter().filter(|it| it.unfinished == Some(60)).count(),
        10 | 11 => broker.members(&group).await??.iter().filter(|it| it.topics.contains(&"mails".to_owned())).count(),
        _ => broker.ask_as_standby(Bytes::new()).await?.len(),
    })
}

/// Makes a call to a broker that sends these bytes, and then ends the connection.
fn exchange(sent: &[u8], call: usize, login: &SourceLogin) -> SourceResult<usize> {
    tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap().block_on(async {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        theirs.write_all(sent).await.unwrap();
        theirs.shutdown().await.unwrap();
        ask(&mut Connection::greet(Stream::local(ours), login).await?, call).await
    })
}

fn framed<'a>(answers: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<u8> {
    let frame = |(correlation, answer): (u32, &Vec<u8>)| {
        [&(u32::try_from(answer.len()).unwrap() + 4).to_be_bytes(), &correlation.to_be_bytes(), &answer[..]].concat()
    };
    (1..).zip(answers).flat_map(frame).collect()
}

#[test]
fn each_answer_is_read_and_no_beginning_of_one_is() {
    let (answers, login) = (answers(), SourceLogin::default());
    for call in 1..answers.len() {
        let sent = framed([&answers[0], &answers[call]]);
        assert_eq!(exchange(&sent, call, &login), Ok(1), "call {call}");
        assert_eq!(exchange(&sent[..sent.len() - 1], call, &login).unwrap_err().kind, Trouble::Unreachable);
    }
}

#[test]
fn a_group_that_the_classic_call_reports_as_dead_is_described_by_the_newer_one() {
    let mut sent = vec![answers().swap_remove(0)];
    sent.extend(include_str!("fixtures/consumer_group.hex").split_terminator("--\n").map(hex::decode));
    assert_eq!(exchange(&framed(&sent), 11, &SourceLogin::default()), Ok(1));
}

#[test]
fn a_length_or_a_count_that_no_broker_would_send_is_refused() {
    let (greeting, login) = (answers().swap_remove(0), SourceLogin::default());
    let error = |sent: &[u8]| exchange(sent, 6, &login).unwrap_err().text;
    assert!(error(&[0x15, 3, 3, 0, 2, 2, 80]).contains("uses TLS"));
    assert!(error(b"HTTP/1.1 400 Bad Request").contains("no broker would"));
    assert!(error(&[&framed([&greeting])[..], &[0x7f, 0, 0, 0]].concat()).contains("no broker would"));
    assert!(error(&framed([&greeting, &vec![0, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff]])).contains("cannot be decoded"));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases * 20, ..ProptestConfig::default() })]

    #[test]
    fn no_damage_to_an_answer_causes_a_panic(
        call in 1..=12_usize,
        damage in prop::collection::vec((any::<Index>(), 0..5_usize, prop::collection::vec(odd_byte(), 0..5)), 1..5),
        is_greeting in prop::bool::weighted(0.1),
    ) {
        let all = answers();
        let mut answers = [all[0].clone(), all[call.min(all.len() - 1)].clone()];
        let damaged = &mut answers[usize::from(!is_greeting)];
        for (at, removed, added) in damage {
            let at = at.index(damaged.len() + 1);
            damaged.splice(at..damaged.len().min(at + removed), added);
        }
        let _any_result = exchange(&framed(&answers), call, &SourceLogin::default());
    }
}

proptest! {
    #[test]
    fn no_challenge_completes_a_login_without_the_password(challenge in "(r=[a-z]{0,4},)?(s=[A-Z=]{0,4},)?(i=-?[0-9]{0,12})?.{0,4}") {
        let [mechanism, user, password] = ["SCRAM-SHA-256", "ann", "secret"].map(str::to_owned);
        let length = u32::try_from(challenge.len()).unwrap().to_be_bytes();
        let step = [&[0, 0, 0xff, 0xff], &length, challenge.as_bytes(), &[0; 8]].concat();
        let sent = framed([&answers()[0], &vec![0; 6], &step, &step]);
        let error = exchange(&sent, 6, &SourceLogin { mechanism, user, password, ..SourceLogin::default() }).unwrap_err();
        prop_assert_eq!(error.kind, Trouble::Login);
    }
}

/// Prefers the values that lengths and counts have at their limits.
fn odd_byte() -> impl Strategy<Value = u8> {
    prop_oneof![prop::sample::select(&[0, 1, 2, 0x7f, 0x80, 0xff][..]), any::<u8>()]
}
