//! The front for AMQP 0-9-1, the protocol of RabbitMQ's clients.
