//! A table: the newest value of each key of a topic, in memory, kept current.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::watch;

use crate::{Client, Position, ReadBatch, ReadError, Reader};

/// The newest value of each key of a topic. A tombstone removes its key, and records without a key are ignored. Cheap to
/// clone; it follows the topic until its last clone is dropped.
///
/// While the cluster cannot be reached, it answers with what it has. On a topic with `cleanup.policy=compact`, the time
/// to load is proportional to the number of keys.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// let mut prices = client.table("prices").await?;
/// loop {
///     println!("{:?}", prices.get("tea")?);
///     prices.changed().await;
/// }
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Table(watch::Receiver<Contents>);

type Contents = Result<HashMap<Bytes, Bytes>, Arc<ReadError>>;

impl Client {
    /// Loads a topic into a [`Table`], and returns when that has everything that was stored before the call.
    ///
    /// # Errors
    /// Fails if the topic does not exist or cannot be read.
    pub async fn table(&self, topic: &str) -> Result<Table, ReadError> {
        let mut reader = self.reader().topic(topic).retry_timeout(None).build().await?;
        let ends: Vec<_> = reader.partitions().map(|partition| (partition, Position::End)).collect();
        let ends = self.admin().lookup_offsets(topic, &ends).await;
        let ends = ends.map_err(|source| ReadError::Topic { topic: topic.to_owned(), source })?;
        let (contents, table) = watch::channel(Ok(HashMap::new()));
        for end in ends {
            while reader.position(end.partition).is_some_and(|position| position < end.until)
                && let Some(batch) = reader.next_batch().await
            {
                apply(&contents, &batch?)?;
            }
        }
        tokio::spawn(async move {
            tokio::select! {
                () = contents.closed() => {}
                Err(error) = follow(reader, &contents) => drop(contents.send_replace(Err(Arc::new(error)))),
            }
        });
        Ok(Table(table))
    }
}

impl Table {
    /// Returns the value of a key.
    ///
    /// # Errors
    /// Fails once the table cannot follow its topic any more, for example because that was deleted.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Arc<ReadError>> {
        Ok(self.0.borrow().as_ref().map_err(Arc::clone)?.get(key.as_ref()).cloned())
    }

    /// Returns all keys with their values.
    ///
    /// # Errors
    /// As [`Table::get`].
    pub fn entries(&self) -> Result<BTreeMap<Bytes, Bytes>, Arc<ReadError>> {
        let contents = self.0.borrow().clone();
        Ok(contents?.into_iter().collect())
    }

    /// Waits until records have arrived since the last call, or the table has failed.
    pub async fn changed(&mut self) {
        let _failed = self.0.changed().await;
    }
}

async fn follow(mut reader: Reader, contents: &watch::Sender<Contents>) -> Result<(), ReadError> {
    while let Some(batch) = reader.next_batch().await {
        apply(contents, &batch?)?;
    }
    Ok(())
}

fn apply(contents: &watch::Sender<Contents>, batch: &ReadBatch) -> Result<(), ReadError> {
    let records = batch.records()?.collect::<Result<Vec<_>, _>>()?;
    contents.send_modify(|contents| {
        let Ok(values) = contents else { return };
        for record in records {
            match (record.key, record.value) {
                // Copies, because a slice would keep its whole answer in memory.
                (Some(key), Some(value)) => values.insert(key.to_vec().into(), value.to_vec().into()),
                (Some(key), None) => values.remove(&key),
                (None, _) => None,
            };
        }
    });
    Ok(())
}
