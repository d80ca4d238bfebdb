//! Tests of the timer, step by step.
#![allow(clippy::disallowed_methods, reason = "any start time will do")]

use super::*;

const ME: NodeId = NodeId::new(1);
const OTHERS: [NodeId; 2] = [NodeId::new(2), NodeId::new(3)];
const IDLE: IdleState = IdleState { term: Term::new(4), last: LogIndex::new(9) };

fn leads(idle: Option<IdleState>) -> Role {
    Role::Leader { others: OTHERS.to_vec(), behind: Vec::new(), idle, quorum_age: Some(Duration::from_millis(150)) }
}

fn follows(rank: u32) -> Role {
    Role::Follower { leader: ME, term: IDLE.term, idle: Some(IDLE), rank: Some(rank) }
}

fn after(start: Instant, ms: u64) -> Instant {
    start + Duration::from_millis(ms)
}

/// Returns a leader that became quiet, and the time when it did.
fn quiet(start: Instant) -> (ElectionTimer, Instant) {
    let mut timer = ElectionTimer::default();
    timer.check(&leads(Some(IDLE)), start, 0);
    let now = after(start, 1_000);
    OTHERS.into_iter().for_each(|node| timer.heartbeat_answered(node, IDLE, now, true));
    assert_eq!(timer.check(&leads(Some(IDLE)), now, 0), Action::Nothing);
    assert!(timer.is_quiet(start));
    (timer, now)
}

/// Returns the times, in milliseconds, at which a replica campaigns while its role stays the same.
fn campaigns(mut timer: ElectionTimer, role: &Role, start: Instant, seed: u64) -> Vec<u64> {
    let mut times = Vec::new();
    for ms in (0..3_000).step_by(50) {
        if let Action::Campaign(_) = timer.check(role, after(start, ms), seed) {
            timer.begin_campaign(IDLE.term, after(start, ms), seed);
            times.push(ms);
        }
    }
    times
}

#[tokio::test]
async fn a_leader_is_quiet_once_a_majority_agrees_and_only_as_long_as_it_does() {
    let start = Instant::now();
    let mut timer = ElectionTimer::default();
    assert_eq!(timer.check(&leads(Some(IDLE)), start, 0), Action::Heartbeat);
    assert_eq!(timer.idle_state(), None, "it may have just begun");
    let calm = after(start, 1_000);
    assert_eq!(timer.check(&leads(Some(IDLE)), calm, 0), Action::Heartbeat);
    assert_eq!(timer.idle_state(), Some(IDLE));
    assert!(!timer.is_quiet(start), "no member has agreed");
    timer.heartbeat_answered(OTHERS[0], IDLE, calm, true);
    assert_eq!(timer.check(&leads(Some(IDLE)), after(start, 1_300), 0), Action::Nothing);
    assert!(timer.is_quiet(start), "the other member may be down");
    assert_eq!(timer.check(&leads(Some(IDLE)), after(start, 2_990), 0), Action::Nothing);
    let action = timer.check(&leads(Some(IDLE)), after(start, 3_000), 0);
    assert_eq!(action, Action::Heartbeat, "it did not agree again in time");
}

#[tokio::test]
async fn a_leader_with_work_sends_heartbeats_and_no_pulse() {
    let start = Instant::now();
    let mut timer = ElectionTimer::default();
    let beats = (0..10).map(|number| timer.check(&leads(None), after(start, number * 100), 0));
    let beats: Vec<_> = beats.map(|action| action == Action::Heartbeat).collect();
    assert_eq!(beats, [true, false].repeat(5));
    assert_eq!(timer.idle_state(), None);
    let alone = Role::Leader { others: Vec::new(), behind: Vec::new(), idle: Some(IDLE), quorum_age: None };
    assert_eq!(timer.check(&alone, after(start, 9_000), 0), Action::Nothing, "it has no peers");
}

#[tokio::test]
async fn a_member_that_disagrees_wakes_the_leader_at_once() {
    let (mut timer, now) = quiet(Instant::now());
    timer.heartbeat_answered(OTHERS[1], IDLE, now, false);
    assert_eq!(timer.check(&leads(Some(IDLE)), now, 0), Action::Heartbeat);
}

#[tokio::test]
async fn a_member_whose_acknowledgement_was_lost_is_asked_again_once_it_agrees() {
    let (mut timer, now) = quiet(Instant::now());
    let role = Role::Leader { others: OTHERS.to_vec(), behind: vec![OTHERS[1]], idle: Some(IDLE), quorum_age: None };
    timer.agreed.remove(&OTHERS[1]);
    timer.heartbeat_answered(OTHERS[0], IDLE, now, true);
    assert_eq!(timer.check(&role, now, 0), Action::Nothing, "it may be down");
    timer.heartbeat_answered(OTHERS[1], IDLE, now, true);
    assert_eq!(timer.check(&role, now, 0), Action::Heartbeat);
    timer.check(&leads(Some(IDLE)), now, 0);
    assert!(timer.is_quiet(now));
}

#[tokio::test]
async fn an_agreement_about_an_older_end_does_not_count() {
    let (mut timer, now) = quiet(Instant::now());
    let newer = IdleState { last: IDLE.last.next(), ..IDLE };
    assert_eq!(timer.check(&leads(Some(newer)), now, 0), Action::Heartbeat);
    timer.heartbeat_answered(OTHERS[0], IDLE, now, true);
    assert_eq!((timer.agreed_at(OTHERS[0]), timer.idle_state()), (None, None));
}

#[tokio::test]
async fn the_first_write_after_a_quiet_time_renews_the_lease_before() {
    let (mut timer, now) = quiet(Instant::now());
    assert!(timer.begin_write(now));
    assert_eq!(timer.check(&leads(Some(IDLE)), now, 0), Action::Heartbeat, "an entry was just written");
    assert!(!timer.begin_write(now), "the core heard from a majority in the meantime");
    let (mut timer, now) = quiet(Instant::now());
    let unheard = Role::Leader {
        others: OTHERS.to_vec(),
        behind: Vec::new(),
        idle: None,
        quorum_age: Some(Duration::from_secs(9)),
    };
    timer.check(&unheard, now, 0);
    assert!(timer.begin_write(now), "the lease is not renewed yet");
    timer.lease_renewed();
    assert!(!timer.begin_write(now));
}

#[tokio::test]
async fn an_answer_to_a_pulse_from_before_a_write_does_not_make_it_quiet() {
    let (mut timer, now) = quiet(Instant::now());
    timer.begin_write(after(now, 10));
    timer.heartbeat_answered(OTHERS[0], IDLE, now, true);
    assert_eq!(timer.agreed_at(OTHERS[0]), None);
}

#[tokio::test]
async fn followers_campaign_one_after_the_other_when_their_leader_falls_silent() {
    let start = Instant::now();
    for (rank, pulse_ms, append_ms) in [(0, 800, 900), (1, 1_050, 1_150)] {
        let mut pulsed = ElectionTimer::default();
        assert!(pulsed.heartbeat_received(&follows(rank), ME, IDLE, start));
        assert_eq!(campaigns(pulsed, &follows(rank), start, 7).first(), Some(&pulse_ms));
        let mut fed = ElectionTimer::default();
        fed.append_accepted(ME, IDLE.term, start);
        assert_eq!(campaigns(fed, &follows(rank), start, 7).first(), Some(&append_ms));
        assert_eq!(
            campaigns(ElectionTimer::default(), &follows(rank), start, 7).first(),
            Some(&append_ms),
            "as if just heard"
        );
        let nobody = Role::Leaderless { rank };
        assert_eq!(
            campaigns(ElectionTimer::default(), &nobody, start, 7).first(),
            Some(&(500 + 250 * u64::from(rank)))
        );
    }
}

#[tokio::test]
async fn campaigns_that_fail_are_repeated_out_of_step() {
    let start = Instant::now();
    let [one, other] =
        [3, 4].map(|seed| campaigns(ElectionTimer::default(), &Role::Leaderless { rank: 0 }, start, seed));
    assert!(one.len() >= 3 && other.len() >= 3 && one != other, "{one:?} {other:?}");
    assert!(one.windows(2).all(|pair| (400..=800).contains(&(pair[1] - pair[0]))), "{one:?}");
}

#[tokio::test]
async fn a_replica_without_a_vote_never_campaigns() {
    let start = Instant::now();
    let learner = Role::Follower { leader: ME, term: IDLE.term, idle: None, rank: None };
    assert!(campaigns(ElectionTimer::default(), &learner, start, 7).is_empty());
    assert!(campaigns(ElectionTimer::default(), &Role::Observer, start, 7).is_empty());
    assert!(campaigns(ElectionTimer::default(), &leads(None), start, 7).is_empty());
}

#[tokio::test]
async fn a_follower_agrees_to_what_it_has_and_to_its_leader_only() {
    let now = Instant::now();
    let mut timer = ElectionTimer::default();
    let behind = Role::Follower { leader: ME, term: IDLE.term, idle: None, rank: Some(0) };
    assert!(!timer.heartbeat_received(&behind, ME, IDLE, now), "something is not committed here");
    let (newer_term, newer_end) =
        (IdleState { term: Term::new(5), ..IDLE }, IdleState { last: IDLE.last.next(), ..IDLE });
    for (from, said) in [(OTHERS[1], IDLE), (ME, newer_term), (ME, newer_end)] {
        assert!(!timer.heartbeat_received(&follows(0), from, said, now));
    }
    assert!(!timer.heartbeat_received(&Role::Leaderless { rank: 0 }, ME, IDLE, now));
    assert!(!timer.heartbeat_received(&leads(Some(IDLE)), OTHERS[0], IDLE, now));
    assert!(!timer.refuses_candidate(OTHERS[1], now));
}

#[tokio::test]
async fn a_follower_vouches_for_a_leader_that_it_hears_until_that_one_gives_up() {
    let now = Instant::now();
    let mut timer = ElectionTimer::default();
    assert!(timer.heartbeat_received(&follows(0), ME, IDLE, now));
    assert!(timer.refuses_candidate(OTHERS[1], after(now, 599)));
    assert!(!timer.refuses_candidate(ME, now), "the leader itself may ask");
    assert!(!timer.refuses_candidate(OTHERS[1], after(now, 600)));
    timer.forget_leader();
    assert!(!timer.refuses_candidate(OTHERS[1], now));
}

#[tokio::test]
async fn the_word_of_an_older_leader_does_not_hold_for_the_next() {
    let start = Instant::now();
    let mut timer = ElectionTimer::default();
    let late = after(start, 5_000);
    assert!(timer.heartbeat_received(&follows(0), ME, IDLE, start));
    let next = Role::Follower { leader: OTHERS[0], term: Term::new(5), idle: None, rank: Some(0) };
    assert_eq!(timer.check(&next, late, 0), Action::Nothing, "the new leader became known just now");
    assert_eq!(campaigns(timer, &next, late, 7).first(), Some(&900));
}

#[tokio::test]
async fn a_campaign_stays_due_until_it_begins_and_is_open_until_a_leader_makes_contact() {
    let start = Instant::now();
    let mut timer = ElectionTimer::default();
    timer.append_accepted(ME, IDLE.term, start);
    for overdue_ms in [0, 100] {
        let Action::Campaign(due) = timer.check(&follows(0), after(start, 900 + overdue_ms), 0) else { unreachable!() };
        assert_eq!((due.leader, due.overdue, due.was_idle), (Some(ME), Duration::from_millis(overdue_ms), false));
    }
    let began = after(start, 1_000);
    timer.begin_campaign(IDLE.term, began, 0);
    assert!(timer.open_campaign(after(began, 100)).is_some());
    assert!(timer.open_campaign(began + CAMPAIGN_TIMEOUT).is_none());
    timer.append_accepted(ME, IDLE.term, after(began, 50));
    assert!(timer.open_campaign(after(began, 100)).is_none());
}

#[tokio::test]
async fn a_leader_without_a_lease_makes_way_only_if_its_next_heartbeats_fail_too() {
    let start = Instant::now();
    let mut timer = ElectionTimer::default();
    assert!(timer.defends_leadership(start));
    assert!(!timer.defends_leadership(start + DEFENCE));
    timer.check(&leads(None), start + DEFENCE, 0);
    assert!(timer.defends_leadership(start + 5 * DEFENCE), "a majority has answered in between");
}
