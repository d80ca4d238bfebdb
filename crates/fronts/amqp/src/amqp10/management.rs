//! RabbitMQ's management link, over which its clients declare. Requests and responses have the form of HTTP.

use std::hash::{DefaultHasher, Hash, Hasher};

use highwater_amqp_wire::{Code, Exception};
use highwater_routing::amqp10::address::{decoded, encoded};
use highwater_routing::amqp10::{
    Compound, Items, Payload, Property, Sections, Value, put_composite, put_descriptor, put_list, put_map, put_table,
    put_texts, section, table_of,
};
use highwater_routing::node_name::node_name;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::table::Table;
use highwater_routing::topology::{Binding, Creator, Destination};
use highwater_service::messaging::Channel;
use highwater_service::topology::{DeclareExchange, DeclareQueue, VirtualHost};
use highwater_service::{Guest, Session};

use crate::login;

/// The most bytes of a request, which leaves room for a large token.
pub(super) const REQUEST_BYTES_MAX: usize = 64 << 10;

/// A status code, and an encoded value.
struct Response(&'static str, Vec<u8>);

type Answer = Result<Response, Response>;

/// What the requests of a session act on.
pub(super) struct Management<'a> {
    pub(super) channel: &'a mut Channel,
    pub(super) host: &'a VirtualHost,
    pub(super) guest: &'a Guest,
    pub(super) session: &'a Session,
}

impl Response {
    fn new(status: &'static str, write: impl FnOnce(&mut Vec<u8>)) -> Self {
        let mut body = Vec::new();
        write(&mut body);
        Self(status, body)
    }

    fn done() -> Self {
        Self::new("204", |out| Value::Null.put(out))
    }

    fn error(status: &'static str, reason: &str) -> Self {
        Self::new(status, |out| Value::String(reason).put(out))
    }

    fn count(messages: u64) -> Self {
        Self::new("200", |out| put_map(out, |map| _ = map.add("message_count").add(messages)))
    }
}

impl From<Refusal> for Response {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal.kind {
            RefusalKind::NotFound => "404",
            RefusalKind::AccessRefused | RefusalKind::ResourceLimit => "403",
            RefusalKind::PreconditionFailed => "409",
            RefusalKind::Unavailable => "503",
            RefusalKind::Internal => "500",
            RefusalKind::Locked | RefusalKind::NotAllowed | RefusalKind::NotImplemented => "400",
        };
        Self::error(status, &refusal.text)
    }
}

impl Management<'_> {
    /// Carries out a request, and returns the response. Fails if the connection has to be closed.
    pub(super) async fn answer(mut self, request: &Sections<'_>) -> Result<Payload, Exception> {
        let method = request.property(Property::Subject).as_text().unwrap_or_default();
        let target = request.property(Property::To).as_text().unwrap_or_default();
        let answer = match (method, target, request.value()) {
            ("PUT", "/auth/tokens", Ok(Value::Binary(token))) => {
                let renewed = login::renew(self.guest, self.session, token).await;
                renewed.map_err(|error| match error.code {
                    Code::NotAllowed => Exception { code: Code::AccessRefused, ..error },
                    _ => error,
                })?;
                Ok(Response::done())
            }
            (_, _, Ok(body)) => self.route(method, target, body).await,
            (_, _, Err(invalid)) => Err(Response::error("400", &format!("the request is malformed: {invalid}"))),
        };
        let (Ok(Response(status, body)) | Err(Response(status, body))) = answer;
        let mut head = Vec::new();
        put_composite(&mut head, section::PROPERTIES, |fields| {
            fields.add(Value::Null).add(Value::Null).add(Value::Null).add(status).add(Value::Null);
            fields.add(request.property(Property::MessageId));
        });
        put_descriptor(&mut head, section::APPLICATION_PROPERTIES);
        put_map(&mut head, |map| _ = map.add("http:response").add("1.1"));
        put_descriptor(&mut head, section::VALUE);
        Ok(Payload { head, body: body.into(), footer: Vec::new() })
    }

    async fn route(&mut self, method: &str, target: &str, body: Value<'_>) -> Answer {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let fields = if let Value::Map(fields) = body { fields } else { Items::default() };
        match (method, path.split('/').take(5).collect::<Vec<_>>().as_slice()) {
            ("GET", ["", "queues", name]) => {
                self.declare_queue(DeclareQueue { name: name_of(name)?, is_passive: true, ..Default::default() }).await
            }
            ("PUT", ["", "queues", name]) => self.declare_queue(queue_of(name_of(name)?, fields)?).await,
            ("DELETE", ["", "queues", name]) => {
                Ok(Response::count(self.channel.delete_queue(&name_of(name)?, false, false).await?))
            }
            ("DELETE", ["", "queues", name, "messages"]) => {
                Ok(Response::count(self.channel.purge_queue(&name_of(name)?).await?))
            }
            ("PUT", ["", "exchanges", name]) => {
                done(self.host.declare_exchange(exchange_of(name_of(name)?, fields)?).await)
            }
            ("DELETE", ["", "exchanges", name]) => done(self.host.delete_exchange(&name_of(name)?, false).await),
            ("POST", ["", "bindings"]) => done(self.host.bind(binding_of(fields)?).await.map_err(as_bad_request)),
            ("GET", ["", "bindings"]) => self.list_bindings(&binding_at(&query.replace('+', "%20"), '&')?),
            ("DELETE", ["", "bindings", segment]) => self.unbind(segment).await,
            _ => Err(Response::error("404", &format!("there is no operation {method:.20} {path:.200}"))),
        }
    }

    async fn declare_queue(&mut self, declare: DeclareQueue) -> Answer {
        let is_new = !declare.is_passive && (declare.name.is_empty() || self.channel.would_make_queue(&declare.name));
        let (queue, status) = self.channel.declare_queue(declare).await?;
        let (leader, replicas) = self.host.nodes_of(&queue);
        let write = |map: &mut Compound<'_>| {
            map.add("name").add(queue.name.as_str()).add("vhost").add(queue.vhost.as_str());
            map.add("type").add(queue.options.kind.name()).add("durable").add(queue.is_durable);
            map.add("auto_delete").add(queue.is_auto_delete).add("exclusive").add(queue.owner.is_some());
            map.add("message_count").add(status.ready).add("consumer_count").add(status.consumers);
            map.add("arguments").add_with(|out| put_table(out, false, &queue.arguments));
            map.add("replicas").add_with(|out| put_texts(out, false, replicas.iter().copied().map(node_name)));
            if let Some(leader) = leader {
                map.add("leader").add(node_name(leader).as_str());
            }
        };
        Ok(Response::new(if is_new { "201" } else { "200" }, |out| put_map(out, write)))
    }

    fn list_bindings(&self, wanted: &Binding) -> Answer {
        let bindings = self.host.bindings_between(&wanted.source, &wanted.destination, &wanted.key);
        let write = |binding: &Binding, map: &mut Compound<'_>| {
            map.add("source").add(binding.source.as_str()).add("binding_key").add(binding.key.as_str());
            map.add(format!("destination_{}", binding.destination.kind()).as_str()).add(binding.destination.name());
            map.add("arguments").add_with(|out| put_table(out, false, &binding.arguments));
            map.add("location").add(location_of(binding).as_str());
        };
        Ok(Response::new("200", |out| {
            put_list(out, |list| {
                for binding in &bindings {
                    list.add_with(|out| put_map(out, |map| write(binding, map)));
                }
            });
        }))
    }

    async fn unbind(&self, segment: &str) -> Answer {
        let mut binding = binding_at(segment, ';')?;
        if let Some(hash) = parameter(segment, ';', "args").filter(|hash| !hash.is_empty()) {
            let bindings = self.host.bindings_between(&binding.source, &binding.destination, &binding.key);
            let Some(found) = bindings.into_iter().find(|it| hash_of(&it.arguments) == hash) else {
                return Ok(Response::done());
            };
            binding = found;
        }
        done(self.host.unbind(binding).await)
    }
}

fn done(result: Result<(), Refusal>) -> Answer {
    result?;
    Ok(Response::done())
}

/// RabbitMQ answers so for a binding whose source or destination is missing, and its clients read the text.
fn as_bad_request(refusal: Refusal) -> Refusal {
    if refusal.kind == RefusalKind::NotFound { Refusal { kind: RefusalKind::NotAllowed, ..refusal } } else { refusal }
}

fn name_of(segment: &str) -> Result<String, Response> {
    decoded(segment).map(Into::into).ok_or_else(|| Response::error("400", "a name is not valid UTF-8"))
}

fn bad_property(kind: &str, key: Value<'_>) -> Response {
    let name = key.as_text().unwrap_or_default();
    Response::error("400", &format!("bad {kind} property '{name:.100}': it is unknown, or has the wrong type"))
}

fn queue_of(name: String, fields: Items<'_>) -> Result<DeclareQueue, Response> {
    let mut declare = DeclareQueue { name, is_durable: true, ..DeclareQueue::default() };
    for (key, value) in fields.entries() {
        match (key.as_text(), value) {
            (Some("durable"), Value::Bool(is_set)) => declare.is_durable = is_set,
            (Some("exclusive"), Value::Bool(is_set)) => declare.is_exclusive = is_set,
            (Some("auto_delete"), Value::Bool(is_set)) => declare.is_auto_delete = is_set,
            (Some("arguments"), Value::Map(arguments)) => declare.arguments = table_of(arguments),
            _ => return Err(bad_property("queue", key)),
        }
    }
    Ok(declare)
}

fn exchange_of(name: String, fields: Items<'_>) -> Result<DeclareExchange, Response> {
    let mut declare =
        DeclareExchange { name, kind: "direct".to_owned(), is_durable: true, ..DeclareExchange::default() };
    for (key, value) in fields.entries() {
        match (key.as_text(), value) {
            (Some("type"), Value::String(kind)) => declare.kind = kind.to_owned(),
            (Some("durable"), Value::Bool(is_set)) => declare.is_durable = is_set,
            (Some("internal"), Value::Bool(is_set)) => declare.is_internal = is_set,
            (Some("auto_delete"), Value::Bool(is_set)) => declare.is_auto_delete = is_set,
            (Some("arguments"), Value::Map(arguments)) => declare.arguments = table_of(arguments),
            _ => return Err(bad_property("exchange", key)),
        }
    }
    Ok(declare)
}

fn binding_of(fields: Items<'_>) -> Result<Binding, Response> {
    let mut binding = new_binding(String::new(), Destination::Queue(String::new()), String::new());
    for (key, value) in fields.entries() {
        match (key.as_text(), value) {
            (Some("source"), Value::String(name)) => binding.source = name.to_owned(),
            (Some("destination_queue"), Value::String(name)) => {
                binding.destination = Destination::Queue(name.to_owned())
            }
            (Some("destination_exchange"), Value::String(name)) => {
                binding.destination = Destination::Exchange(name.to_owned())
            }
            (Some("binding_key"), Value::String(key)) => binding.key = key.to_owned(),
            (Some("arguments"), Value::Map(arguments)) => binding.arguments = table_of(arguments),
            _ => return Err(bad_property("binding", key)),
        }
    }
    Ok(binding)
}

/// Reads the parameters that name a binding apart from its arguments.
fn binding_at(parameters: &str, separator: char) -> Result<Binding, Response> {
    let get = |name| parameter(parameters, separator, name).map(name_of).transpose();
    let destination = get("dstq")?.map(Destination::Queue).or(get("dste")?.map(Destination::Exchange));
    match (get("src")?, destination) {
        (Some(source), Some(destination)) => Ok(new_binding(source, destination, get("key")?.unwrap_or_default())),
        _ => Err(Response::error("400", "a binding is named by src, by dstq or dste, and by key")),
    }
}

fn new_binding(source: String, destination: Destination, key: String) -> Binding {
    Binding { source, destination, key, arguments: Table::default(), creator: Creator::default() }
}

fn parameter<'a>(parameters: &'a str, separator: char, name: &str) -> Option<&'a str> {
    parameters.split(separator).find_map(|parameter| parameter.strip_prefix(name)?.strip_prefix('='))
}

fn location_of(Binding { source, destination, key, arguments, .. }: &Binding) -> String {
    let kind = if matches!(destination, Destination::Exchange(_)) { 'e' } else { 'q' };
    let [source, destination, key] = [source.as_str(), destination.name(), key].map(encoded);
    format!("/bindings/src={source};dst{kind}={destination};key={key};args={}", hash_of(arguments))
}

/// Only this node has to get the same result again, when the client deletes what it has just listed.
fn hash_of(arguments: &Table) -> String {
    if arguments.is_empty() {
        return String::new();
    }
    let mut hasher = DefaultHasher::new();
    arguments.hash(&mut hasher);
    format!("{:x}", hasher.finish())
}
