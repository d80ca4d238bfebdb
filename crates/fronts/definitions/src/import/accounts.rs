//! Reads the users, permissions and limits of a file.
//!
//! A user that cannot be carried over is left out with its permissions. A faulty permission or limit fails the import, because
//! without it a user could do more than before.

use highwater_routing::limit::Limited;
use highwater_service::Result;
use highwater_service::management::Scope;
use highwater_types::ErrorCode;
use serde_json::{Map, Value};

use super::{Fields, Reader, object_of};
use crate::export::VHOST_LIMITS;

const SET_ALONE: &str = "use 'highwater user create', or PUT /api/users/NAME";

impl Reader<'_> {
    /// As in RabbitMQ, an import into one virtual host has no users.
    pub(super) fn accounts(&mut self, file: &mut Fields) {
        if let Some(Value::Array(parameters)) = file.0.get_mut("parameters") {
            let limits = parameters.extract_if(.., |it| it.get("component").is_some_and(|it| it == VHOST_LIMITS));
            let mut part = Fields(Map::from_iter([(VHOST_LIMITS.to_owned(), limits.collect())]));
            self.section(&mut part, VHOST_LIMITS, |reader, item| {
                reader.limits(&Limited::Vhost(reader.host_of(item)?), item.0.get("value"))
            });
        }
        if let Some(vhost) = self.vhost.clone() {
            self.vhost_limits.extend(file.0.remove("limits").map(|values| (Limited::Vhost(vhost), values)));
        }
        for (of, values) in std::mem::take(&mut self.vhost_limits) {
            let result = self.limits(&of, Some(&values));
            self.faults.extend(result.err());
        }
        if self.vhost.is_some() {
            return;
        }
        self.section(file, "users", Self::user);
        self.section(file, "permissions", |reader, item| reader.permission(item, None));
        self.section(file, "topic_permissions", |reader, item| {
            reader.permission(item, Some(item.permitted_exchange()?))
        });
    }

    fn user(&mut self, item: &Fields) -> Result<()> {
        let name = item.required("name")?;
        let mut tagged = item.clone();
        tagged.0.entry("tags").or_insert_with(|| "".into());
        match tagged.user(name).and_then(|user| self.rehearsal.user(user)) {
            Err(error) if error.code == ErrorCode::InvalidRequest => {
                self.skipped.add(&format!("user '{name}'"), &format!("{error}; {SET_ALONE}"));
            }
            result => result?,
        }
        if self.rehearsal.has_user(name) {
            self.limits(&Limited::User(name.to_owned()), item.0.get("limits"))?;
        }
        Ok(())
    }

    fn permission(&mut self, item: &Fields, exchange: Option<String>) -> Result<()> {
        let scope = Scope { user: item.required("user")?.to_owned(), vhost: self.host_of(item)?, exchange };
        if !self.rehearsal.has_user(&scope.user) {
            let what = format!("permissions of user '{}' in vhost '{}'", scope.user, scope.vhost);
            self.skipped.add(&what, "create the user, and repeat the import");
            return Ok(());
        }
        self.rehearsal.permission(item.permission(scope)?)
    }

    fn limits(&mut self, of: &Limited, values: Option<&Value>) -> Result<()> {
        let values = Fields(object_of(values));
        values.0.keys().try_for_each(|name| self.rehearsal.limit(values.limit(of.clone(), name, name)?))
    }
}
