//! A cluster whose machines take turns with the test, and what an operator can do to it.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::LocalBoxFuture;
use highwater_broker::partition::PartitionHandle;
use highwater_broker::peer::MemoryNetwork;
use highwater_proto::v1;
use highwater_runtime::clock::Clock;
use highwater_service::Client;
use highwater_tests::Dice;
use highwater_tests::wait::until;
use highwater_types::{PartitionId, TopicPartition};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{sleep, timeout};

use super::machine::{Machine, Power, address, runtime};

/// The length of a turn, and so about the time that a message needs between two machines.
const STEP: Duration = Duration::from_millis(4);
const RUN_MAX: Duration = Duration::from_secs(900);

#[derive(Clone)]
pub(super) struct Cluster {
    machines: Rc<[RefCell<Machine>]>,
    pub(super) network: MemoryNetwork,
    pub(super) seed: u64,
    pub(super) user: Option<&'static str>,
}

/// Returns the seeds that the environment asks for; by default, so many from 1 on.
pub(super) fn seeds(count: usize) -> impl Iterator<Item = u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<usize>().unwrap());
    (number("HIGHWATER_FIRST_SEED").unwrap_or(1) as u64..).take(number("HIGHWATER_SEEDS").unwrap_or(count))
}

/// Runs a test once for each seed.
pub(super) fn simulate(size: usize, test: impl AsyncFn(&Cluster)) {
    for seed in seeds(1) {
        simulate_seed(seed, size, &test);
    }
}

pub(super) fn simulate_seed(seed: u64, size: usize, test: impl AsyncFn(&Cluster)) {
    println!("seed {seed}, {size} nodes");
    let (_simulation, network) = (highwater_runtime::simulate(seed), MemoryNetwork::new(Clock::system()));
    let machine = |number| Machine::new(number, size, network.clone(), Dice::new(seed).fork(number as u64)).into();
    let cluster = Cluster { machines: (0..size).map(machine).collect(), network, seed, user: None };
    cluster.run(Box::pin(async {
        cluster.mend().await;
        test(&cluster).await;
    }));
}

pub(super) async fn pass_seconds(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

impl Cluster {
    fn run(&self, mut test: LocalBoxFuture<'_, ()>) {
        let (clients, mut now) = (runtime(&mut Dice::new(self.seed)), Duration::ZERO);
        while clients.block_on(async { timeout(STEP, &mut test).await }).is_err() {
            now += STEP;
            assert!(now < RUN_MAX, "the test does not end");
            self.machines.iter().for_each(|machine| machine.borrow_mut().run(now, STEP));
        }
        (0..self.size()).for_each(|number| self.network.vanish(&address(number)));
    }

    pub(super) fn as_user(&self, user: &'static str) -> Self {
        Self { user: Some(user), ..self.clone() }
    }

    pub(super) const fn user(&self) -> Option<&'static str> {
        self.user
    }

    pub(super) fn authorization(&self) -> Option<String> {
        self.user.map(|user| format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{user}"))))
    }

    pub(super) fn plain_login(&self) -> String {
        format!("\0{0}\0{0}", self.user.unwrap_or("guest"))
    }

    pub(super) fn size(&self) -> usize {
        self.machines.len()
    }

    pub(super) fn machine(&self, number: usize) -> RefMut<'_, Machine> {
        self.machines[number].borrow_mut()
    }

    pub(super) fn set(&self, number: usize, power: Power) {
        println!("machine {number}: {power:?}");
        self.machine(number).power = power;
    }

    pub(super) fn cut(&self, one: usize, other: usize) {
        println!("machines {one} and {other}: cut");
        self.network.cut(&address(one), &address(other));
    }

    /// Ends all faults, and waits until every node serves.
    pub(super) async fn mend(&self) {
        self.network.heal_all();
        self.machines.iter().for_each(|machine| machine.borrow_mut().power = Power::On);
        until("all nodes are ready", async || self.machines.iter().all(|it| it.borrow().serving().is_some())).await;
        for number in 0..self.size() {
            until("the node is in contact", async || self.admin(number, async |admin| !admin.is_turned_away()).await)
                .await;
        }
    }

    pub(super) fn connect(&self, number: usize, port: &str) -> Option<DuplexStream> {
        Some(self.machine(number).serving()?.connect(port))
    }

    /// Calls the service of a node.
    pub(super) async fn admin<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        number: usize,
        call: impl FnOnce(Client) -> F,
    ) -> T {
        let serving = self.machine(number).serving().unwrap();
        serving.runtime.spawn(call(serving.admin.clone())).await.unwrap()
    }

    /// Returns the status and the JSON of an answer; `None` if there is none. `request` is a method and a path.
    pub(super) async fn http(&self, number: usize, request: &str, header: &str, body: &Value) -> Option<(u16, Value)> {
        let (status, text) = self.http_text(number, request, header, body).await?;
        Some((status, serde_json::from_str(&text).unwrap_or_default()))
    }

    pub(super) async fn http_text(
        &self,
        number: usize,
        request: &str,
        header: &str,
        body: &Value,
    ) -> Option<(u16, String)> {
        let header =
            self.authorization().map_or(header.to_owned(), |login| format!("{header}Authorization: {login}\r\n"));
        let (mut stream, mut answer) = (self.connect(number, "http")?, String::new());
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n", body.len());
        stream.write_all(format!("{request} HTTP/1.0\r\n{head}{header}\r\n{body}").as_bytes()).await.ok()?;
        stream.read_to_string(&mut answer).await.ok()?;
        let (head, body) = answer.split_once("\r\n\r\n")?;
        Some((head[9..12].parse().unwrap(), body.to_owned()))
    }

    /// Sends a request to the last node, which has to succeed.
    pub(super) async fn ask(&self, request: &str, body: Value) -> Value {
        let (status, answer) = self.http(self.size() - 1, request, "", &body).await.unwrap();
        assert!(status < 300, "{request}: {answer}");
        answer
    }

    pub(super) async fn alter(&self, request: v1::AlterTopicRequest) {
        self.admin(self.size() - 1, async move |admin| admin.alter_topic(request).await).await.unwrap();
    }

    pub(super) async fn limit_messages(&self, topic: &str, bytes: usize) {
        let set = [("max.message.bytes".into(), bytes.to_string())].into();
        self.alter(v1::AlterTopicRequest { name: topic.into(), set, ..Default::default() }).await;
    }

    pub(super) async fn configure(&self, topic: &str, settings: &[(&str, &str)]) {
        let set = settings.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        self.alter(v1::AlterTopicRequest { name: topic.into(), set, ..Default::default() }).await;
    }

    /// Leaves a topic only on the first two nodes, so that it can lose its majority while the cluster keeps its own.
    pub(super) async fn keep_on_two(&self, topic: &str) {
        let replicas = [0, 1].map(|node| self.machine(node).serving().unwrap().router.node().get()).to_vec();
        self.alter(v1::AlterTopicRequest { name: topic.into(), replicas: Some(2), ..Default::default() }).await;
        pass_seconds(5).await;
        let request = v1::MoveReplicasRequest { topic: topic.into(), partition: 0, replicas };
        self.admin(2, async move |admin| admin.move_replicas(request).await).await.unwrap();
        until("the replica has left", async || self.replica(2, topic).is_none()).await;
        self.lead(topic, 0).await;
    }

    pub(super) async fn set_queue(&self, topic: &str, group: &str, settings: v1::QueueSettings) -> Result<(), String> {
        let request = v1::SetQueueRequest {
            topic: topic.into(),
            group: group.into(),
            settings: Some(settings),
            ..Default::default()
        };
        self.admin(self.size() - 1, async move |admin| admin.set_queue(request).await)
            .await
            .map(drop)
            .map_err(|error| error.message)
    }

    /// Returns a node's replica of the first partition.
    pub(super) fn replica(&self, number: usize, topic: &str) -> Option<PartitionHandle> {
        self.replica_of(number, topic, 0)
    }

    fn replica_of(&self, number: usize, topic: &str, partition: u32) -> Option<PartitionHandle> {
        self.machine(number).serving()?.router.partition(&topic.parse().unwrap(), PartitionId::new(partition)).ok()
    }

    pub(super) fn leader(&self, topic: &str) -> Option<usize> {
        self.leader_of(topic, 0)
    }

    pub(super) fn leader_of(&self, topic: &str, partition: u32) -> Option<usize> {
        let term = |number| {
            // Looking up the replica would open it.
            let router = self.machine(number).serving()?.router;
            let id =
                TopicPartition { topic: router.image().topic_named(topic)?.id, partition: PartitionId::new(partition) };
            if let Some(term) = router.dormant_term(id) {
                return Some((term, number));
            }
            Some(self.replica_of(number, topic, partition)?.leadership())
                .filter(|led| led.serves_writes)
                .map(|led| (led.term, number))
        };
        (0..self.size()).filter_map(term).max().map(|(_, number)| number)
    }

    /// Makes a node the preferred leader of a topic's first partition, and waits until it leads.
    pub(super) async fn lead(&self, topic: &str, number: usize) {
        self.lead_partition(topic, 0, number).await;
    }

    pub(super) async fn lead_partition(&self, topic: &str, partition: u32, number: usize) {
        let to = self.machine(number).serving().unwrap().router.node().get();
        let transfer = async || {
            let request = v1::TransferLeaderRequest { topic: topic.into(), partition, to };
            self.admin(number, async move |admin| admin.transfer_leader(request).await).await.is_ok()
        };
        until("the transfer begins", transfer).await;
        until("the node leads", async || self.leader_of(topic, partition) == Some(number)).await;
    }
}
