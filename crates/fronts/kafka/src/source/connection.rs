//! A connection to a broker of a source: its versions, its login, and the frames of its calls.

use std::collections::BTreeMap;
use std::io;

use bytes::{Bytes, BytesMut};
use highwater_net::{ConnectError, ForeignTls, ForeignTrust, Stream, connect_foreign, refused_certificate};
use highwater_runtime::blocking;
use highwater_service::login::{Mechanism, ScramClient};
use highwater_service::mirrors::{SourceError, SourceLogin, SourceResult, Trouble};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::checked;
use crate::api::Api;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) const CLIENT_ID: &str = "highwater-mirror";
/// The largest answer before the login, and after it. Kafka's brokers take requests of up to 100 MiB.
const GREETING_BYTES_MAX: usize = 64 << 10;
const ANSWER_BYTES_MAX: usize = 112 << 20;
/// Memory for an answer is reserved in steps of this size, as its bytes arrive.
const STEP_BYTES: usize = 9 << 20;
/// The first two bytes with which a server refuses a connection that does not use TLS.
const TLS_ALERT: usize = 0x1503;
/// The most elements in all arrays of an answer.
const ELEMENTS_MAX: usize = 1 << 20;

/// One version of a request, which this cluster need not serve itself.
#[derive(Clone, Copy)]
pub(super) struct Form {
    pub(super) key: i16,
    pub(super) name: &'static str,
    pub(super) version: i16,
    pub(super) is_flexible: bool,
}

#[derive(Debug)]
pub(super) struct Connection {
    stream: Stream,
    /// The first and the last version of each API that the broker serves.
    versions: BTreeMap<i16, (i16, i16)>,
    correlation: i32,
    answer_bytes_max: usize,
}

impl Connection {
    pub(super) async fn open(address: &str, login: &SourceLogin) -> SourceResult<Self> {
        let tls = if login.uses_tls { Some(tls_of(login.clone()).await?) } else { None };
        let stream = connect_foreign(address, tls.as_ref()).await.map_err(|error| match error {
            ConnectError::Tcp(error) => Trouble::Unreachable.with(error.to_string()),
            ConnectError::Tls(_) => Trouble::Login.with(error.to_string()),
        })?;
        Self::greet(stream, login).await
    }

    /// Asks for the versions, and logs in.
    pub(super) async fn greet(stream: Stream, login: &SourceLogin) -> SourceResult<Self> {
        let mut connection =
            Self { stream, versions: BTreeMap::new(), correlation: 0, answer_bytes_max: GREETING_BYTES_MAX };
        let read = |body: &mut Reader| Ok((body.i16()?, body.array(|it| Ok((it.i16()?, (it.i16()?, it.i16()?))))?));
        let (code, versions) = connection.call(Api::ApiVersions, 0, |_| (), read).await?;
        connection.versions = checked(code).map(|()| versions.into_iter().collect())?;
        if !login.mechanism.is_empty() {
            connection.log_in(login).await?;
        }
        Ok(Self { answer_bytes_max: ANSWER_BYTES_MAX, ..connection })
    }

    /// Returns the newest of some versions that the broker serves.
    pub(super) fn version(&self, api: Api, first: i16, last: i16) -> SourceResult<i16> {
        let common = self.versions.get(&api.key()).filter(|(min, max)| *min <= last && *max >= first);
        let unserved =
            || Trouble::Invalid.with(format!("the broker serves no version {first} to {last} of {}", api.name()));
        common.map(|(_, max)| last.min(*max)).ok_or_else(unserved)
    }

    pub(super) async fn call<T>(
        &mut self,
        api: Api,
        version: i16,
        write: impl FnOnce(&mut Writer),
        read: impl FnOnce(&mut Reader) -> Result<T, Malformed>,
    ) -> SourceResult<T> {
        let form = Form { key: api.key(), name: api.name(), version, is_flexible: api.is_flexible(version) };
        self.call_in(form, write, read).await
    }

    pub(super) fn serves(&self, form: Form) -> bool {
        self.versions.get(&form.key).is_some_and(|(first, last)| (*first..=*last).contains(&form.version))
    }

    pub(super) async fn call_in<T>(
        &mut self,
        Form { key, name, version, is_flexible }: Form,
        write: impl FnOnce(&mut Writer),
        read: impl FnOnce(&mut Reader) -> Result<T, Malformed>,
    ) -> SourceResult<T> {
        self.correlation = self.correlation.wrapping_add(1);
        let mut head = Writer::new(false);
        let mut body = Writer::new(is_flexible);
        head.i16(key);
        head.i16(version);
        head.i32(self.correlation);
        head.text(CLIENT_ID);
        body.tags();
        write(&mut body);
        body.tags();
        let answer =
            self.exchange(&[head.into_pieces(), body.into_pieces()].concat().concat()).await.map_err(broken)?;
        let mut answer = Reader::new(answer, is_flexible).with_elements_max(ELEMENTS_MAX);
        let is_ours = answer.i32() == Ok(self.correlation) && (!is_flexible || answer.tags().is_ok());
        let decoded = is_ours.then(|| read(&mut answer).ok()).flatten();
        decoded.ok_or_else(|| Trouble::Invalid.with(format!("the answer to {name} cannot be decoded")))
    }

    async fn exchange(&mut self, request: &[u8]) -> io::Result<Bytes> {
        let length = u32::try_from(request.len()).map_err(io::Error::other)?;
        self.stream.write_all(&[&length.to_be_bytes(), request].concat()).await?;
        self.stream.flush().await?;
        let (length, mut answer) = (self.stream.read_u32().await? as usize, BytesMut::new());
        if length >> 16 == TLS_ALERT {
            return Err(io::Error::other("the port uses TLS"));
        }
        if length > self.answer_bytes_max {
            return Err(io::Error::other(format!("it announces an answer of {length} bytes, which no broker would")));
        }
        while let missing @ 1.. = length - answer.len() {
            if answer.len() == answer.capacity() {
                answer.reserve(missing.min(STEP_BYTES));
            }
            if (&mut self.stream).take(missing as u64).read_buf(&mut answer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(answer.freeze())
    }

    async fn log_in(&mut self, login: &SourceLogin) -> SourceResult<()> {
        let version = self.version(Api::SaslHandshake, 1, 1)?;
        checked(self.call(Api::SaslHandshake, version, |body| body.text(&login.mechanism), Reader::i16).await?)?;
        let mechanism = match login.mechanism.as_str() {
            "SCRAM-SHA-256" => Mechanism::Sha256,
            "SCRAM-SHA-512" => Mechanism::Sha512,
            _ => return self.authenticate(format!("\0{}\0{}", login.user, login.password)).await.map(drop),
        };
        let (mut client, first) = ScramClient::begin(mechanism, &login.user);
        let (challenge, password) = (self.authenticate(first).await?, login.password.clone());
        let proved = blocking(move || client.prove(&password, &challenge).map(|proof| (client, proof))).await;
        let (client, proof) =
            proved.ok().flatten().ok_or_else(|| Trouble::Login.with("its SCRAM challenge is invalid"))?;
        let is_confirmed = client.is_confirmed(&self.authenticate(proof).await?);
        is_confirmed
            .then_some(())
            .ok_or_else(|| Trouble::Login.with("the broker has not shown that it knows the password"))
    }

    /// The text of a refusal is dropped, because it may repeat what was sent.
    async fn authenticate(&mut self, message: String) -> SourceResult<Bytes> {
        let version = self.version(Api::SaslAuthenticate, 0, 1)?;
        let read = |body: &mut Reader| Ok((body.i16()?, body.nullable_text()?, body.nullable_bytes()?));
        let (code, _, answer) =
            self.call(Api::SaslAuthenticate, version, |body| body.bytes(message.as_bytes()), read).await?;
        checked(code).map(|()| answer.unwrap_or_default())
    }
}

async fn tls_of(login: SourceLogin) -> SourceResult<ForeignTls> {
    let built = blocking(move || {
        let SourceLogin { authorities, certificate, key, skips_name_check, .. } = &login;
        ForeignTls::new(ForeignTrust { authorities, certificate, key, checks_name: !skips_name_check })
    });
    built.await.map_err(|error| Trouble::Local.with(error.to_string()))?.map_err(|text| Trouble::Login.with(text))
}

fn broken(error: io::Error) -> SourceError {
    if let Some(reason) = refused_certificate(&error) {
        return Trouble::Login.with(reason);
    }
    match error.kind() {
        io::ErrorKind::UnexpectedEof => Trouble::Unreachable.with("the broker has closed the connection"),
        _ => Trouble::Unreachable.with(error.to_string()),
    }
}
