//! Puts the subjects of the service together: their states, their handlers for other nodes, and their background work.

use highwater_api_amqp::AmqpService;
use highwater_api_amqp::messaging::LocalHosts;
use highwater_api_core::subject::States;
use highwater_api_core::{ServiceOptions, subject};
use highwater_api_fairness::FairnessService;
use highwater_api_groups::GroupService;
use highwater_api_log::LogService;
use highwater_api_mirrors::MirrorService;
use highwater_api_queues::QueueService;
use highwater_api_redis::RedisService;
use highwater_api_redis::streams::Order;
use highwater_api_relay::{Handlers, RelayService};
use highwater_api_schedules::ScheduleService;
use highwater_api_sqs::SqsService;
use highwater_api_topology::TopologyService;
use highwater_broker::node::Node;

subject! {
    /// The service of a request, with the way to every subject, and the operations that need several of them.
    pub(crate) struct AdminService(GroupService)
}

/// Returns the states of all subjects for a node whose service opens.
pub(crate) fn states(node: &Node, options: &ServiceOptions) -> States {
    let mut states = States::default();
    let mut handlers = Handlers::default();
    TopologyService::install(&mut states, &options.clock);
    LogService::install(&mut states, node, options, &Order);
    QueueService::install(&mut states, &mut handlers);
    GroupService::install(&mut states);
    AmqpService::install(&mut states, &mut handlers);
    RedisService::install(&mut states, &mut handlers);
    MirrorService::install(&mut states);
    ScheduleService::install(&mut states);
    FairnessService::install(&mut states, &mut handlers);
    RelayService::install(&mut states, handlers, &LocalHosts);
    states
}

impl AdminService {
    pub(crate) fn log(&self) -> LogService {
        LogService::of(self)
    }

    pub(crate) fn groups(&self) -> GroupService {
        GroupService::of(self)
    }

    pub(crate) fn queues(&self) -> QueueService {
        QueueService::of(self)
    }

    pub(crate) fn amqp(&self) -> AmqpService {
        AmqpService::of(self)
    }

    pub(crate) fn redis(&self) -> RedisService {
        RedisService::of(self)
    }

    pub(crate) fn mirrors(&self) -> MirrorService {
        MirrorService::of(self)
    }

    pub(crate) fn schedules(&self) -> ScheduleService {
        ScheduleService::of(self)
    }

    /// Starts the work that no client asks for. It ends when the node stops.
    pub(crate) fn start_background_work(&self) {
        self.shutdown.spawn_background(TopologyService::of(self).sweep_queues());
        self.shutdown.spawn_background(self.amqp().supervise_hosts());
        self.shutdown.spawn_background(self.queues().supervise_movers());
        self.shutdown.spawn_background(SqsService::of(self).run_sqs_move_tasks());
        self.shutdown.spawn_background(self.redis().sweep_streams());
        self.shutdown.spawn_background(self.mirrors().run_mirrors());
        self.shutdown.spawn_background(self.schedules().run_schedules());
        self.shutdown.spawn_background(FairnessService::of(self).share_workers());
    }
}
