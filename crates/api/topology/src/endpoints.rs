//! The bindings that are subscriptions of HTTP endpoints, whose URLs and ids are not for everybody to see.

use highwater_metadata::MetadataImage;
use highwater_notation::url::only_server;
use highwater_routing::table::Table;
use highwater_routing::topology::{Binding, Destination};

/// The argument with the URL as clients see it, without its password.
pub const ENDPOINT: &str = "x-endpoint";

/// Returns whether a binding is the subscription of an endpoint.
pub(crate) fn is_of_endpoint(image: &MetadataImage, binding: &Binding) -> bool {
    matches!(&binding.destination, Destination::Topic(name) if image.is_for_endpoint(name))
}

/// Returns the arguments of a binding for a list, which has only the server of an endpoint.
pub fn listed_arguments(image: &MetadataImage, binding: &Binding) -> Table {
    let mut arguments = binding.arguments.clone();
    if let Some(url) = binding.text(ENDPOINT)
        && is_of_endpoint(image, binding)
    {
        arguments.insert(ENDPOINT, only_server(url).as_str().into());
    }
    arguments
}
