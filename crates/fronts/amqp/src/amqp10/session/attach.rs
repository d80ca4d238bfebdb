//! The beginning and the end of links.

use highwater_amqp_wire::amqp10::{Attach, Detach, Error, Map, Performative, Role, Terminus, condition};
use highwater_routing::amqp10::{Value, address, put_map};
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_service::messaging::Settlement;
use highwater_types::Operation;

use super::links::{Inbound, Link, Source, Target};
use super::{Session, Step, Stop, unattached};
use crate::amqp10::address::{Kind, MANAGEMENT, Node};
use crate::limits::{LINK_NAME_BYTES_MAX, LINKS_MAX, MESSAGE_BYTES_MAX};

const COORDINATOR_CAPABILITIES: [&str; 2] = ["amqp:local-transactions", "amqp:multi-txns-per-ssn"];

/// The reason why a link is not attached.
pub(super) enum Refused {
    Link(Error),
    /// The client has to connect again, perhaps to another node.
    Connection(Refusal),
}

impl From<Error> for Refused {
    fn from(error: Error) -> Self {
        Self::Link(error)
    }
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        if refusal.kind == RefusalKind::Unavailable { Self::Connection(refusal) } else { Self::Link(refusal.into()) }
    }
}

impl Session {
    pub(super) async fn attach(&mut self, asked: Attach) -> Step {
        let handle = asked.handle;
        if self.links.contains_key(&handle) {
            return Err(Stop::Session(Error::new(condition::HANDLE_IN_USE, format!("a link has the handle {handle}"))));
        }
        if handle >= LINKS_MAX || asked.name.len() > LINK_NAME_BYTES_MAX {
            let text =
                format!("a session may have {LINKS_MAX} links, with names of {LINK_NAME_BYTES_MAX} bytes at most");
            return Err(Stop::Session(Error::new(condition::RESOURCE_LIMIT_EXCEEDED, text)));
        }
        self.charge_request().await?;
        let mut answer = answer_to(&asked);
        let attached = match asked.role {
            Role::Sender => self.attach_inbound(&asked, &mut answer).await,
            Role::Receiver => self.attach_outbound(&asked, &mut answer).await,
        };
        let mut link = match attached {
            Ok(link) => link,
            Err(Refused::Connection(refusal)) => return Err(refusal.into()),
            Err(Refused::Link(error)) => {
                // The missing terminus tells the client that an error follows.
                *(if asked.role == Role::Sender { &mut answer.target } else { &mut answer.source }) = None;
                self.wire.send(&Performative::Attach(Box::new(answer)));
                self.send_failure(handle, error);
                return Ok(());
            }
        };
        self.wire.send(&Performative::Attach(Box::new(answer)));
        if let Link::Inbound(link) = &mut link {
            link.renew_credit(&mut self.wire);
        }
        self.links.insert(handle, link);
        Ok(())
    }

    async fn attach_inbound(&mut self, asked: &Attach, answer: &mut Attach) -> Result<Link, Refused> {
        let place = self.channel.take_place()?;
        let terminus = answer.target.get_or_insert_default();
        let own_queue = if terminus.is_dynamic { self.make_node(terminus).await? } else { None };
        let target = match terminus.address.as_deref() {
            _ if terminus.is_coordinator => {
                terminus.capabilities = COORDINATOR_CAPABILITIES.map(str::to_owned).into();
                Target::Coordinator
            }
            None | Some("") => Target::Anonymous,
            Some(MANAGEMENT) => Target::Management(asked.name.as_str().into()),
            Some(address) => {
                let node = Node::parse(address, Kind::of(terminus))?;
                if let Node::JmsQueue(name) = &node {
                    self.channel.make_queue(name, Operation::Write).await?;
                }
                let (exchange, key) = node.route();
                // The creator of a temporary topic may only want to receive from it.
                if !terminus.is_dynamic {
                    self.channel.check_target(&exchange, Some(&key))?;
                }
                Target::Node(node)
            }
        };
        answer.settles_second = false;
        answer.max_message_size = Some(MESSAGE_BYTES_MAX as u64);
        let delivery_count = asked.initial_delivery_count.unwrap_or(0);
        Ok(Link::Inbound(Inbound { handle: asked.handle, target, delivery_count, credit: 0, own_queue, _place: place }))
    }

    /// Gives a dynamic terminus its address. Returns the name of its queue, unless it is a topic.
    pub(super) async fn make_node(&mut self, terminus: &mut Terminus) -> Result<Option<String>, Refusal> {
        let kind = Kind::of(terminus);
        if kind == Some(Kind::Topic) {
            terminus.address = Some(self.channel.name_temporary_topic());
            return Ok(None);
        }
        let queue = self.channel.make_temporary_queue(false).await?;
        terminus.address = Some(if kind.is_some() { queue.clone() } else { address::of_queue(&queue) });
        Ok(Some(queue))
    }

    pub(super) async fn detach(&mut self, Detach { handle, is_closed, .. }: Detach) -> Step {
        let link = self.links.remove(&handle).ok_or_else(|| unattached(handle))?;
        if matches!(link, Link::Detached) {
            return Ok(());
        }
        let subscription = if let Link::Outbound(link) = &link { link.subscription.clone() } else { None };
        self.end_link(handle, link).await;
        self.confirm_settlements().await?;
        let mut error = None;
        if is_closed && let Some(queue) = subscription {
            error = self.channel.delete_queue(&queue, true, false).await.err().map(|refusal| {
                let is_in_use = refusal.kind == RefusalKind::PreconditionFailed;
                Box::new(Refusal { kind: if is_in_use { RefusalKind::Locked } else { refusal.kind }, ..refusal }.into())
            });
        }
        self.wire.send(&Performative::Detach(Detach { handle, is_closed, error }));
        Ok(())
    }

    /// Detaches a link on which something has gone wrong, unless it is detached.
    pub(super) async fn fail_link(&mut self, handle: u32, error: Error) {
        let Some(link) = self.links.get_mut(&handle).filter(|link| !matches!(link, Link::Detached)) else { return };
        let link = std::mem::replace(link, Link::Detached);
        self.end_link(handle, link).await;
        self.send_failure(handle, error);
    }

    fn send_failure(&mut self, handle: u32, error: Error) {
        tracing::debug!(handle, condition = error.condition, reason = ?error.description, "detached an AMQP link");
        self.links.insert(handle, Link::Detached);
        self.wire.send(&Performative::Detach(Detach { handle, is_closed: true, error: Some(Box::new(error)) }));
    }

    /// Ends all links of a client that leaves in order.
    pub(super) async fn leave(&mut self) {
        // The error concerns a client that no longer listens.
        let _failed = self.confirm_settlements().await;
        while let Some((handle, link)) = self.links.pop_first() {
            self.end_link(handle, link).await;
        }
    }

    async fn end_link(&mut self, handle: u32, link: Link) {
        let own_queue = match link {
            Link::Inbound(link) => {
                self.unconfirmed.retain(|message| message.handle != handle);
                self.transactions.abort_those_of(handle, &mut self.channel);
                link.own_queue
            }
            Link::Outbound(link) => {
                if let Source::Consumer(consumer) = link.source {
                    // First, so that it does not get its own messages again.
                    self.channel.cancel(&consumer.tag).await;
                    self.consumers.remove(&consumer.tag);
                    self.return_unsettled(handle, consumer.last_outcome);
                }
                self.wire.forget(handle);
                self.channel.suspend_deliveries(self.wire.is_waiting());
                link.own_queue
            }
            Link::Detached => None,
        };
        if let Some(queue) = own_queue {
            let _or_with_the_connection = self.channel.delete_queue(&queue, false, false).await;
        }
    }

    fn return_unsettled(&mut self, handle: u32, outcome: Settlement) {
        let tags = self.unsettled.take_of_link(handle);
        let _fails_only_in_a_transaction = self.channel.settle_all(&tags, outcome, None);
    }
}

/// Returns the answer that accepts a link as the client has described it.
fn answer_to(asked: &Attach) -> Attach {
    let is_paired = asked.properties.items().get("paired") == Some(Value::Bool(true));
    let paired = || Map::written(|out| put_map(out, |map| _ = map.add(Value::Symbol("paired")).add(true)));
    Attach {
        role: if asked.role == Role::Sender { Role::Receiver } else { Role::Sender },
        initial_delivery_count: (asked.role == Role::Receiver).then_some(0),
        max_message_size: None,
        offered_capabilities: Vec::new(),
        desired_capabilities: Vec::new(),
        properties: if is_paired { paired() } else { Map::default() },
        ..asked.clone()
    }
}
