//! `GET /v1/consumer-groups/{group}/members`: which client has which partitions.
//!
//! The coordinator stores an assignment before any member learns of it, so every node can answer
//! from the group's row.

use crate::broker::Broker;
use crate::groups::Group;
use crate::wire::codec::Codec;
use crate::wire::{ClassicAssignment, ClassicMemberDescription, ConsumerMemberDescription};
use axum::extract::{Path, State};
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use kit::Denied;
use serde_json::{Value, json};
use std::sync::Arc;
use topics::permissions::{GROUP, may_see};

/// A member of either protocol.
struct Member {
    id: String,
    instance: Option<String>,
    client_id: String,
    host: String,
    /// By the topics' names.
    partitions: Vec<(String, Vec<i32>)>,
}

pub fn routes(broker: Arc<Broker>) -> Router {
    Router::new().route("/v1/consumer-groups/{group}/members", get(list)).with_state(broker)
}

async fn list(
    State(broker): State<Arc<Broker>>,
    Path(name): Path<String>,
    head: Parts,
) -> Result<Response, Denied> {
    let context = &broker.context;
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    context.authorize(&caller, &GROUP, &name)?;
    let failure = |status: StatusCode, message: String| {
        Ok((status, Json(json!({"message": message}))).into_response())
    };
    if let Err(error) = topics::Group::check_name(&name) {
        return failure(StatusCode::BAD_REQUEST, error.to_string());
    }
    let row = match broker.topics.groups().get(&name).await {
        Ok(Some((row, _))) => row,
        Ok(None) => {
            return failure(StatusCode::NOT_FOUND, topics::Error::NoSuchGroup(name).to_string());
        }
        Err(error) => return failure(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    };
    let Ok(group) = Group::restore(&row, broker.db.now(), broker.options.get().session_timeout)
    else {
        let why = format!("the members of the group {name:?} cannot be read");
        return failure(StatusCode::INTERNAL_SERVER_ERROR, why);
    };
    let is_visible = |topic: &str| may_see(context, &caller, topic);
    let members = Value::from_iter(members(&group).into_iter().map(|it| it.json(is_visible)));
    Ok(Json(json!({"members": members})).into_response())
}

fn members(group: &Group) -> Vec<Member> {
    match group {
        Group::Classic(group) => {
            let group = group.describe();
            // Other members, such as the workers of Kafka Connect, are not assigned partitions.
            let are_consumers = group.protocol_type == "consumer";
            group.members.into_iter().map(|it| Member::classic(it, are_consumers)).collect()
        }
        Group::Consumer(group) => {
            group.describe().members.into_iter().map(Member::consumer).collect()
        }
    }
}

impl Member {
    fn classic(member: ClassicMemberDescription, is_consumer: bool) -> Member {
        let assignment = Codec::reader(member.assignment, 0, false).read::<ClassicAssignment>();
        let topics = assignment.ok().filter(|_| is_consumer).unwrap_or_default().topics;
        Member {
            id: member.member,
            instance: member.instance,
            client_id: member.client_id,
            host: member.client_host,
            partitions: topics.into_iter().map(|topic| (topic.name, topic.partitions)).collect(),
        }
    }

    fn consumer(member: ConsumerMemberDescription) -> Member {
        let topics = member.assignment.topics.into_iter();
        Member {
            id: member.member,
            instance: member.instance,
            client_id: member.client_id,
            host: member.client_host,
            partitions: topics.map(|topic| (topic.name, topic.partitions)).collect(),
        }
    }

    fn json(self, is_visible: impl Fn(&str) -> bool) -> Value {
        let visible = self.partitions.into_iter().filter(|(topic, _)| is_visible(topic));
        json!({
            "id": self.id,
            "instance": self.instance,
            "client_id": self.client_id,
            // Kafka's protocol has a slash before the address.
            "host": self.host.trim_start_matches('/'),
            "partitions": Value::from_iter(visible),
        })
    }
}
