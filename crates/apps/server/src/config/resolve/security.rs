//! The sections `tls` and `auth`, and which ports they protect.

use std::path::PathBuf;

use highwater_metadata::User;
use highwater_net::{KeyFiles, Port, TlsFiles};
use highwater_service::TrustedProxies;
use highwater_service::login::{CertificateRule, KeySource, ProviderOptions, Proxy, is_secure_address};
use highwater_types::TopicName;

use super::{Check, raw};
use crate::config::error::ConfigError;
use crate::config::{AuthConfig, TlsConfig};

fn path(text: &str) -> Option<PathBuf> {
    (!text.is_empty()).then(|| text.into())
}

impl Check {
    pub(super) fn tls(&self, raw: raw::Tls, has_peers: bool) -> Result<Option<TlsConfig>, ConfigError> {
        let files = [("tls.certificate", &raw.certificate), ("tls.key", &raw.key), ("tls.authority", &raw.authority)];
        let (also_plain, ports) = (raw.also_plain.0, raw::OPTIONS.iter().filter(|option| option.name == "listen"));
        if !also_plain.iter().all(|name| ports.clone().any(|port| port.section == name)) {
            let mut names: Vec<_> = ports.map(|port| format!("{:?}", port.section)).collect();
            names.sort_unstable();
            return Err(self.not_allowed("tls.also_plain", format!("a list of one or more of {}", names.join(", "))));
        }
        let others = [&raw.client_authority, &raw.cluster_certificate, &raw.cluster_key];
        if files.iter().map(|(_, path)| *path).chain(others).all(String::is_empty) && raw.node_names.0.is_empty() {
            return Ok(None);
        }
        if let Some((key, _)) = files.iter().find(|(_, path)| path.is_empty()) {
            let allowed = "set: tls.certificate, tls.key and tls.authority are only valid together".to_owned();
            return Err(self.not_allowed(key, allowed));
        }
        let cluster = match (path(&raw.cluster_certificate), path(&raw.cluster_key)) {
            (Some(certificate), Some(key)) => Some(KeyFiles { certificate, key }),
            (None, None) => None,
            (certificate, _) => {
                let missing = if certificate.is_none() { "tls.cluster_certificate" } else { "tls.cluster_key" };
                let allowed = "set: tls.cluster_certificate and tls.cluster_key are only valid together".to_owned();
                return Err(self.not_allowed(missing, allowed));
            }
        };
        let files = TlsFiles {
            own: KeyFiles { certificate: raw.certificate.into(), key: raw.key.into() },
            cluster,
            authority: raw.authority.into(),
            node_names: raw.node_names.0,
            client_authority: path(&raw.client_authority),
            has_peers,
        };
        Ok(Some(TlsConfig { files, also_plain }))
    }

    pub(super) fn auth(&self, raw: raw::Auth) -> Result<AuthConfig, ConfigError> {
        if !raw.first_user.is_empty()
            && let Some(reason) = User::invalid_login(&raw.first_user)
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
            proxies: TrustedProxies {
                networks: self.networks("auth.trusted_proxies", &raw.trusted_proxies)?,
                headers: raw.proxy_headers,
            },
            login_lifetime: Some(raw.login_lifetime.0).filter(|lifetime| !lifetime.is_zero()),
            audit_topic: Some(raw.audit_topic).filter(|topic| !topic.is_empty()),
            first_user: Some(raw.first_user).filter(|name| !name.is_empty()),
            first_password_file: path(&raw.first_password_file),
            first_password: None,
            allow_anonymous: raw.allow_anonymous,
        })
    }

    fn oidc(&self, raw: &raw::Auth) -> Result<Option<ProviderOptions>, ConfigError> {
        let raw::Auth { oidc_issuer: issuer, oidc_jwks: jwks, oidc_proxy: proxy, .. } = raw;
        if issuer.is_empty() {
            let others = [&raw.oidc_jwks, &raw.oidc_token_file, &raw.oidc_proxy];
            return match others.into_iter().all(String::is_empty) {
                true => Ok(None),
                false => {
                    Err(self.not_allowed("auth.oidc_issuer", "set when other settings of a provider are".to_owned()))
                }
            };
        }
        let insecure = |key| self.not_allowed(key, "an address that begins with https://".to_owned());
        let keys = match jwks.as_str() {
            "" if is_secure_address(issuer) => KeySource::Discovery,
            "" => return Err(insecure("auth.oidc_issuer")),
            address if is_secure_address(address) => KeySource::Address(address.to_owned()),
            address if address.contains("://") => return Err(insecure("auth.oidc_jwks")),
            file => KeySource::File(file.into()),
        };
        let needed = |key, value: &String| match value.is_empty() {
            true => Err(self.not_allowed(key, "set when auth.oidc_issuer is set".to_owned())),
            false => Ok(value.clone()),
        };
        let no_proxy = || self.not_allowed("auth.oidc_proxy", "an address such as http://proxy:3128".to_owned());
        Ok(Some(ProviderOptions {
            issuer: issuer.clone(),
            audience: needed("auth.oidc_audience", &raw.oidc_audience)?,
            audience_claim: needed("auth.oidc_audience_claim", &raw.oidc_audience_claim)?,
            user_claim: needed("auth.oidc_user_claim", &raw.oidc_user_claim)?,
            authority: path(&raw.oidc_authority),
            keys,
            token_file: path(&raw.oidc_token_file),
            proxy: (!proxy.is_empty()).then(|| Proxy::parse(proxy).ok_or_else(no_proxy)).transpose()?,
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
