//! Imports a file of definitions.

mod accounts;

use highwater_proto::v1;
use highwater_routing::extensions::QUEUE_TYPE;
use highwater_routing::limit::Limited;
use highwater_routing::topology::{QueueKind, RESERVED_PREFIX, is_policy_key, named};
use highwater_service::management::Rehearsal;
use highwater_service::{ApiError, Client, Result};
use highwater_types::ErrorCode;
use serde_json::{Map, Value};

use super::export::{OPERATOR_POLICY, TOPIC_BINDINGS};
use super::{Fields, SkippedDefinitions};

const FILE_BYTES_MAX: usize = 8 << 20;
/// The most faults that an error names, and the most omissions that the log does.
const FAULTS_SHOWN: usize = 8;
const SKIPPED_LOGGED: usize = 100;
const RESERVED: &str = "only a server gives names that begin with 'amq.'; clients declare such queues again when they \
                        connect, and there are no exchanges for logs, events or traces";

const UNKNOWN_KEY: &str = "there is neither mirroring nor federation; every durable queue is replicated";
const OPERATORS: &str = "operator_policies";

struct Reader<'a> {
    rehearsal: &'a mut Rehearsal,
    /// The virtual host that gets everything.
    vhost: Option<String>,
    skipped: SkippedDefinitions,
    faults: Vec<ApiError>,
    /// They wait for the queues, of which a virtual host may have more than its limit allows.
    vhost_limits: Vec<(Limited, Value)>,
}

/// Checks a file as a whole, and creates what is missing.
pub(crate) async fn import(
    client: &Client,
    request: v1::ImportDefinitionsRequest,
) -> Result<v1::ImportDefinitionsResponse> {
    let logged = if request.validate_only { 0 } else { SKIPPED_LOGGED };
    let report = client.import_definitions(request, read).await?;
    // RabbitMQ's tools do not show the body of a successful answer.
    for v1::SkippedDefinition { what, advice } in report.skipped.iter().take(logged) {
        tracing::warn!(what, advice, total = report.skipped.len(), "a definition was not imported");
    }
    Ok(report)
}

fn read(rehearsal: &mut Rehearsal, request: v1::ImportDefinitionsRequest) -> Result<Vec<v1::SkippedDefinition>> {
    if request.json.len() > FILE_BYTES_MAX {
        return Err(ApiError::invalid(format!("definitions may have {FILE_BYTES_MAX} bytes; split the file")));
    }
    let mut file = Fields::parse_file(&request.json)?;
    let mut reader = Reader {
        rehearsal,
        vhost: request.vhost,
        skipped: Default::default(),
        faults: Vec::new(),
        vhost_limits: Vec::new(),
    };
    reader.section(&mut file, "vhosts", Reader::vhost);
    if reader.rehearsal.has_policies() {
        let operators = take_operator_policies(&mut file);
        reader.section(&mut file, "policies", |reader, item| reader.policy(item, false));
        reader.section(
            &mut Fields(Map::from_iter([(OPERATORS.to_owned(), operators)])),
            OPERATORS,
            Reader::operator_policy,
        );
        reader.section(&mut file, OPERATORS, Reader::operator_policy);
    }
    reader.section(&mut file, "exchanges", Reader::exchange);
    reader.section(&mut file, "queues", Reader::queue);
    reader.section(&mut file, "bindings", Reader::binding);
    reader.section(&mut file, TOPIC_BINDINGS, Reader::binding);
    if reader.rehearsal.has_accounts() {
        reader.accounts(&mut file);
    }
    reader.check_faults()?;
    reader.skipped.add_vhost(reader.vhost.as_deref().unwrap_or_default(), &file, false);
    reader.skipped.add_rest(&file);
    let skipped = reader.skipped.into_list();
    if rehearsal.is_empty() && !skipped.is_empty() {
        let reasons = Vec::from_iter(skipped.iter().map(|it| format!("{}: {}", it.what, it.advice)));
        return Err(ApiError::invalid(with_list(
            "nothing was imported, because no part of the file can be used:",
            &reasons,
        )));
    }
    Ok(skipped)
}

/// Returns a heading, and a line for each of the first faults.
fn with_list(heading: &str, faults: &[impl std::fmt::Display]) -> String {
    let mut text = heading.to_owned();
    text.extend(faults.iter().take(FAULTS_SHOWN).map(|fault| format!("\n  {fault}")));
    if faults.len() > FAULTS_SHOWN {
        text.push_str(&format!("\n  and {} more", faults.len() - FAULTS_SHOWN));
    }
    text
}

/// Takes the operator policies out of the parameters, and returns them in the form of policies.
fn take_operator_policies(file: &mut Fields) -> Value {
    let Some(Value::Array(parameters)) = file.0.get_mut("parameters") else { return Value::Null };
    let as_policy = |parameter: Value| {
        // Some releases write an object as a list of pairs.
        let mut policy = object_of(parameter.get("value"));
        policy.extend(
            ["vhost", "name"].into_iter().filter_map(|key| Some((key.to_owned(), parameter.get(key)?.clone()))),
        );
        Value::Object(policy)
    };
    parameters.extract_if(.., |it| it.get("component").is_some_and(|it| it == OPERATOR_POLICY)).map(as_policy).collect()
}

fn object_of(value: Option<&Value>) -> Map<String, Value> {
    let pair = |pair: &Value| Some((pair.get(0)?.as_str()?.to_owned(), pair.get(1)?.clone()));
    match value {
        Some(Value::Object(fields)) => fields.clone(),
        Some(Value::Array(pairs)) => pairs.iter().filter_map(pair).collect(),
        _ => Map::new(),
    }
}

impl Reader<'_> {
    /// Takes a section out of the file, and declares its items.
    fn section(&mut self, file: &mut Fields, name: &str, read: fn(&mut Self, &Fields) -> Result<()>) {
        let items: Result<Option<Vec<Map<String, Value>>>, _> = serde_json::from_value(file.0.remove(name).into());
        if items.is_err() {
            self.faults.push(ApiError::invalid(format!("'{name}' must be a list of objects")));
        }
        for (index, item) in items.into_iter().flatten().flatten().enumerate() {
            let (place, item) = (format!("{name}[{index}]"), Fields(item));
            self.skipped.add_fields(&place, &item);
            if let Err(error) = read(self, &item) {
                self.faults.push(ApiError::new(error.code, format!("{place}: {error}")));
            }
        }
    }

    fn vhost(&mut self, item: &Fields) -> Result<()> {
        let name = item.required("name")?;
        let has_settings = self.vhost.is_none() && self.rehearsal.has_policies();
        let mut rest = item.clone();
        if has_settings && self.rehearsal.has_accounts() {
            self.vhost_limits.extend(rest.0.remove("limits").map(|values| (Limited::Vhost(name.to_owned()), values)));
        }
        self.skipped.add_vhost(name, &rest, has_settings);
        if self.vhost.is_none() {
            self.rehearsal.vhost(name)?;
        }
        if has_settings {
            self.rehearsal.configure(name, item.vhost_settings(self.rehearsal.settings(name))?)?;
        }
        Ok(())
    }

    fn operator_policy(&mut self, item: &Fields) -> Result<()> {
        self.policy(item, true)
    }

    /// Leaves out the settings of plugins and of former releases, and a policy that cannot be used at all.
    fn policy(&mut self, item: &Fields, is_operator: bool) -> Result<()> {
        let (host, name) = (self.host_of(item)?, item.required("name")?);
        let what = named(if is_operator { "operator policy" } else { "policy" }, &host, name);
        let (known, unknown): (Map<_, _>, Map<_, _>) =
            object_of(item.0.get("definition")).into_iter().partition(|(key, _)| is_policy_key(key));
        unknown.keys().for_each(|key| self.skipped.add(&format!("'{key}' of {what}"), UNKNOWN_KEY));
        if known.is_empty() && !unknown.is_empty() {
            self.skipped.add(&what, "none of its settings has an effect here");
            return Ok(());
        }
        let policy = item.policy(&host, name, is_operator);
        match policy
            .and_then(|it| self.rehearsal.policy(v1::Policy { definition: Value::Object(known).to_string(), ..it }))
        {
            Err(error) if error.code == ErrorCode::InvalidRequest => self.skipped.add(&what, &error.message),
            result => result?,
        }
        Ok(())
    }

    fn exchange(&mut self, item: &Fields) -> Result<()> {
        let (host, name) = (self.host_of(item)?, item.required("name")?);
        if name.is_empty() {
            self.rehearsal.existing += 1;
            return Ok(());
        }
        if self.is_reserved(&host, "exchange", name) {
            return self.skip(&named("exchange", &host, name));
        }
        self.rehearsal.exchange(item.exchange(&host, name)?)
    }

    fn queue(&mut self, item: &Fields) -> Result<()> {
        let (host, name) = (self.host_of(item)?, item.required("name")?);
        if self.is_reserved(&host, "queue", name) {
            return self.skip(&named("queue", &host, name));
        }
        let (mut queue, classic) = (item.queue(name)?, QueueKind::Classic.name());
        // It may be older than the default of its virtual host.
        if self.rehearsal.settings(&host).default_kind != QueueKind::Classic
            && item.text("type")? == Some(classic)
            && queue.arguments.get(QUEUE_TYPE).is_none()
        {
            queue.arguments.insert(QUEUE_TYPE, classic.into());
        }
        let declared = self.rehearsal.queue(&host, queue)?;
        if declared.zip(item.text("type")?).is_some_and(|(declared, given)| declared.name() != given) {
            self.skipped.add(
                &format!("type of {}", named("queue", &host, name)),
                "only the argument x-queue-type sets the type of a queue",
            );
        }
        Ok(())
    }

    fn binding(&mut self, item: &Fields) -> Result<()> {
        let (host, source) = (self.host_of(item)?, item.required("source")?);
        let (kind, name) = (item.required("destination_type")?, item.required("destination")?);
        if self.is_reserved(&host, "exchange", source) || self.is_reserved(&host, kind, name) {
            return self.skip(&format!("binding from '{source}' to {}", named(kind, &host, name)));
        }
        let [vhost, source, destination_kind, destination] = [&host, source, kind, name].map(str::to_owned);
        let binding =
            item.binding(v1::Binding { vhost, source, destination_kind, destination, ..Default::default() })?;
        self.rehearsal.binding(binding)
    }

    fn host_of(&self, item: &Fields) -> Result<String> {
        let unnamed =
            || ApiError::invalid("'vhost' is missing; name one with --vhost, or post to /api/definitions/VHOST");
        Ok(self.vhost.as_deref().or(item.text("vhost")?).ok_or_else(unnamed)?.to_owned())
    }

    /// Returns whether a name was given by the exporting server, and cannot be declared.
    fn is_reserved(&self, host: &str, kind: &str, name: &str) -> bool {
        let is_built_in = || self.rehearsal.has_exchange(host, name);
        name.starts_with(RESERVED_PREFIX) && (kind == "queue" || (kind == "exchange" && !is_built_in()))
    }

    fn skip(&mut self, what: &str) -> Result<()> {
        self.skipped.add(what, RESERVED);
        Ok(())
    }

    fn check_faults(&self) -> Result<()> {
        let Some(first) = self.faults.first() else { return Ok(()) };
        let text = with_list("nothing was imported; correct or remove these definitions:", &self.faults);
        Err(if first.code == ErrorCode::PermissionDenied {
            ApiError::new(first.code, text)
        } else {
            ApiError::invalid(text)
        })
    }
}
