//! The reasons for which an operation on exchanges and queues is refused.
