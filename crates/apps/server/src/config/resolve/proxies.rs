//! The settings about what is in front of a node: networks, the path prefix, and the origins of web pages.

use std::net::IpAddr;

use ipnet::IpNet;

use super::Check;
use crate::config::error::ConfigError;
use crate::config::units::List;

impl Check {
    pub(super) fn networks(&self, key: &'static str, list: &List) -> Result<Vec<IpNet>, ConfigError> {
        let network = |text: &String| text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
        let allowed = || "a list of networks, such as 10.0.0.0/8 or 192.168.1.7/32".to_owned();
        list.0.iter().map(network).collect::<Option<_>>().ok_or_else(|| self.not_allowed(key, allowed()))
    }

    pub(super) fn path_prefix(&self, text: &str) -> Result<String, ConfigError> {
        let is_free = |prefix: &&str| prefix.is_empty() || !highwater_http::is_own_path(prefix);
        let allowed =
            "a path such as /highwater that does not begin with one of the port's own, such as /v1 or /console";
        let prefix = highwater_http::path_prefix(text).filter(is_free);
        prefix.map(str::to_owned).ok_or_else(|| self.not_allowed("http.path_prefix", allowed.to_owned()))
    }

    /// Returns the origins as browsers write them.
    pub(super) fn origins(&self, list: &List) -> Result<Vec<String>, ConfigError> {
        let origin = |text: &String| {
            let (scheme, host) = text.strip_suffix('/').unwrap_or(text).split_once("://")?;
            let default_port = if scheme == "https" { ":443" } else { ":80" };
            let host = host.strip_suffix(default_port).unwrap_or(host);
            let is_plain =
                |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || "-.:[]".contains(c));
            (is_plain(scheme) && is_plain(host)).then(|| format!("{scheme}://{host}"))
        };
        let allowed = || "a list of origins without paths or wildcards, such as https://shop.example.com".to_owned();
        let origins = list.0.iter().map(origin).collect::<Option<_>>();
        origins.ok_or_else(|| self.not_allowed("http.allowed_origins", allowed()))
    }
}
