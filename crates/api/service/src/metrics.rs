//! The metrics page, and the sources of the values that belong to no subject of the service.

mod groups;
mod links;
mod node;
mod scrape;
mod scrub;

pub use highwater_api_core::metrics::{Family, Kind, Labels, Sample, Source, Value};

pub(crate) use self::groups::GroupSource;
pub(crate) use self::links::LinkSource;
pub(crate) use self::node::NodeSource;
pub use self::scrape::Scrape;
pub(crate) use self::scrape::Sources;
pub(crate) use self::scrub::ScrubSource;
