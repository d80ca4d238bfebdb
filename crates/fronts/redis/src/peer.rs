//! The state of a connection between its commands, and the way of a command: its checks, a transaction, and its handler.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use highwater_service::broadcast::{Kind, Subscriber};
use highwater_service::{Client, Guest, RequestHead, Session};

use crate::args::Args;
use crate::codec::Command;
use crate::commands::{Call, Run, Spec, spec_of, writes};
use crate::error::{Error, Result};
use crate::limits::TRANSACTION;
use crate::reply::Reply;
use crate::roster::{Details, Enrolment};

/// The commands that a subscriber may send in RESP2, where their answers look like messages.
const OF_SUBSCRIBERS: [&str; 9] =
    ["subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe", "ping", "quit", "reset"];

/// The commands since `MULTI`.
#[derive(Default)]
pub(crate) struct Transaction {
    commands: Vec<Command>,
    words: usize,
    bytes: usize,
    /// True if one was refused.
    is_spoiled: bool,
}

pub(crate) struct Peer {
    pub(crate) enrolment: Enrolment,
    pub(crate) guest: Guest,
    /// `None` until the client logs in, unless it needs no login.
    pub(crate) session: Option<Session>,
    /// Counts the changes of the session.
    pub(crate) logins: u64,
    pub(crate) name: String,
    pub(crate) library: [String; 2],
    pub(crate) database: i64,
    pub(crate) subscriber: Option<Subscriber>,
    pub(crate) transaction: Option<Transaction>,
    /// The number of commands of a transaction that are still to be carried out.
    exec_left: usize,
    /// True while a read waits for entries, and so may be dropped.
    pub(crate) is_blocked: Arc<AtomicBool>,
    pub(crate) has_quit: bool,
    pub(crate) reply: Reply,
}

impl Peer {
    pub(crate) fn new(guest: Guest, enrolment: Enrolment) -> Self {
        let peer = Self {
            enrolment,
            session: guest.login_without_password(),
            guest,
            logins: 0,
            name: String::new(),
            library: Default::default(),
            database: 0,
            subscriber: None,
            transaction: None,
            exec_left: 0,
            is_blocked: Arc::default(),
            has_quit: false,
            reply: Reply::default(),
        };
        peer.update_roster();
        peer
    }

    pub(crate) fn id(&self) -> u64 {
        self.enrolment.presence.id
    }

    fn update_roster(&self) {
        let count = |kind| self.subscriber.as_ref().map_or(0, |subscriber| subscriber.count(kind));
        self.enrolment.presence.set_details(Details {
            user: self.session.as_ref().and_then(Session::user).map(str::to_owned),
            name: self.name.clone(),
            library: self.library.clone(),
            database: self.database,
            is_resp3: self.reply.is_resp3,
            subscriptions: [Kind::Channel, Kind::Pattern, Kind::Separate].map(count),
        });
    }

    pub(crate) const fn is_in_exec(&self) -> bool {
        self.exec_left > 0
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.transaction.as_ref().map_or(0, |open| open.bytes + 16 * open.words)
    }

    /// Returns whether the next command is a read, before which earlier answers have to leave.
    pub(crate) fn may_block(&self, commands: &VecDeque<Command>) -> bool {
        let name = commands.front().and_then(|command| command.word(0)?.get(..5));
        !self.reply.bytes.is_empty() && name.is_some_and(|name| name.eq_ignore_ascii_case(b"xread"))
    }

    /// Returns whether every answer has to look like a message of a channel.
    pub(crate) fn only_listens(&self) -> bool {
        let has_any =
            |it: &Subscriber| [Kind::Channel, Kind::Pattern, Kind::Separate].into_iter().any(|kind| it.count(kind) > 0);
        !self.reply.is_resp3 && self.subscriber.as_ref().is_some_and(has_any)
    }

    /// Carries out the first command, or the writes with which the commands begin, and writes the answers.
    pub(crate) async fn step(&mut self, commands: &mut VecDeque<Command>) {
        let (before, was_in_exec) = (commands.len(), self.is_in_exec());
        let written = self.reply.bytes.len();
        if let Err(error) = self.try_step(commands).await {
            self.reply.bytes.truncate(written);
            self.reply.error(&error);
            if let Some(open) = self.transaction.as_mut() {
                open.is_spoiled |= commands.len() == before;
            }
            // A refusal leaves the command in its place.
            if commands.len() == before {
                commands.pop_front();
            }
        }
        if was_in_exec {
            self.exec_left = self.exec_left.saturating_sub(before - commands.len());
        }
    }

    async fn try_step(&mut self, commands: &mut VecDeque<Command>) -> Result<()> {
        let Some(first) = commands.front() else { return Ok(()) };
        let spec = self.admit(first)?;
        if let Some(open) = self.transaction.as_mut().filter(|_| !spec.ends_queueing()) {
            open.add(spec, first)?;
            commands.pop_front();
            self.reply.status("QUEUED");
            return Ok(());
        }
        let outcome = self.run(spec, commands).await;
        if spec.changes_connection() {
            self.update_roster();
        }
        outcome
    }

    async fn run(&mut self, spec: &Spec, commands: &mut VecDeque<Command>) -> Result<()> {
        match spec.run {
            Run::Write(_) => {
                let client = self.request().await?;
                writes::carry_out(self, &client, commands).await;
                Ok(())
            }
            Run::Plain(run) => {
                let (client, Some(command)) = (self.request().await?, commands.pop_front()) else { return Ok(()) };
                run(Call { name: spec.name, args: Args::of(&command), client: &client, peer: self }).await
            }
            Run::Open(run) => {
                let Some(command) = commands.pop_front() else { return Ok(()) };
                run(self, Args::of(&command)).await
            }
            Run::Exec => {
                commands.pop_front();
                self.exec(commands)
            }
        }
    }

    fn admit(&self, command: &Command) -> Result<&'static Spec> {
        let spec = spec_of(command)?;
        if self.session.is_none() && !matches!(spec.run, Run::Open(_)) {
            return Err("NOAUTH Authentication required.".into());
        }
        if self.only_listens() && !OF_SUBSCRIBERS.contains(&spec.name) {
            let allowed = "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
            return Err(Error::new(format!("ERR Can't execute '{}': {allowed}", spec.name)));
        }
        Ok(spec)
    }

    async fn request(&self) -> Result<Client> {
        let [library, _] = &self.library;
        let head = RequestHead { client_id: &self.name, user_agent: library, ..RequestHead::default() };
        Ok(self.session.as_ref().ok_or("NOAUTH Authentication required.")?.request(head).await?)
    }

    /// Begins the answer of a transaction. Its commands come next, and their answers complete it.
    fn exec(&mut self, commands: &mut VecDeque<Command>) -> Result<()> {
        let open = self.transaction.take().ok_or("ERR EXEC without MULTI")?;
        if open.is_spoiled {
            return Err("EXECABORT Transaction discarded because of previous errors.".into());
        }
        self.exec_left = open.commands.len();
        self.reply.array(self.exec_left);
        open.commands.into_iter().rev().for_each(|command| commands.push_front(command));
        Ok(())
    }

    /// Writes the messages of channels that wait, until they take so many bytes.
    pub(crate) fn write_notices(&mut self, bytes: usize) -> Result<()> {
        let Some(subscriber) = &self.subscriber else { return Ok(()) };
        while self.reply.bytes.len() < bytes
            && let Some(notice) = subscriber.try_next()?
        {
            let publication = notice.publication();
            match (&notice.pattern, publication.kind) {
                (Some(pattern), _) => self.reply.push(4).bulk("pmessage").bulk(pattern),
                (None, Kind::Separate) => self.reply.push(3).bulk("smessage"),
                (None, _) => self.reply.push(3).bulk("message"),
            };
            self.reply.bulk(&publication.channel).bulk(&publication.body);
        }
        Ok(())
    }

    /// Returns the error for a subscriber that has lost messages.
    pub(crate) fn loss(&self) -> Error {
        self.subscriber
            .as_ref()
            .and_then(|it| it.try_next().err())
            .map_or_else(|| "ERR messages were lost".into(), Error::from)
    }
}

impl Transaction {
    fn add(&mut self, spec: &Spec, command: &Command) -> Result<()> {
        if matches!(spec.run, Run::Open(_)) || spec.name.ends_with("subscribe") {
            return Err("ERR Command not allowed inside a transaction".into());
        }
        let (words, bytes) = (self.words + command.word_count(), self.bytes + command.frame.len());
        if words > TRANSACTION.words || bytes > TRANSACTION.bytes {
            let (words, bytes) = (TRANSACTION.words, TRANSACTION.bytes);
            return Err(Error::new(format!("ERR a transaction has at most {words} words and {bytes} bytes; split it")));
        }
        (self.words, self.bytes) = (words, bytes);
        self.commands.push(command.clone());
        Ok(())
    }
}
