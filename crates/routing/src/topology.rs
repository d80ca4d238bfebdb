//! The virtual hosts of a cluster, with their exchanges, queues and bindings.
