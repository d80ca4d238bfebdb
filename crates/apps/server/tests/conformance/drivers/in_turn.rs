//! A client of several partitions, for the protocols whose requests name one. It uses them in turn.

use async_trait::async_trait;

use super::{Driver, Outcome, Taken};

struct InTurn {
    partitions: Vec<Box<dyn Driver>>,
    turn: usize,
}

pub(in crate::conformance) fn new(count: u32, of_partition: impl Fn(u32) -> Box<dyn Driver>) -> Box<dyn Driver> {
    Box::new(InTurn { partitions: (0..count).map(of_partition).collect(), turn: 0 })
}

impl InTurn {
    fn next_partition(&mut self) -> usize {
        self.turn = (self.turn + 1) % self.partitions.len();
        self.turn
    }
}

#[async_trait(?Send)]
impl Driver for InTurn {
    fn group(&self) -> &'static str {
        self.partitions[0].group()
    }

    fn hands_leases_over(&self) -> bool {
        self.partitions[0].hands_leases_over()
    }

    fn acks_by_id(&self) -> bool {
        self.partitions[0].acks_by_id()
    }

    fn may_repeat_acks(&self) -> bool {
        self.partitions[0].may_repeat_acks()
    }

    fn needs_memory(&self) -> bool {
        self.partitions[0].needs_memory()
    }

    async fn declare(&mut self) {
        for partition in &mut self.partitions {
            partition.declare().await;
        }
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        let partition = self.next_partition();
        self.partitions[partition].publish(body).await
    }

    async fn take(&mut self) -> Option<Taken> {
        for _ in 0..self.partitions.len() {
            let partition = self.next_partition();
            if let Some(Taken { body, receipt }) = self.partitions[partition].take().await {
                return Some(Taken { body, receipt: format!("{partition} {receipt}") });
            }
        }
        None
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        let (partition, receipt) = taken.receipt.split_once(' ').unwrap();
        let taken = Taken { body: taken.body.clone(), receipt: receipt.to_owned() };
        self.partitions[partition.parse::<usize>().unwrap()].settle(&taken, is_ack).await
    }
}
