//! The configuration of a bucket's notifications. [`events`](crate::namespace::events) sends them.

use super::access::{self, MANAGE, who};
use super::buckets::inspect_setting;
use super::{Answer, Api, answer};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::events::{self, Change, Creation, Subscription};
use crate::namespace::{Bucket, Content, Object};
use s3s::S3Request;
use s3s::dto::*;
use std::collections::BTreeSet;

/// Each one can add a message to the transaction of every write.
const SUBSCRIPTIONS_MAX: usize = 20;

pub async fn get_bucket_notification_configuration(
    api: &Api,
    request: S3Request<GetBucketNotificationConfigurationInput>,
) -> Answer<GetBucketNotificationConfigurationOutput> {
    let is_set = |bucket: &Bucket| !bucket.options.subscriptions.is_empty();
    let bucket = inspect_setting(api, &who(&request), "s3:GetBucketNotification", is_set).await?;
    let (mut queues, mut topics) = (Vec::new(), Vec::new());
    for Subscription { id, arn, is_queue, events, prefix, suffix, .. } in
        bucket.options.subscriptions
    {
        let rule = |(name, value): (&str, Option<String>)| {
            Some(FilterRule { name: Some(name.to_owned().into()), value: Some(value?) })
        };
        let rules =
            Vec::from_iter([("prefix", prefix), ("suffix", suffix)].into_iter().filter_map(rule));
        let filter = (!rules.is_empty()).then_some(NotificationConfigurationFilter {
            key: Some(S3KeyFilter { filter_rules: Some(rules) }),
        });
        let (id, events) = (Some(id), events.into_iter().map(Event::from).collect());
        match is_queue {
            true => queues.push(QueueConfiguration { id, events, filter, queue_arn: arn }),
            false => topics.push(TopicConfiguration { id, events, filter, topic_arn: arn }),
        }
    }
    answer(GetBucketNotificationConfigurationOutput {
        queue_configurations: Some(queues),
        topic_configurations: Some(topics),
        ..Default::default()
    })
}

pub async fn put_bucket_notification_configuration(
    api: &Api,
    request: S3Request<PutBucketNotificationConfigurationInput>,
) -> Answer<PutBucketNotificationConfigurationOutput> {
    let visit = api.visit(&who(&request), &request.input.bucket).await?;
    let bucket = visit.admit((MANAGE, "s3:PutBucketNotification"), "")?;
    let caller = visit.caller.as_ref().ok_or_else(access::unsigned)?;
    let subscriptions = parse(api, request.input.notification_configuration)?;
    let object = &Object { content: Content::Inline(Default::default()), ..Object::default() };
    let (now_ms, namespace) = (api.namespace.now_ms().await?, visit.namespace(Creation::Put));
    let sample =
        events::Event { change: Change::Added, bucket, key: "key", object, now_ms, sequencer: 0 };
    let of_topics = topics::permissions::context(&api.context);
    for subscription in &subscriptions {
        of_topics.authorize(caller, &topics::permissions::WRITE, &subscription.topic)?;
        namespace.events.check(&sample, subscription).await?;
    }
    namespace
        .change_bucket(&bucket.name, &|it| it.options.subscriptions.clone_from(&subscriptions))
        .await?;
    answer(Default::default())
}

fn parse(api: &Api, given: NotificationConfiguration) -> Result<Vec<Subscription>> {
    let has_functions = given.lambda_function_configurations.is_some_and(|it| !it.is_empty());
    if has_functions || given.event_bridge_configuration.is_some() {
        return Err(Error::not_implemented("notifications to Lambda or EventBridge; name a topic"));
    }
    let queues = given.queue_configurations.into_iter().flatten();
    let queues = queues.map(|it| (true, it.queue_arn, it.id, it.events, it.filter));
    let topics = given.topic_configurations.into_iter().flatten();
    let topics = topics.map(|it| (false, it.topic_arn, it.id, it.events, it.filter));
    let mut all = Vec::new();
    for (is_queue, arn, id, events, filter) in queues.chain(topics) {
        let why = "A bucket may have 20 notifications.";
        ensure(all.len() < SUBSCRIPTIONS_MAX, Code::InvalidArgument, why)?;
        let id = id.filter(|id| !id.is_empty());
        let id = id.unwrap_or_else(|| format!("{:016x}", api.namespace.db.random()));
        let why = "The Id of a notification may have 255 bytes, and its ARN 512.";
        ensure(id.len() <= 255 && arn.len() <= 512, Code::InvalidArgument, why)?;
        let (topic, events, [prefix, suffix]) =
            (topic_of(&arn)?, parse_events(events)?, parse_filter(filter)?);
        all.push(Subscription { id, topic, arn, is_queue, events, prefix, suffix });
    }
    let ids = BTreeSet::from_iter(all.iter().map(|it| &it.id));
    ensure(ids.len() == all.len(), Code::InvalidArgument, "Two notifications have the same Id.")?;
    Ok(all)
}

/// The topic stands where Amazon has the name of a queue, and MinIO that of a target.
fn topic_of(arn: &str) -> Result<String> {
    match Vec::from_iter(arn.split(':'))[..] {
        ["arn", "minio", "sqs", _, topic, _] | ["arn", _, "sqs" | "sns", _, _, topic] => {
            Ok(topic.into())
        }
        _ => {
            let why = format!("{arn:?} names no topic. Expected arn:aws:sqs:::TOPIC.");
            Err(Error::new(Code::InvalidArgument, why))
        }
    }
}

fn parse_events(given: EventList) -> Result<Vec<String>> {
    let mut patterns = Vec::new();
    for pattern in given.into_iter().map(String::from) {
        if !events::NAMES.iter().any(|name| events::is_named(&pattern, name)) {
            let known = events::NAMES.map(|name| format!("s3:{name}")).join(", ");
            let why = format!("The event {pattern} is not supported. There are {known}.");
            return Err(Error::new(Code::InvalidArgument, why));
        } else if !patterns.contains(&pattern) {
            patterns.push(pattern);
        }
    }
    ensure(!patterns.is_empty(), Code::MalformedXML, "A notification needs an Event.")?;
    Ok(patterns)
}

/// The prefix and the suffix.
fn parse_filter(filter: Option<NotificationConfigurationFilter>) -> Result<[Option<String>; 2]> {
    let mut found = [None, None];
    for FilterRule { name, value } in filter.and_then(|it| it.key?.filter_rules).unwrap_or_default()
    {
        let name = name.map(|name| name.as_str().to_ascii_lowercase()).unwrap_or_default();
        let place = ["prefix", "suffix"].iter().position(|known| *known == name);
        let Some((place, value)) = place
            .filter(|place| found[*place].is_none())
            .zip(value.filter(|value| value.len() <= 1_024))
        else {
            let why = "A filter may have one prefix and one suffix, each of up to 1,024 bytes.";
            return Err(Error::new(Code::InvalidArgument, why));
        };
        found[place] = Some(value);
    }
    Ok(found)
}
