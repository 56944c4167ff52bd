//! Streams the records of a topic.

use sql_types::Result;

use super::cursor::{Advance, Next};
use super::run::Run;
use crate::ir::TopicScan;
use crate::topics::{Narrowing, TopicRows};

pub(super) struct TopicCursor<'p> {
    pub scan: &'p TopicScan,
    pub rows: Option<Box<dyn TopicRows>>,
}

impl Advance for TopicCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            let rows = match &mut self.rows {
                Some(rows) => rows,
                unopened => unopened.insert(Box::pin(open(self.scan, run)).await?),
            };
            let Some(row) = rows.next(run.cx).await? else { return Ok(false) };
            run.rows_examined += 1;
            run.fill(self.scan.first, row);
            Ok(true)
        })
    }
}

async fn open(scan: &TopicScan, run: &mut Run<'_>) -> Result<Box<dyn TopicRows>> {
    let mut narrowings = Vec::new();
    for (column, narrowing) in &scan.narrowings {
        let evaluated = match narrowing {
            Narrowing::AtLeast(value) => Narrowing::AtLeast(run.evaluate(value).await?),
            Narrowing::AtMost(value) => Narrowing::AtMost(run.evaluate(value).await?),
            Narrowing::OneOf(values) => Narrowing::OneOf(run.evaluate_all(values).await?),
        };
        narrowings.push((*column, evaluated));
    }
    let topics = run.session.topics()?;
    topics.read(run.transaction, &scan.table, (narrowings, &scan.wanted), run.cx).await
}
