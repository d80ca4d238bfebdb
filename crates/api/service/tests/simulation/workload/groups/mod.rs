//! Consumer groups: members that share the partitions of all topics, as sessions of the gRPC front do, and for each group
//! an operator that checks its offsets and sometimes moves them back.
//!
//! Invariant: seeks only go back, so every group has to read every record.

mod joining;
mod member;
mod mischief;
mod operator;
mod reading;

use std::cell::Cell;
use std::rc::Rc;

use highwater_groups::consumer::{Answer, Command, GroupId, InstanceId};
use highwater_types::ErrorCode;
use member::{End, Member};
use tokio::task::spawn_local;

use super::{Busy, Clients, Leaders, pause};
use crate::front::{Request, Response};
use crate::history::Reply;

/// The number of members of each group. The first member of each group is static.
const SEATS: [u64; 2] = [3, 2];

/// The number of nodes that are tried before the client does something else.
const TRIES: usize = 4;

/// A group, and whether its members have to leave it for good.
#[derive(Clone)]
pub(super) struct KnownGroup {
    number: u32,
    id: GroupId,
    is_over: Rc<Cell<bool>>,
}

impl KnownGroup {
    /// Sends a command to the coordinator. One without an answer may still take effect, but only before any later one.
    async fn ask(&self, leaders: &mut Leaders, command: Command, confirms: bool) -> Reply<Answer> {
        for _ in 0..TRIES {
            let request = Request::Group { group: self.id.clone(), command: command.clone(), confirms };
            match leaders.send(None, request).await {
                Some(Response::Group(answer)) => return Reply::Answer(answer),
                None | Some(Response::Refused { code: ErrorCode::OutcomeUnknown, .. }) => return Reply::Unknown,
                // Trusts the answer and does not retry, which tests that the command really had no effect.
                Some(Response::Refused { code: ErrorCode::ShuttingDown | ErrorCode::DiskFull, .. }) => break,
                Some(_) => pause(&mut leaders.dice, 5..=100).await,
            }
        }
        Reply::NotDone
    }
}

/// Starts one or two groups, with their members.
pub fn run(clients: &Clients) {
    let count = 1 + clients.dice().index(SEATS.len());
    for (number, seats) in (0..).zip(SEATS).take(count) {
        let id = GroupId::new(&format!("group-{number}")).unwrap();
        let group = KnownGroup { number, id, is_over: Rc::default() };
        spawn_local(operator::run(clients.clone(), group.clone(), Busy::new(&clients.in_groups)));
        for seat in 0..seats {
            spawn_local(sit(clients.clone(), group.clone(), seat, Busy::new(&clients.in_groups)));
        }
    }
}

/// Runs one member after another on a seat.
async fn sit(clients: Clients, group: KnownGroup, seat: u64, _busy: Busy) {
    let mut dice = clients.dice();
    let instance = (seat == 0).then(|| InstanceId::new(&format!("static-{}", group.number)).unwrap());
    let mut ghost = None;
    while !group.is_over.get() {
        let mut member = Member::new(clients.clone(), group.clone(), seat, instance.clone(), ghost.take());
        let end = member.live().await;
        crate::trace::note!("member {} of group {}: ends, {end:?}", member.reader, group.number);
        ghost = member.into_ghost(end);
        if !matches!(end, End::Left) || !group.is_over.get() {
            pause(&mut dice, 20..=1_500).await;
        }
    }
}
