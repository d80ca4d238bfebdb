//! The opening of a connection: the login by SASL, the limits, and the virtual host.

use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt;
use highwater_amqp_wire::amqp10::{FRAME_BYTES_MIN, Frame, Map, Open, PLAIN_HEADER, Performative, SASL_HEADER};
use highwater_amqp_wire::{Code, Exception};
use highwater_routing::amqp10::{Value, put_map};
use highwater_routing::extensions::RABBITMQ_VERSION;
use highwater_routing::limit::Limit;
use highwater_routing::node_name::node_name;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::DEFAULT_VHOST;
use highwater_service::login::withdrawn;
use highwater_service::messaging::Peer;
use highwater_service::{RequestHead, Session};
use highwater_types::NodeId;

use crate::connection::End;
use crate::handshake::{Handshake, Opened, Terms, within};
use crate::limits::{
    CHANNELS_MAX, FIRST_USE_TIMEOUT, FRAME_BYTES_MAX, HANDSHAKE_FRAME_BYTES_MAX, HANDSHAKE_TIMEOUT, HEARTBEAT_SECONDS,
    IDLE_TIMEOUT_MS_MIN, LINK_NAME_BYTES_MAX,
};
use crate::login;

const SOLE_CONNECTION: &str = "sole-connection-for-container";
const CAPABILITIES: [&str; 5] =
    ["ANONYMOUS-RELAY", "DELAYED_DELIVERY", "LINK_PAIR_V1_0", "SHARED-SUBS", SOLE_CONNECTION];
/// The interval in which a client has to send something. It is taken for dead after two and a half.
const IDLE_TIMEOUT: Duration = Duration::from_secs(HEARTBEAT_SECONDS as u64 / 2);

/// A session of the service, and the name that the client has given if no user stands behind it.
type Login = (Session, Option<String>);

impl Handshake<'_> {
    pub(crate) async fn run_amqp10(mut self, has_sasl: bool) -> Result<Opened, End> {
        // Before the connection is open, no error has a frame.
        let unannounced = |end| if let End::Failed(error) = end { End::Unannounced(error) } else { end };
        let logging_in = async { if has_sasl { self.log_in().await } else { self.enter_without_sasl().await } };
        let login = within(HANDSHAKE_TIMEOUT, logging_in).await.map_err(unannounced)?;
        if has_sasl {
            before_first_use(&login, self.expect_header()).await.map_err(unannounced)?;
        }
        self.outbox.add(|frames| frames.header(PLAIN_HEADER));
        let opened = match before_first_use(&login, self.next_performative()).await {
            Ok(Performative::Open(open)) => within(HANDSHAKE_TIMEOUT, self.open(&open, login).err_into()).await,
            Ok(_) => Err(Exception::new(Code::CommandInvalid, "expected 'open'").into()),
            Err(end) => Err(end),
        };
        let node = opened.as_ref().ok().map(|opened| opened.connection.virtual_host().node());
        self.send(&Performative::Open(Box::new(answer(node))));
        opened
    }

    async fn log_in(&mut self) -> Result<Login, End> {
        self.outbox.add(|frames| frames.header(SASL_HEADER));
        let mechanisms = login::mechanisms(self.has_certificate).split(' ').filter(|name| *name != "AMQPLAIN");
        self.send(&Performative::SaslMechanisms(mechanisms.map(str::to_owned).collect()));
        let Performative::SaslInit { mechanism, mut response } = self.next_performative().await? else {
            return Err(Exception::new(Code::CommandInvalid, "expected 'sasl-init'").into());
        };
        if response.is_none() && mechanism == "PLAIN" {
            self.send(&Performative::SaslChallenge);
            if let Performative::SaslResponse(late) = self.next_performative().await? {
                response = Some(late);
            }
        }
        let login = login::log_in(self.guest, &mechanism, &response.unwrap_or_default()).await;
        self.send(&Performative::SaslOutcome(match &login {
            Ok(_) => 0,
            Err(error) if error.code == Code::AccessRefused => 1,
            Err(_) => 4,
        }));
        Ok(login?)
    }

    /// Reads the header that follows the login by SASL.
    async fn expect_header(&mut self) -> Result<(), End> {
        loop {
            match self.input.next(|rest| Ok(rest.split_off(..PLAIN_HEADER.len())))? {
                Some(header) if header == PLAIN_HEADER => return Ok(()),
                Some(_) => return Err(Exception::new(Code::FrameError, "expected the header of AMQP 1.0").into()),
                None => self.input.fill().await?,
            }
        }
    }

    /// Such a client is treated as one that has chosen a mechanism without a password.
    async fn enter_without_sasl(&self) -> Result<Login, End> {
        let mechanism = if self.has_certificate { "EXTERNAL" } else { "ANONYMOUS" };
        let login = login::log_in(self.guest, mechanism, &Bytes::new()).await;
        Ok(login.inspect_err(|_| self.outbox.add(|frames| frames.header(SASL_HEADER)))?)
    }

    async fn open(&self, open: &Open, (session, claimed_user): Login) -> Result<Opened, Exception> {
        let text_of = |name| open.properties.items().get(name).and_then(Value::as_text).unwrap_or_default();
        let name = text_of("connection_name");
        let product = text_of("product");
        let terms = terms_of(open, name)?;
        if [name, product, &open.container].iter().any(|text| text.len() > LINK_NAME_BYTES_MAX) {
            let text = format!("the container id, the name or the product is longer than {LINK_NAME_BYTES_MAX} bytes");
            return Err(Exception::new(Code::NotAllowed, text));
        }
        let vhost = open.hostname.as_deref().and_then(|host| host.strip_prefix("vhost:")).unwrap_or(DEFAULT_VHOST);
        let client = session.request(RequestHead { client_id: name, ..RequestHead::default() }).await;
        let connection = client.map_err(Refusal::from)?.virtual_host(vhost)?.connect(Peer {
            address: self.address,
            local_address: self.local_address,
            claimed_user,
            name: name.to_owned(),
            product: product.to_owned(),
            is_encrypted: self.is_encrypted,
            container: Some(open.container.clone()),
        });
        connection.check_limit(Limit::Connections).await?;
        connection.check_container(open.desired_capabilities.iter().any(|it| it == SOLE_CONNECTION)).await?;
        Ok(Opened { terms, session, connection })
    }

    fn send(&self, performative: &Performative) {
        self.outbox.add(|frames| frames.performative(0, performative));
    }

    async fn next_performative(&mut self) -> Result<Performative, End> {
        loop {
            let Some(frame) = self.input.next(|rest| Frame::take(rest, HANDSHAKE_FRAME_BYTES_MAX))? else {
                self.input.fill().await?;
                continue;
            };
            if let Some((performative, _)) = frame.performative()? {
                return Ok(performative);
            }
        }
    }
}

/// Waits for a client that has logged in, but has not opened its connection yet, for as long as its login is valid.
async fn before_first_use<T>((session, _): &Login, next: impl Future<Output = Result<T, End>>) -> Result<T, End> {
    tokio::select! {
        biased;
        next = within(FIRST_USE_TIMEOUT, next) => next,
        () = session.ended() => Err(Exception::new(Code::AccessRefused, withdrawn().message).into()),
    }
}

fn terms_of(open: &Open, name: &str) -> Result<Terms, Exception> {
    let frame_max = open.max_frame_size.filter(|size| *size > 0).unwrap_or(u32::MAX);
    let idle_ms = open.idle_timeout_ms.filter(|ms| *ms > 0);
    if frame_max < FRAME_BYTES_MIN || idle_ms.is_some_and(|ms| ms < IDLE_TIMEOUT_MS_MIN) {
        let text = format!(
            "max-frame-size must be at least {FRAME_BYTES_MIN}, and idle-time-out at least {IDLE_TIMEOUT_MS_MIN} ms"
        );
        return Err(Exception::new(Code::NotAllowed, text));
    }
    Ok(Terms {
        channel_max: CHANNELS_MAX,
        frame_max: frame_max.min(FRAME_BYTES_MAX),
        heartbeat: Some(IDLE_TIMEOUT),
        own_heartbeat: idle_ms.map(|ms| Duration::from_millis(ms.into())),
        hears_blocked: false,
        hears_cancel: true,
        name: name.to_owned(),
        container: open.container.clone(),
    })
}

/// Without a node, the answer says that an error follows.
fn answer(node: Option<NodeId>) -> Open {
    let node = node.map(node_name);
    let properties = Map::written(|out| {
        put_map(out, |map| {
            map.add(Value::Symbol("product")).add("Highwater");
            map.add(Value::Symbol("version")).add(RABBITMQ_VERSION);
            map.add(Value::Symbol("highwater_version")).add(env!("CARGO_PKG_VERSION"));
            match node.as_deref() {
                Some(node) => map.add(Value::Symbol("node")).add(node),
                None => map.add(Value::Symbol("amqp:connection-establishment-failed")).add(true),
            };
        });
    });
    Open {
        container: node.unwrap_or_else(|| "highwater".to_owned()),
        max_frame_size: Some(FRAME_BYTES_MAX),
        channel_max: Some(CHANNELS_MAX - 1),
        idle_timeout_ms: IDLE_TIMEOUT.as_millis().try_into().ok(),
        offered_capabilities: CAPABILITIES.map(str::to_owned).into(),
        properties,
        ..Open::default()
    }
}
