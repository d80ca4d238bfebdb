//! The types and functions of the subjects that fronts may name. None of them leads to a subject's service, so every operation
//! still begins at a [`Client`](crate::Client).

pub mod broadcast {
    pub use highwater_api_redis::broadcast::{
        BACKLOG_BYTES_MAX, Broadcast, Kind, Matcher, NAME_BYTES_MAX, Notice, Publication, Subscriber,
    };
}

pub mod login {
    pub use highwater_api_core::login::{
        CLOCK_SKEW_MAX, CertificateRule, Expulsion, LoginOptions, Mechanism, Password, SESSION_LIFETIME, ScramClient,
        ScramCredential, Signature, SignatureError, looks_like_token, new_password, random, withdrawn,
    };
    pub use highwater_oidc::{KeySource, Provider, ProviderError, ProviderOptions, Proxy, is_secure_address};
}

pub mod management {
    pub use highwater_api_amqp::management::{
        BindingFilter, Definitions, Demand, LimitChange, ListRoom, Reach, Rehearsal, Tag, TaggedUser, UserChange,
        check_message, missing, table_of, text_of,
    };
    pub use highwater_api_core::error::unknown;
    pub use highwater_api_topology::Intent;
    pub use highwater_metadata::{Permission, Scope};
    pub use highwater_notation::shown::printable;
}

pub mod messaging {
    pub use highwater_api_amqp::messaging::{
        Channel, ChannelInfo, Confirmed, Connection, ConnectionInfo, Consume, ConsumerInfo, Delivery, Event, LinkTerms,
        Peer, Publish, Settlement, Sharing, TOPICS, TopicSubscription, Transaction, Uncommitted,
    };
    pub use highwater_api_relay::blocking::{Blocked, Blocking};
    pub use highwater_api_relay::protocol::{ConsumerId, QueueStatus};
}

pub mod mirrors {
    pub use highwater_api_mirrors::{
        Bound, Broker, Dialer, FetchLimits, Fetched, Layout, Place, Position, SourceCall, SourceError, SourceGroup,
        SourceMember, SourceResult, TopicLayout, Trouble,
    };
    pub use highwater_metadata::mirror::{SourceLogin, SourceSetting};
}

pub mod queues {
    pub use highwater_api_queues::{
        AMQP_KIND, ATTACHED_KIND, Counts, Deliveries, Delivery, OWN_KIND, REDIS_KIND, SQS_KIND, Verdict, Worker,
        default_queue_settings, ids, is_declared_kind,
    };
    pub use highwater_api_relay::Proto;
    pub use highwater_groups::queue::{AckToken, Batching, FROM_SOURCE, Terms};
    pub use highwater_routing::extensions::QUEUE_TOPIC;
    pub use highwater_routing::topology::DEFAULT_VHOST;
}

pub mod quotas {
    pub use highwater_api_core::quotas::{LimitChange, Quota, kind_of};
}

pub mod reasons {
    pub use highwater_api_core::reasons::{WILDCARD, main_line, parts, pattern};
}

pub mod sqs {
    pub use highwater_api_queues::sqs_queues::{Position, calls, record};
    pub use highwater_api_sqs::{
        Endpoints, NO_SOURCE, NO_TARGET, NewEndpoint, NewRecord, Routed, SnsTopic, SqsOperations, Standing,
        Subscription,
    };
    pub use highwater_api_topology::ENDPOINT;
    pub use highwater_metadata::{MoveStatus, MoveTask, Redrive, SigningKey, SqsQueue};
}

pub mod streams {
    pub use highwater_api_log::stream_topics::{NAME_BYTES_MAX, topic_of_key};
    pub use highwater_api_redis::streams::{
        Added, Condition, Entries, Entry, Group, GroupState, IdChoice, Keep, LastId, Limits, Lock, MemberRange,
        NewEntry, NewRecord, OtherTopic, PENDING_MAX, Pending, Placement, References, Refused, Removal, Span, Stream,
        Summary, Survey, Trim, ValueKind, Wanted,
    };
    pub use highwater_groups::queue::assignment::{Assigned, Assignee, Count, Selection, Transfer};
    pub use highwater_metadata::queue_names::OF_PARTITION;
    pub use highwater_metadata::stream_names::{DATABASES, escape, split_database, unescape};
}

pub mod summary {
    pub use highwater_api_queues::summary::{GroupSummary, QueueSummary, Summary, TopicSummary};

    pub use crate::admin::moves::{MoveReason, Moves, PartitionMove, Repair};
    pub use crate::admin::topic_flow::{QueueKey, TopicFlow};
}

pub mod topics {
    pub use highwater_api_log::topics::{
        ClusterView, CreatedTopic, DeletedTopic, DiskUsage, Election, ElectionError, Elections, GroupSettings, Leaders,
        Move, NewTopic, NodeView, Quorum, QuorumMember, Reassignment, ReassignmentError, ReassignmentFault,
        ReplicaUsage, SettingEdit, TopicChange, TopicChangeError, TopicKey, TopicSetting, TopicView, check_name,
    };
    pub use highwater_metadata::group_config::{GroupConfigChange, GroupSetting, ValueKind};
    pub use highwater_metadata::settings::Unit;
    pub use highwater_metadata::{Setting, SettingValue};
}

pub mod topology {
    pub use highwater_api_amqp::virtual_host::VirtualHost;
    pub use highwater_api_topology::Result;
    pub use highwater_routing::topology::{DeclareExchange, DeclareQueue};
}

pub mod transactions {
    pub use highwater_groups::transaction::{ID_EXPIRY_MS, Producer};
}

pub mod webhooks {
    pub use highwater_api_queues::webhooks::{CallPolicy, WebhookCaller};
    pub use highwater_metadata::Webhook;
}
