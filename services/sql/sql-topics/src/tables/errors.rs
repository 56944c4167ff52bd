//! MySQL's errors for what topics and schemas refuse. Each fails only its statement.

use super::TOPICS;
use schemas::DecodeError;
use sql_types::Error;

pub fn topic_error(error: topics::Error) -> Error {
    use topics::Error as Topic;
    match &error {
        Topic::NoSuchTopic(name) => Error::no_such_table(TOPICS, name),
        Topic::NoSuchPartition(..) => Error::new(1526, format!("Table has no partition: {error}")),
        Topic::TooLarge(..) => Error::new(1406, format!("Data too long for the topic: {error}")),
        Topic::QuotaExceeded { .. } => Error::new(1114, format!("The table is full: {error}")),
        Topic::BeingImported(_) => Error::new(1036, format!("Table is read only: {error}")),
        Topic::Denied(_) => Error::new(1142, format!("Command denied: {error}")),
        Topic::Batch(_) | Topic::InvalidName(_) => refused(&error),
        Topic::Failed(_) | Topic::Rejected(_) => temporary(&error),
        Topic::TopicExists(_)
        | Topic::InvalidPartitions(_)
        | Topic::InvalidConfig(_)
        | Topic::OnlyCompacted(_)
        | Topic::NoSuchGroup(_)
        | Topic::GroupInUse(_)
        | Topic::FilterInUse(_)
        | Topic::Unreadable(_) => Error::internal(&error),
    }
}

pub fn schema_error(error: DecodeError) -> Error {
    match error {
        DecodeError::Invalid(why) => refused(why),
        DecodeError::Unavailable(why) => temporary(why),
    }
}

/// A row that breaks a rule of its topic. The number is that of a violated CHECK constraint.
pub fn refused(why: impl std::fmt::Display) -> Error {
    Error::new(3819, format!("The row is refused: {why}"))
}

fn temporary(why: impl std::fmt::Display) -> Error {
    Error::new(1297, format!("Got temporary error: {why}"))
}
