//! The sections `tls` and `auth`, and which ports they protect.

use highwater_metadata::User;
use highwater_net::{Port, TlsFiles};
use highwater_service::login::{CertificateRule, ProviderOptions, is_secure_address};
use highwater_types::TopicName;

use super::{Check, raw};
use crate::config::error::ConfigError;
use crate::config::{AuthConfig, TlsConfig};

impl Check {
    pub(super) fn tls(&self, raw: raw::Tls) -> Result<Option<TlsConfig>, ConfigError> {
        let files = [("tls.certificate", &raw.certificate), ("tls.key", &raw.key), ("tls.authority", &raw.authority)];
        let (also_plain, ports) = (raw.also_plain.0, raw::OPTIONS.iter().filter(|option| option.name == "listen"));
        if !also_plain.iter().all(|name| ports.clone().any(|port| port.section == name)) {
            let mut names: Vec<_> = ports.map(|port| format!("{:?}", port.section)).collect();
            names.sort_unstable();
            return Err(self.not_allowed("tls.also_plain", format!("a list of one or more of {}", names.join(", "))));
        }
        if files.iter().all(|(_, path)| path.is_empty()) && raw.client_authority.is_empty() {
            return Ok(None);
        }
        if let Some((key, _)) = files.iter().find(|(_, path)| path.is_empty()) {
            let allowed = "set: tls.certificate, tls.key and tls.authority are only valid together".to_owned();
            return Err(self.not_allowed(key, allowed));
        }
        let files = TlsFiles {
            certificate: raw.certificate.into(),
            key: raw.key.into(),
            authority: raw.authority.into(),
            client_authority: Some(raw.client_authority).filter(|path| !path.is_empty()).map(Into::into),
        };
        Ok(Some(TlsConfig { files, also_plain }))
    }

    pub(super) fn auth(&self, raw: raw::Auth) -> Result<AuthConfig, ConfigError> {
        if !raw.first_user.is_empty()
            && let Some(reason) = User::invalid_name(&raw.first_user)
        {
            return Err(self.not_allowed("auth.first_user", format!("a valid user name: {reason}")));
        }
        let rules = raw.certificate_users.0.iter().map(|rule| rule.parse());
        let certificate_users = rules.collect::<Result<Vec<CertificateRule>, String>>();
        let invalid_rule = |reason| self.not_allowed("auth.certificate_users", format!("a list of rules: {reason}"));
        if !raw.audit_topic.is_empty() && TopicName::new(&raw.audit_topic).is_err() {
            return Err(self.not_allowed("auth.audit_topic", "the name of a topic".to_owned()));
        }
        Ok(AuthConfig {
            certificate_users: certificate_users.map_err(invalid_rule)?,
            oidc: self.oidc(&raw)?,
            login_lifetime: Some(raw.login_lifetime.0).filter(|lifetime| !lifetime.is_zero()),
            audit_topic: Some(raw.audit_topic).filter(|topic| !topic.is_empty()),
            first_user: Some(raw.first_user).filter(|name| !name.is_empty()),
            first_password_file: Some(raw.first_password_file).filter(|path| !path.is_empty()).map(Into::into),
            allow_anonymous: raw.allow_anonymous,
        })
    }

    fn oidc(&self, raw: &raw::Auth) -> Result<Option<ProviderOptions>, ConfigError> {
        let raw::Auth { oidc_issuer: issuer, oidc_audience: audience, oidc_user_claim: user_claim, .. } = raw;
        if issuer.is_empty() {
            return Ok(None);
        }
        if !is_secure_address(issuer) {
            return Err(self.not_allowed("auth.oidc_issuer", "an address that begins with https://".to_owned()));
        }
        if audience.is_empty() || user_claim.is_empty() {
            let key = if audience.is_empty() { "auth.oidc_audience" } else { "auth.oidc_user_claim" };
            return Err(self.not_allowed(key, "set when auth.oidc_issuer is set".to_owned()));
        }
        Ok(Some(ProviderOptions {
            issuer: issuer.clone(),
            audience: audience.clone(),
            user_claim: user_claim.clone(),
            authority: Some(&raw.oidc_authority).filter(|path| !path.is_empty()).map(Into::into),
        }))
    }

    /// Returns whether only those who have a certificate or a login can use a port.
    pub(super) fn is_protected(&self, section: &str) -> bool {
        let needs_login = self.auth.needs_login() && !self.auth.allow_anonymous;
        (needs_login && section != Port::NODES.name)
            || self.tls.as_ref().is_some_and(|tls| {
                let is_closed = section == Port::NODES.name || tls.files.client_authority.is_some();
                is_closed && tls.also_plain.iter().all(|port| port != section)
            })
    }
}
