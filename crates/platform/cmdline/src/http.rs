//! Single HTTP requests outside a [session](crate::session), and ports that answer health checks or
//! scrapes while a command runs.

use axum::http::{Request, Response, request::Builder};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use kit::Stream;
use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

/// More than any list of a balancer's services.
const ANSWER_BYTES_MAX: u64 = 64 << 20;
/// How long a connection to [`serve`] may last.
const CONNECTION_MAX: Duration = Duration::from_secs(5);
/// The pause after a connection could not be accepted, as when no descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Sends a request on a connection of its own, past any proxy. Every status is an answer, and no
/// redirect is followed.
pub fn ask(head: Builder, body: &str, timeout: Duration) -> Result<Response<Vec<u8>>, String> {
    let config = ureq::Agent::config_builder().proxy(None).user_agent("").accept("");
    let config = config.max_redirects(0).http_status_as_error(false).timeout_global(Some(timeout));
    let head = head.header("connection", "close");
    let exchange = || {
        let (head, mut body) = config.build().new_agent().run(head.body(body)?)?.into_parts();
        Ok(Response::from_parts(head, body.with_config().limit(ANSWER_BYTES_MAX).read_to_vec()?))
    };
    exchange().map_err(|error| match error {
        ureq::Error::Timeout(_) => "not in time".to_owned(),
        ureq::Error::Io(why) if why.kind() == ErrorKind::ConnectionRefused => {
            why.kind().to_string()
        }
        other => other.into_io().to_string(),
    })
}

/// Answers one request on each connection by its path, on a thread that runs until the process ends.
pub fn serve(
    listener: std::net::TcpListener,
    tls: Option<Arc<ServerConfig>>,
    answer: impl Fn(&str) -> axum::response::Response + Clone + Send + 'static,
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    listener.set_nonblocking(true)?;
    let listener = runtime.block_on(async { tokio::net::TcpListener::from_std(listener) })?;
    let service = hyper::service::service_fn(move |request: Request<_>| {
        std::future::ready(Ok::<_, Infallible>(answer(request.uri().path())))
    });
    let accept = async move {
        loop {
            let Ok((socket, _)) = listener.accept().await else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let (tls, service) = (tls.clone(), service.clone());
            // An error here is the client's.
            tokio::spawn(tokio::time::timeout(CONNECTION_MAX, async move {
                let stream: Box<dyn Stream> = match tls {
                    Some(tls) => Box::new(TlsAcceptor::from(tls).accept(socket).await.ok()?),
                    None => Box::new(socket),
                };
                let mut http = http1::Builder::new();
                http.keep_alive(false)
                    .half_close(true)
                    .title_case_headers(true)
                    .auto_date_header(false);
                http.serve_connection(TokioIo::new(stream), service).await.ok()
            }));
        }
    };
    std::thread::Builder::new().spawn(move || runtime.block_on(accept)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;
    use axum::response::IntoResponse;
    use std::net::TcpListener;

    #[test]
    fn a_redirect_is_an_answer() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let redirect =
            |path: &str| (StatusCode::FOUND, [("location", "/b")], path.to_owned()).into_response();
        serve(listener, None, redirect).unwrap();
        let request = Request::get(format!("http://{address}/a?c"));
        let answer = ask(request, "", Duration::from_secs(60)).unwrap();
        assert_eq!((answer.status(), &answer.body()[..]), (StatusCode::FOUND, &b"/a"[..]));
    }
}
