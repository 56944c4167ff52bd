//! The writes of the head that a new manager makes before it serves.

use crate::Options;
use crate::layout::Head;
use crate::layout::batch::Batch;
use crate::layout::slots::{self, Slot};
use crate::manager::core::HeadWrite;
use crate::manager::inherited;
use crate::manager::metrics::Metrics;
use crate::manager::steps::StepWriter;
use crate::manager::tenure::Replaced;
use crate::manager::writer::{Failure, read_clock, write_head};
use handle::db::Database;

pub struct Writer<'a> {
    pub db: &'a Database,
    pub options: &'a Options,
    pub metrics: &'a Metrics,
    /// As it is stored.
    pub head: Head,
    /// The time of the last commit that it has published.
    pub time_ms: u64,
}

impl Writer<'_> {
    pub async fn open_slots(&mut self) -> Result<(), Replaced> {
        let (mut batch, mut head) = (Batch::default(), self.head.clone());
        head.issued = Some(head.applied.timestamp);
        slots::keys().for_each(|key| batch.set(key, &Slot::default()));
        self.write(batch, head).await.map_err(|_| Replaced)
    }

    /// Writes the rest of the first reserved transaction, and publishes it.
    pub async fn finish_first(&mut self, steps: &StepWriter) -> Result<(), Replaced> {
        let reserved = self.head.reserved[0];
        steps.write_all(reserved, Vec::new()).await?;
        self.time_ms = read_clock(self.db).await.max(self.time_ms).max(reserved.time_ms);
        let mut write = HeadWrite::after(&self.head, &[]);
        write.publish(self.time_ms);
        // If even this write is refused, the next manager tries it again.
        self.write(write.batch, write.head).await.map_err(|_| Replaced)?;
        inherited::discard(self.db, reserved.holder);
        Ok(())
    }

    pub async fn write(&mut self, batch: Batch, head: Head) -> Result<(), Failure> {
        let mut write = HeadWrite { batch, head };
        write.seal(&self.head);
        write_head(self.db, self.options, &write).await?;
        self.metrics.keys.add(write.batch.writes.len() as u64);
        self.head = write.head;
        Ok(())
    }
}
