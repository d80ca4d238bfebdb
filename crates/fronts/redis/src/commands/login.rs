//! The commands that need no login: those that log in, and those that reset or end a connection.

use highwater_service::Session;

use super::client::checked_name;
use super::server::VERSION;
use crate::args::{Args, Keyword};
use crate::error::{Error, Result, quoted};
use crate::peer::Peer;

/// The user of a client that sends only a password.
const DEFAULT_USER: &[u8] = b"default";

impl Peer {
    /// The subscriptions of another user end, because they were checked for that one.
    fn set_session(&mut self, session: Option<Session>) {
        let is_renewal = self.session.as_ref().zip(session.as_ref()).is_some_and(|(old, new)| old.renew(new).is_ok());
        self.subscriber.take_if(|_| !is_renewal);
        (self.session, self.logins) = (session, self.logins + 1);
    }

    async fn log_in(&mut self, user: &[u8], password: &[u8]) -> Result<()> {
        let (name, secret) = (String::from_utf8_lossy(user), String::from_utf8_lossy(password));
        let is_unnamed = user == DEFAULT_USER && highwater_service::login::looks_like_token(&secret);
        let login = self.guest.login_with_password(if is_unnamed { "" } else { &name }, &secret).await;
        let session = login.map_err(|error| match error.code.is_retryable() {
            true => Error::from(error),
            false => "WRONGPASS invalid username-password pair or user is disabled.".into(),
        })?;
        self.set_session(Some(session));
        Ok(())
    }
}

pub(super) async fn authenticate(peer: &mut Peer, mut args: Args<'_>) -> Result<()> {
    let (user, password) = if args.len() == 1 { (DEFAULT_USER, args.word()?) } else { (args.word()?, args.word()?) };
    args.end()?;
    peer.log_in(user, password).await?;
    peer.reply.ok();
    Ok(())
}

pub(super) async fn hello(peer: &mut Peer, mut args: Args<'_>) -> Result<()> {
    let is_resp3 = match (args.len() > 0)
        .then(|| args.integer_or("ERR Protocol version is not an integer or out of range"))
        .transpose()?
    {
        None => peer.reply.is_resp3,
        Some(version @ (2 | 3)) => version == 3,
        Some(_) => return Err("NOPROTO unsupported protocol version".into()),
    };
    let (mut login, mut name) = (None, None);
    while let Some(word) = args.next() {
        match (Keyword::of(word).as_str(), args.len()) {
            ("auth", 2..) => login = Some((args.word()?, args.word()?)),
            ("setname", 1..) => name = Some(checked_name(args.word()?, "Client names")?),
            _ => return Err(Error::new(format!("ERR Syntax error in HELLO option '{}'", quoted(word)))),
        }
    }
    if let Some((user, password)) = login {
        peer.log_in(user, password).await?;
    }
    if peer.session.is_none() {
        return Err(Error::new(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> \
             option can be used to authenticate the client and select the RESP protocol version at the same time",
        ));
    }
    name.into_iter().for_each(|name| peer.name = name);
    peer.reply.is_resp3 = is_resp3;
    let id = peer.id();
    let reply = peer.reply.map(7).bulk("server").bulk("redis").bulk("version").bulk(VERSION);
    reply.bulk("proto").integer(if is_resp3 { 3 } else { 2 }).bulk("id").integer(id);
    reply.bulk("mode").bulk("standalone").bulk("role").bulk("master").bulk("modules").array(0);
    Ok(())
}

pub(super) async fn reset(peer: &mut Peer, _: Args<'_>) -> Result<()> {
    (peer.subscriber, peer.transaction, peer.database, peer.name) = (None, None, 0, String::new());
    peer.set_session(peer.guest.login_without_password());
    peer.reply.is_resp3 = false;
    peer.reply.status("RESET");
    Ok(())
}

pub(super) async fn quit(peer: &mut Peer, _: Args<'_>) -> Result<()> {
    peer.has_quit = true;
    peer.reply.ok();
    Ok(())
}
