//! A message, as it is published to an exchange and delivered from a queue.
