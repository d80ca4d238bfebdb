//! Bindings, and the keys by which paths name them.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use highwater_definitions::binding_json;
use highwater_proto::v1;
use highwater_service::management::{BindingFilter, ListRoom, unknown};
use highwater_web::problem::Result;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};
use serde_json::Value;

use super::listing::Listing;
use super::{Request, done, exchanges, queues};

const IN_KEY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
const IN_PATH: &AsciiSet = &IN_KEY.remove(b'~');
const NO_ARGUMENTS: &str = "{}";

/// Returns what tells a binding from the others between its ends: its routing key and a hash of its arguments.
fn properties_key(binding: &v1::Binding) -> String {
    let key = utf8_percent_encode(&binding.routing_key, IN_KEY).to_string().replace("%20", "+");
    match binding.arguments.as_str() {
        NO_ARGUMENTS if key.is_empty() => "~".to_owned(),
        NO_ARGUMENTS => key,
        arguments => format!("{key}~{:.12}", URL_SAFE_NO_PAD.encode(digest(&SHA256, arguments.as_bytes()))),
    }
}

fn shown(binding: &v1::Binding) -> Value {
    let mut shown = binding_json(binding);
    if let Some(fields) = shown.as_object_mut() {
        fields.insert("properties_key".to_owned(), properties_key(binding).into());
    }
    shown
}

/// Returns the bindings as RabbitMQ's tools expect them: with those of the default exchange, and without those to
/// topics, whose kind they cannot parse.
async fn selected(request: &Request, vhost: Option<&str>, is_wanted: BindingFilter<'_>) -> Result<Vec<v1::Binding>> {
    let is_listed = |it: &v1::Binding| it.destination_kind != "topic" && request.reach.has(&it.vhost) && is_wanted(it);
    Ok(request.client.select_bindings(vhost.map(str::to_owned), &is_listed).await?)
}

async fn some(request: &Request, vhost: Option<&str>, is_wanted: BindingFilter<'_>) -> Result<Response> {
    let mut bindings = selected(request, vhost, is_wanted).await?;
    let listing = Listing::select(request, &mut bindings, |_| "")?;
    listing.answer(&bindings, &shown).await
}

pub(super) async fn list(request: &Request, vhost: Option<String>) -> Result<Response> {
    some(request, vhost.as_deref(), &|_| true).await
}

pub(super) async fn of_queue(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    queues::find(request, vhost, name).await?;
    some(request, Some(vhost), &|it| it.destination_kind == "queue" && it.destination == name).await
}

pub(super) async fn of_exchange(request: &Request, vhost: &str, name: &str, is_source: bool) -> Result<Response> {
    let name = exchanges::find(request, vhost, name)?.name;
    let is_wanted = |it: &v1::Binding| match is_source {
        true => it.source == name,
        false => it.destination_kind == "exchange" && it.destination == name,
    };
    some(request, Some(vhost), &is_wanted).await
}

/// The source and the destination that a path names: a binding without its key and its arguments.
pub(super) struct Ends(v1::Binding);

impl Ends {
    pub(super) fn new(vhost: &str, source: &str, is_queue: bool, name: &str) -> Self {
        let (kind, name) = if is_queue { ("queue", name) } else { ("exchange", exchanges::name_of(name)) };
        let [vhost, source, destination_kind, destination] =
            [vhost, exchanges::name_of(source), kind, name].map(str::to_owned);
        Self(v1::Binding { vhost, source, destination_kind, destination, ..Default::default() })
    }

    fn are_of(&self, binding: &v1::Binding) -> bool {
        let Self(own) = self;
        own.source == binding.source
            && own.destination_kind == binding.destination_kind
            && own.destination == binding.destination
    }

    async fn find(&self, request: &Request, key: &str) -> Result<v1::Binding> {
        // RabbitMQ also takes a routing key that was encoded only once.
        let is_plain = |it: &v1::Binding| it.routing_key == key && it.arguments == NO_ARGUMENTS;
        let between = selected(request, Some(&self.0.vhost), &|it| self.are_of(it)).await?;
        let search = |_: &mut ListRoom| {
            let found =
                between.iter().find(|it| properties_key(it) == key).or_else(|| between.iter().find(|it| is_plain(it)));
            found
                .cloned()
                .ok_or_else(|| unknown(format!("no binding between these two has the properties_key {key:?}")))
        };
        Ok(request.client.build_list(&search).await?)
    }

    pub(super) async fn list(self, request: &Request) -> Result<Response> {
        some(request, Some(&self.0.vhost), &|it| self.are_of(it)).await
    }

    pub(super) async fn get(self, request: &Request, key: &str) -> Result<Response> {
        request.one(shown(&self.find(request, key).await?))
    }

    pub(super) async fn post(self, request: &Request) -> Result<Response> {
        let binding = request.fields()?.binding(self.0)?;
        let location =
            [&binding.destination, &properties_key(&binding)].map(|it| utf8_percent_encode(it, IN_PATH).to_string());
        request.client.declare_binding(binding).await?;
        Ok((StatusCode::CREATED, [(header::LOCATION, location.join("/"))]).into_response())
    }

    pub(super) async fn delete(self, request: &Request, key: &str) -> Result<Response> {
        let binding = Some(self.find(request, key).await?);
        request.client.remove_binding(v1::RemoveBindingRequest { binding }).await?;
        Ok(done(false))
    }
}
