//! The operations on virtual hosts. Those on exchanges, named queues and bindings are methods of [`VirtualHost`].

use futures_util::future::BoxFuture;
use highwater_api_amqp::virtual_host::VirtualHost;
use highwater_api_topology::{Declarations, Result};

use super::Client;

impl Client {
    /// Opens a virtual host.
    pub fn virtual_host(&self, name: &str) -> Result<VirtualHost> {
        self.0.amqp().virtual_host(name)
    }

    /// Returns the names of the virtual hosts that the client may open, sorted.
    pub fn virtual_hosts(&self) -> Vec<String> {
        Declarations::vhost_names(&self.0)
    }

    /// Creates a virtual host, unless it exists.
    pub fn create_virtual_host(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        self.0.amqp().create_virtual_host(name)
    }

    /// Deletes a virtual host with its exchanges, its queues and their messages, if it exists.
    pub fn delete_virtual_host(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        self.0.amqp().delete_virtual_host(name)
    }
}
