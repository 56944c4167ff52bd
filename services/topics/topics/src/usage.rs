//! The sizes of topics, which the leaders of their partitions know.

use crate::catalog::FAN_OUT;
use crate::{Error, Result, Topic, Topics, lag, permissions};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use kit::Context;
use kit::usage::{Item, Question};
use std::sync::Arc;

const TOPIC: &str = "topic";

pub(crate) fn register(context: &Context, topics: &Topics) {
    let (own, topics) = (context.clone(), topics.clone());
    context.meter(&[TOPIC], move |question| {
        let (context, topics) = (own.clone(), topics.clone());
        async move { measure(&context, &topics, &question).await.map_err(|it| it.to_string()) }
    });
}

async fn measure(context: &Context, topics: &Topics, question: &Question) -> Result<Vec<Item>> {
    let mut sizes = Vec::new();
    for topic in topics.catalog().list().await?.iter() {
        if question.shows(|caller| permissions::may_see(context, caller, &topic.name)) {
            sizes.push(size(topics, Arc::clone(topic)).boxed());
        }
    }
    let items: Vec<_> = stream::iter(sizes).buffer_unordered(FAN_OUT).try_collect().await?;
    Ok(items.into_iter().flatten().collect())
}

/// `None` if the topic has just been deleted.
async fn size(topics: &Topics, topic: Arc<Topic>) -> Result<Option<Item>> {
    match lag::bounds(topics, &topic).await {
        Err(Error::NoSuchTopic(_)) => Ok(None),
        bounds => Ok(Some(Item::new(TOPIC, &topic.name, bounds?.iter().map(|it| it.bytes).sum()))),
    }
}
