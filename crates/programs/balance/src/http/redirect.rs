//! Sending clients to a server themselves: the answer is a line, and the body, however large, never
//! passes here.

use super::{Body, Route, Source, host, text};
use crate::registry::Preference;
use algorithms::balance::hash;
use hyper::header::{CACHE_CONTROL, HeaderValue, LOCATION};
use hyper::{Request, Response, StatusCode, Uri};

/// Tells the client which server to ask. 307 and 308 keep the method and the body.
pub fn answer(route: &Route, request: &Request<Source>, status: StatusCode) -> Response<Body> {
    let client = hash::of(request.uri().path().as_bytes());
    let Some(ticket) = route.service.pick(Preference { client, ..Preference::default() }) else {
        return text(StatusCode::SERVICE_UNAVAILABLE, "no server of this service is available\n");
    };
    let about = &ticket.server.about;
    let scheme = if ticket.server.dialer.is_some() { "https" } else { "http" };
    let public = about.public.clone();
    let public = public.unwrap_or_else(|| format!("{scheme}://{}", about.address));
    let asked = host(request);
    if leads_back(&public, &asked) {
        let what = format!("the request arrived at {public} itself, so a redirect would loop\n");
        return text(StatusCode::LOOP_DETECTED, what);
    }
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    let location = format!("{}{path}", public.trim_end_matches('/'));
    let Ok(location) = HeaderValue::from_bytes(location.as_bytes()) else {
        return text(StatusCode::BAD_REQUEST, "this path cannot be redirected\n");
    };
    let mut response = text(status, "");
    response.headers_mut().insert(LOCATION, location);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Whether `public` has the host and port that the client asked.
fn leads_back(public: &str, asked: &str) -> bool {
    let Ok(public) = public.parse::<Uri>() else { return false };
    let default = if public.scheme_str() == Some("https") { ":443" } else { ":80" };
    let authority = public.authority().map_or("", |authority| authority.as_str());
    let plain = |host: &str| host.strip_suffix(default).unwrap_or(host).to_ascii_lowercase();
    plain(authority) == plain(asked)
}

#[cfg(test)]
mod tests {
    use super::leads_back;

    #[test]
    fn a_redirect_to_where_the_client_is_would_never_end() {
        assert!(leads_back("http://a.example", "A.example:80"));
        assert!(leads_back("https://a.example:443/x", "a.example"));
        assert!(!leads_back("http://a.example:8080", "a.example"));
        assert!(!leads_back("https://b.example", "a.example"));
    }
}
