//! The operations on virtual hosts. Those on exchanges, named queues and bindings are methods of [`VirtualHost`].

use futures_util::future::BoxFuture;
use highwater_routing::topology::{Request, no_vhost};
use highwater_types::FeatureLevel;

use super::Client;
use crate::topology::{Result, VirtualHost};

impl Client {
    /// Opens a virtual host.
    pub fn virtual_host(&self, name: &str) -> Result<VirtualHost> {
        let vhost = VirtualHost::new(self.0.clone(), name);
        vhost.check_entry()?;
        self.0.require(FeatureLevel::NINE, "a virtual host")?;
        if self.0.router.image().topology().has_vhost(name) { Ok(vhost) } else { Err(no_vhost(name)) }
    }

    /// Returns the names of the virtual hosts that the client may open, sorted.
    pub fn virtual_hosts(&self) -> Vec<String> {
        let may_enter = |name: &&str| VirtualHost::new(self.0.clone(), name).may_enter();
        self.0.router.image().topology().vhosts().filter(may_enter).map(str::to_owned).collect()
    }

    /// Creates a virtual host, unless it exists.
    pub fn create_virtual_host(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        self.change_virtual_host(name, Request::CreateVhost)
    }

    /// Deletes a virtual host with its exchanges, its queues and their messages, if it exists.
    pub fn delete_virtual_host(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        self.change_virtual_host(name, Request::DeleteVhost)
    }

    fn change_virtual_host(&self, name: &str, request: fn(String) -> Request) -> BoxFuture<'static, Result<()>> {
        let (vhost, request) = (VirtualHost::new(self.0.clone(), name), request(name.to_owned()));
        Box::pin(async move { vhost.change(request).await })
    }
}
