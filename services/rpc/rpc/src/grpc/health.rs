//! `grpc.health.v1.Health`. A node is serving if it can complete a strong read, so a balancer turns
//! away from a node that is cut off from the majority. A stopping node tells its watchers so, and
//! ends their streams. Probes need no login.

use axum::Router;
use futures_util::stream::{self, BoxStream, StreamExt};
use handle::db::{Bucket, Database};
use std::time::Duration;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{self, HealthServer, SERVICE_NAME};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// Shorter than the second that a Kubernetes probe waits by default.
const READ_TIMEOUT: Duration = Duration::from_millis(800);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// `services` are the full names of the services on the listener.
pub fn routes(database: Database, services: Vec<String>) -> Router {
    let health = HealthServer::new(Health { database, services });
    Router::new().route_service(&format!("/{SERVICE_NAME}/{{method}}"), health)
}

#[derive(Clone)]
struct Health {
    database: Database,
    services: Vec<String>,
}

impl Health {
    /// The empty name stands for the whole server.
    async fn status(&self, service: &str) -> ServingStatus {
        if !service.is_empty() && !self.services.iter().any(|known| known == service) {
            return ServingStatus::ServiceUnknown;
        }
        let bucket = Bucket::named("0").expect("it is not a system bucket");
        let read = self.database.get_many(&bucket, ["grpc.health.v1"]);
        match self.database.within(READ_TIMEOUT, read).await {
            Some(Ok(_)) => ServingStatus::Serving,
            Some(Err(_)) | None => ServingStatus::NotServing,
        }
    }
}

#[tonic::async_trait]
impl health_server::Health for Health {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        match self.status(&request.get_ref().service).await {
            ServingStatus::ServiceUnknown => Err(Status::not_found("there is no such service")),
            status => Ok(Response::new(HealthCheckResponse { status: status.into() })),
        }
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let stop = kit::http::until_stop(request.extensions());
        let start = (self.clone(), request.into_inner().service, None);
        let changes = stream::unfold(start, |(health, service, reported)| async move {
            loop {
                let status = health.status(&service).await;
                if reported != Some(status) {
                    let response = HealthCheckResponse { status: status.into() };
                    return Some((Ok(response), (health, service, Some(status))));
                }
                tokio::time::sleep(WATCH_INTERVAL).await;
            }
        });
        let last = HealthCheckResponse { status: ServingStatus::NotServing.into() };
        Ok(Response::new(changes.take_until(stop).chain(stream::iter([Ok(last)])).boxed()))
    }
}
