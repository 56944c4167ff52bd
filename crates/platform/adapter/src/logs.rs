//! Requests about logs.

use crate::{Link, unexpected};
use api::{Call, Reply, log};
use base::ShardId;
use handle::Later;
use handle::db::Error;
use handle::db::log::{
    Answer, Generation, LogBackend, LogId, PARTITIONS_MAX, Placement, Query, Write,
};
use state::kv;
use state::meta::{Command, Replicated};
use std::time::Duration;

impl LogBackend for Link {
    fn create(&self, set: u128, count: u32, timeout: Duration) -> Later<Result<(), Error>> {
        self.later(|link| async move {
            // The leader of `meta` chooses the nodes, and refuses too many logs.
            let nodes = vec![Vec::new(); count.min(PARTITIONS_MAX + 1) as usize];
            let is_there = |logs: Vec<Placement>| logs.len() >= count as usize;
            link.call(Call::Members(Box::new(Command::CreateLogs { set, nodes })), timeout).await?;
            match is_there(link.list(Some(set), timeout).await?) {
                true => Ok(()),
                false => Err(Error::NotDone("this node has not heard of the new logs yet".into())),
            }
        })
    }

    fn set_replicas(
        &self,
        set: u128,
        count: Option<u8>,
        timeout: Duration,
    ) -> Later<Result<(), Error>> {
        let command = Command::SetReplicas { of: Replicated::Logs(set), count: count.unwrap_or(0) };
        let call = Call::Members(Box::new(command));
        self.later(|link| async move { link.call(call, timeout).await.map(drop) })
    }

    fn delete(&self, set: u128, timeout: Duration) -> Later<Result<(), Error>> {
        let call = Call::Members(Box::new(Command::DropLogs { set }));
        self.later(|link| async move { link.call(call, timeout).await.map(drop) })
    }

    /// The generation of a set is the number of its newest shard.
    fn compare_and_delete(
        &self,
        set: u128,
        seen: Generation,
        timeout: Duration,
    ) -> Later<Result<Option<Generation>, Error>> {
        let call = Call::Members(Box::new(Command::DropLogsUpTo { set, newest: ShardId(seen.0) }));
        self.later(|link| async move {
            let reply = link.call(call, timeout).await?;
            if let Reply::Kv(kv::Outcome::Answers(answers)) = &reply
                && let [kv::Answer::Integer(shard)] = answers[..]
            {
                return Ok(Some(Generation(shard as u64)));
            }
            if reply == Reply::Done { Ok(None) } else { Err(unexpected(&reply)) }
        })
    }

    fn list(&self, set: Option<u128>, timeout: Duration) -> Later<Result<Vec<Placement>, Error>> {
        let placement = |it: log::Location| Placement {
            log: it.log,
            leader: it.leader.map(|node| node.0),
            nodes: it.nodes.iter().map(|node| node.0).collect(),
        };
        self.later(|link| async move {
            match link.call(Call::Log(Box::new(log::Call::List(set))), timeout).await? {
                Reply::Logs(logs) => Ok(logs.into_iter().map(placement).collect()),
                other => Err(unexpected(&other)),
            }
        })
    }

    fn write(&self, log: LogId, write: Write, timeout: Duration) -> Later<Result<Answer, Error>> {
        self.later(|link| ask(link, log::Call::Write(log, write), timeout))
    }

    fn query(&self, log: LogId, query: Query, timeout: Duration) -> Later<Result<Answer, Error>> {
        let wait_ms = if let Query::Read(read) = query { read.wait_ms } else { 0 };
        let timeout = timeout + Duration::from_millis(wait_ms.into());
        self.later(|link| ask(link, log::Call::Query(log, query), timeout))
    }
}

async fn ask(link: Link, call: log::Call, timeout: Duration) -> Result<Answer, Error> {
    match link.call(Call::Log(Box::new(call)), timeout).await? {
        Reply::Log(answer) => Ok(*answer),
        other => Err(unexpected(&other)),
    }
}
