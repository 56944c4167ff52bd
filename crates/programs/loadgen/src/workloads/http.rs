//! The workloads that use the HTTP port, which every cluster has and which takes the same login.

use super::{Workload, count, value};
use crate::Run;
use crate::load::Client;
use kit::cli::report::{Exit, Failed};
use kit::cli::{Response, Session};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

pub struct Topics<'a>(pub &'a Run<'a>);
pub struct Files<'a>(pub &'a Run<'a>);
pub struct Sql<'a>(pub &'a Run<'a>);

const PUT: &str = "files: PUT";
const UPDATE: &str = "sql: UPDATE by primary key";
const FILES: usize = 200;
const ROWS: usize = 2_000;
/// Creating a topic or a table may have to wait for new shards.
const SETUP_TIME: Duration = Duration::from_secs(30);

fn post(session: &dyn Session, path: &str, body: &Value, extra: Duration) -> Result<Value, Failed> {
    session.json("POST", path, Some(body), extra)?.json()
}

impl Workload for Topics<'_> {
    fn operations(&self) -> &'static [&'static str] {
        &["topics: produce one message"]
    }

    fn prepare(&self) -> Result<(), Failed> {
        // Retention bounds the disk space of a long run.
        let config = json!({"retention.bytes": (256 << 20).to_string()});
        let topic = json!({"name": self.0.name, "partitions": 1, "config": config});
        post(&*self.0.target.http, "/v1/topics", &topic, SETUP_TIME).map(drop)
    }

    fn client(&self, _: &str, _: usize) -> Client {
        let (session, path) =
            (Arc::clone(&self.0.target.http), format!("/v1/topics/{}/records", self.0.name));
        let body = json!({"records": [{"value": value(self.0)}]});
        Box::new(move |_| post(&*session, &path, &body, Duration::ZERO).map(drop))
    }

    fn clean_up(&self) -> Result<(), Failed> {
        let path = format!("/v1/topics/{}", self.0.name);
        match self.0.target.http.json("DELETE", &path, None, SETUP_TIME)? {
            Response { status: 404, .. } => Ok(()),
            response => response.json().map(drop),
        }
    }
}

impl Files<'_> {
    fn connect(&self) -> (files_client::Client, files_client::Url) {
        let bucket = files_client::Url { bucket: self.0.name.clone(), key: String::new() };
        (files_client::Client::new(Arc::clone(&self.0.target.http)), bucket)
    }
}

impl Workload for Files<'_> {
    fn operations(&self) -> &'static [&'static str] {
        &[PUT, "files: GET"]
    }

    fn prepare(&self) -> Result<(), Failed> {
        let (client, bucket) = self.connect();
        client.create_bucket(&bucket)?;
        (0..count(self.0, FILES)).try_for_each(self.client(PUT, 0))
    }

    fn client(&self, operation: &str, _: usize) -> Client {
        let ((client, bucket), value) = (self.connect(), value(self.0));
        let (writes, files) = (operation == PUT, count(self.0, FILES));
        Box::new(move |request| {
            let url = bucket.with_key((request % files).to_string());
            Ok(if writes { client.put(&url, value.clone()) } else { client.get(&url).map(drop) }?)
        })
    }

    fn clean_up(&self) -> Result<(), Failed> {
        let (client, bucket) = self.connect();
        let delete = |object: files_client::Object| client.delete(&bucket.with_key(object.key));
        let emptied = client.objects(&bucket).try_for_each(|object| delete(object?));
        match emptied.and_then(|()| client.delete_bucket(&bucket)) {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(()),
        }
    }
}

fn query(session: &dyn Session, sql: &str, extra: Duration) -> Result<(), Failed> {
    let answer = post(session, "/v1/sql", &json!({"sql": sql}), extra)?;
    let Some(message) = answer["error"]["message"].as_str() else { return Ok(()) };
    let exit = match answer["error"]["code"].as_u64() {
        Some(1044 | 1142 | 1227) => Exit::Denied,
        Some(1205 | 1213 | 1297) => Exit::Unavailable,
        _ => Exit::No,
    };
    Err(Failed::new(exit, message))
}

impl Workload for Sql<'_> {
    fn operations(&self) -> &'static [&'static str] {
        &[UPDATE, "sql: SELECT by primary key"]
    }

    fn prepare(&self) -> Result<(), Failed> {
        let (name, size) = (&self.0.name, self.0.args.size);
        let rows = (0..count(self.0, ROWS)).map(|id| format!("({id}, 0, REPEAT('x', {size}))"));
        let script = format!(
            "CREATE DATABASE {name}; \
             CREATE TABLE {name}.t (id INT PRIMARY KEY, n BIGINT, v MEDIUMTEXT); \
             INSERT INTO {name}.t VALUES {}",
            Vec::from_iter(rows).join(", ")
        );
        query(&*self.0.target.http, &script, SETUP_TIME)
    }

    fn client(&self, operation: &str, _: usize) -> Client {
        let (session, rows) = (Arc::clone(&self.0.target.http), count(self.0, ROWS));
        let statement = match operation {
            UPDATE => format!("UPDATE {}.t SET n = n + 1", self.0.name),
            _ => format!("SELECT n, v FROM {}.t", self.0.name),
        };
        Box::new(move |request| {
            query(&*session, &format!("{statement} WHERE id = {}", request % rows), Duration::ZERO)
        })
    }

    fn clean_up(&self) -> Result<(), Failed> {
        let statement = format!("DROP DATABASE IF EXISTS {}", self.0.name);
        query(&*self.0.target.http, &statement, SETUP_TIME)
    }
}
