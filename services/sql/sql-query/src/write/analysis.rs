//! Samples a table for the planner.

use futures_util::future::BoxFuture;
use sql_types::Result;

use super::TableWriter;
use crate::exec;
use crate::layout::index_range;
use crate::schema::IndexId;
use crate::session::Environment;
use crate::statistics::summary::Summary;
use crate::statistics::{Analysis, Effort, sample};

impl TableWriter {
    /// Samples the rows of the snapshot. `shown` are the positions of the columns whose values are
    /// wanted too. None of them may be JSON or spatial.
    pub fn analyze<'a>(
        &'a self,
        environment: Environment<'a>,
        effort: Effort,
        shown: &'a [usize],
    ) -> BoxFuture<'a, Result<Analysis>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let keys = index_range(target.table().id, IndexId::PRIMARY);
            let mut sample = sample::draw(keys, effort, run).await?;
            let mut summary = Summary::new(&target.layout, shown, &mut sample, effort)?;
            let partitions = target.table().partitioning.iter().flat_map(|it| &it.partitions);
            let mut partitions = Vec::from_iter(partitions.map(|it| (it.name.clone(), 0.0)));
            for block in &sample.blocks {
                for (at, (key, data)) in block.rows.iter().enumerate() {
                    let row = target.decode(key.clone(), data, run)?.values;
                    if at == 0 {
                        summary.begin_block(block.weight, block.rows.len(), key, &row);
                    }
                    summary.add(&row);
                    if let Some(partitioner) = &target.partitions
                        && let Some(partition) = partitioner.locate(&row)?
                    {
                        partitions[partition].1 += block.weight;
                    }
                    run.pause().await?;
                }
            }
            for (key, data) in &sample.ends {
                summary.add_end(&target.decode(key.clone(), data, run)?.values);
            }
            let mut analysis = summary.finish(&sample, shown);
            analysis.statistics.sampled_micros = run.cx.now_micros;
            analysis.statistics.partitions = partitions
                .into_iter()
                .map(|(name, rows)| (name, f64::round(rows) as u64))
                .collect();
            Ok(analysis)
        })
    }
}
