//! Permissions: rules that say which user may do what to which resource. The operations, the resources and their numbers
//! are those of Kafka's ACLs.
//!
//! Owns: the form of a rule. The metadata decides what a set of rules allows.

use std::fmt;

/// The user, host or name that stands for all of them.
pub const ANY: &str = "*";
/// The only name of the cluster in a rule.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// The prefix of a role where a rule names a user. No user has such a name.
pub const ROLE_PREFIX: &str = "role:";

macro_rules! numbered {
    ($(#[$doc:meta])* $Type:ident { $($(#[$each:meta])* $name:ident = $number:literal, $text:literal;)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $Type {
            $($(#[$each])* $name = $number,)+
        }

        impl $Type {
            /// All values.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// Returns the number in Kafka's protocol and in `highwater.v1`.
            #[must_use]
            pub const fn number(self) -> i32 {
                self as i32
            }

            /// Returns the value with this number; `None` if this version does not know it.
            #[must_use]
            pub fn from_number(number: i32) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.number() == number)
            }

            /// Returns the name that people write.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)+
                }
            }

            /// Returns the value with this name.
            #[must_use]
            pub fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.name() == name)
            }
        }

        impl fmt::Display for $Type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }

        $crate::codes! { $Type { $($name = $number),+ } }
    };
}

numbered! {
    /// The kind of thing that a rule is about.
    ResourceKind {
        /// A topic.
        Topic = 2, "topic";
        /// A consumer group or a queue group.
        Group = 3, "group";
        /// The cluster as a whole.
        Cluster = 4, "cluster";
        /// The transactional id of a producer.
        TransactionalId = 5, "transactional-id";
    }
}

numbered! {
    /// An action on a resource.
    Operation {
        /// Every operation.
        All = 2, "all";
        /// Read records, or be a member of a group.
        Read = 3, "read";
        /// Write records.
        Write = 4, "write";
        /// Create a topic.
        Create = 5, "create";
        /// Delete a topic, its records, or a group.
        Delete = 6, "delete";
        /// Add partitions to a topic; manage nodes, users and rules.
        Alter = 7, "alter";
        /// See that it exists, and its state.
        Describe = 8, "describe";
        /// Act as a node of the cluster, in Kafka. No client needs it here.
        ClusterAction = 9, "cluster-action";
        /// See settings.
        DescribeConfigs = 10, "describe-configs";
        /// Change settings, or manage a queue.
        AlterConfigs = 11, "alter-configs";
        /// Get the id of an idempotent producer. The permission to write to a topic includes it.
        IdempotentWrite = 12, "idempotent-write";
    }
}

impl ResourceKind {
    /// Returns the operations that this kind of resource has, except `All`.
    #[must_use]
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read, Write,
        };
        match self {
            Self::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite],
            Self::TransactionalId => &[Write, Describe],
        }
    }
}

/// A rule: a user may do something, or may not.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessRule {
    /// The name of the user; `*` is everybody, and `role:NAME` every user with that role.
    pub user: String,
    /// The kind of the resource.
    pub resource: ResourceKind,
    /// The name of the resource; `*` is every one of this kind.
    pub name: String,
    /// `true` if the rule is about every resource whose name begins with `name`.
    pub is_prefix: bool,
    /// The operation.
    pub operation: Operation,
    /// The IP address of the client; `*` is every one.
    pub host: String,
    /// `true` if the user may not. This counts more than all rules that allow it.
    pub is_denied: bool,
}

crate::message! {
    AccessRule { user = 1, resource = 2, name = 3, is_prefix = 4, operation = 5, host = 6, is_denied = 7 }
}

impl AccessRule {
    /// Returns the rule that allows something to a user, from every address. A `*` at the end of the name stands for
    /// every name that begins so.
    #[must_use]
    pub fn allow(user: &str, operation: Operation, resource: ResourceKind, name: &str) -> Self {
        let prefix = name.strip_suffix(ANY).filter(|prefix| !prefix.is_empty());
        Self {
            user: user.to_owned(),
            resource,
            name: prefix.unwrap_or(name).to_owned(),
            is_prefix: prefix.is_some(),
            operation,
            host: ANY.to_owned(),
            is_denied: false,
        }
    }

    /// Returns the resource as the command line writes it, such as `topic:orders*`.
    #[must_use]
    pub fn resource_text(&self) -> String {
        match self.resource {
            ResourceKind::Cluster => self.resource.to_string(),
            kind => format!("{kind}:{}{}", self.name, if self.is_prefix { ANY } else { "" }),
        }
    }

    /// Returns whether the name has a `*` that is no wildcard, and so matches only a `*`.
    #[must_use]
    pub fn has_literal_star(&self) -> bool {
        self.name.contains(ANY) && (self.name != ANY || self.is_prefix)
    }

    /// Returns the rule that denies the same.
    #[must_use]
    pub fn denied(self) -> Self {
        Self { is_denied: true, ..self }
    }
}

impl fmt::Display for AccessRule {
    /// Writes the rule as the command line reads it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { user, operation, host, .. } = self;
        let verb = if self.is_denied { "deny" } else { "allow" };
        write!(f, "{verb} {user} {operation} {}", self.resource_text())?;
        if host == ANY { Ok(()) } else { write!(f, " --host {host}") }
    }
}
