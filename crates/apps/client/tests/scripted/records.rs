//! Numbered records, and the producers that write them.

use std::ops::Range;
use std::time::Duration;

use highwater_client::{Client, PartitionId, ProduceError, Producer, Record, Timestamp};

/// Fills each partition of `t` with the records `PARTITION:NUMBER`, ten per batch, with the timestamps 1000, 1001 ...
pub async fn fill(client: &Client, partitions: u32, records: u32) {
    let producer = client.producer().linger(Duration::from_secs(60)).build();
    for partition in 0..partitions {
        for number in 0..records {
            let record = Record::new(format!("{partition}:{number}"))
                .timestamp(Timestamp::from_ms(1_000 + i64::from(number)))
                .partition(PartitionId::new(partition));
            drop(producer.send("t", record).await.unwrap());
            if number % 10 == 9 {
                producer.flush().await.unwrap();
            }
        }
    }
    producer.close().await.unwrap();
}

/// Sends these numbers to `t`, and returns the offset of each.
pub async fn send_numbers(producer: &Producer, numbers: Range<u32>) -> Vec<Result<u64, ProduceError>> {
    let mut deliveries = Vec::new();
    for number in numbers {
        deliveries.push(producer.send("t", Record::new(number.to_string())).await.unwrap());
    }
    let mut results = Vec::new();
    for delivery in deliveries {
        results.push(delivery.await.map(|metadata| metadata.offset.unwrap().get()));
    }
    results
}

/// Sends these numbers to `t`, and checks that each has the same number as its offset.
pub async fn send_in_order(producer: &Producer, numbers: Range<u32>) {
    let offsets = send_numbers(producer, numbers.clone()).await;
    assert!(offsets.into_iter().map(Result::unwrap).eq(numbers.map(u64::from)), "one offset per record, in order");
}

/// Returns the values of numbered records.
pub fn numbers(range: Range<u32>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}
