//! The output about restored partitions, and about topics that can be restored.

use highwater_client::{DeletedTopic, RestoredPartition};
use highwater_types::OffsetRange;
use serde::Serialize;

use crate::output::{Page, Report, Table, row};
use crate::text::time;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Restored {
    partitions: Vec<PartitionRow>,
    /// The offsets whose records are known to be missing.
    missing: Vec<MissingRow>,
    pub(crate) notes: Vec<String>,
}

row! {
    struct MissingRow(topic: &str, partition: u32, offsets: OffsetRange) {
        topic: String = topic.to_owned(),
        partition: u32 = partition,
        start: u64 = offsets.start.get(),
        end: u64 = offsets.end.get(),
    }
}

row! {
    struct PartitionRow(topic: &str, partition: u32, restored: RestoredPartition) {
        topic: String = topic.to_owned(),
        partition: u32 = partition,
        start: u64 = restored.start.get(),
        end: u64 = restored.end.get(),
        newest: Option<String> = restored.newest.map(time),
        continues_at: u64 = restored.continues_at.get(),
    }
}

impl Restored {
    pub(crate) fn add_missing(&mut self, topic: &str, partition: u32, offsets: OffsetRange) {
        self.missing.push(MissingRow::new(topic, partition, offsets));
    }

    /// Also says so in words.
    pub(crate) fn note_missing(&mut self, topic: &str, partition: u32, offsets: OffsetRange) {
        self.add_missing(topic, partition, offsets);
        let (first, last) = (offsets.start, offsets.end.saturating_sub(1));
        self.notes.push(format!(
            "topic {topic}, partition {partition}: the records at offsets {first} to {last} are missing from the bucket"
        ));
    }

    pub(crate) fn add(&mut self, topic: &str, partitions: impl IntoIterator<Item = RestoredPartition>) {
        self.partitions
            .extend((0..).zip(partitions).map(|(number, restored)| PartitionRow::new(topic, number, restored)));
    }
}

impl Report for Restored {
    fn table(&self, page: Page) -> String {
        let rows =
            self.partitions.iter().map(|it| (&it.topic, it.partition, it.start, it.end, &it.newest, it.continues_at));
        let table = Table::new(["TOPIC", "PARTITION", "START", "END", "UP TO", "CONTINUES AT"]).keys(2).rows(rows);
        format!("{}\n{}\n", table.render(page), self.notes.join("\n"))
    }
}

row! {
    pub(crate) struct DeletedRow(topic: DeletedTopic) {
        name: String = topic.name,
        id: String = topic.id,
        partitions: u32 = topic.partitions,
        deleted_at: String = time(topic.deleted_at),
        kept_until: String = time(topic.kept_until),
    }
}

impl Report for Vec<DeletedRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| (&it.name, it.partitions, &it.deleted_at, &it.kept_until, &it.id));
        Table::new(["TOPIC", "PARTITIONS", "DELETED AT", "KEPT UNTIL", "ID"]).rows(rows).render(page)
    }
}
