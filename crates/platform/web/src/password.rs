//! Who may do what over HTTP, decided in one place.
//!
//! A request says a user and its password (Basic, or `Bearer USER:PASSWORD`), or the password of `default`
//! alone, or it comes with a certificate. The gateway of Redis' clients judges that, so one place decides for
//! both. Users without a password are for a loopback port alone: one that others reach shows them numbers and
//! states, never data, as the setting `http_open_to` says.
//!
//! A browser also sends what a *foreign* page has it send, with the password that it remembers. So what
//! can change anything takes only requests that such a page can't make ([`own_page`]): their content is
//! declared to be JSON, for which a browser asks first whether it may, and no answer ever says so; and if
//! they name the page that they come from, it is one of this server.

use crate::exchange::Exchange;
use crate::{Client, Site, arrival};
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base::Bytes;
use kit::handle::Later;
use state::users::DEFAULT;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use wire::visitor::{AnonymousAccess, Visitor};

/// What is told to whoever has not said who it is.
pub(crate) const HOW: &str = "this needs a login: `Authorization: Bearer PASSWORD` with the cluster's \
                              password, `Bearer USER:PASSWORD`, or Basic";
/// Not Basic: a browser would ask by itself, and remember the answer for foreign pages too.
pub(crate) const CHALLENGE: [(header::HeaderName, &str); 1] =
    [(header::WWW_AUTHENTICATE, "Bearer realm=\"underpin\"")];

/// The node's queues of logins, which failed ones make longer.
///
/// A wrong guess at the cluster's password fails under the name that came with it. The right one
/// must wait under that name too, or its quick answer would give it away.
pub trait LoginQueues: Debug + Send + Sync {
    /// Returns when a client who has logged in under this name may be answered.
    fn wait(&self, client: SocketAddr, name: &[u8]) -> Later<()>;
}

/// The password is missing or wrong.
pub(crate) struct Denied;

impl IntoResponse for Denied {
    fn into_response(self) -> Response {
        let how = [(header::WWW_AUTHENTICATE, "Basic realm=\"underpin\"")];
        (StatusCode::UNAUTHORIZED, how, format!("{HOW}\n")).into_response()
    }
}

/// Who asks. What the gateway makes of it counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Login {
    /// It has not said so.
    Nobody,
    /// The same, where the password in the configuration is not asked for.
    Guest,
    /// A user and its password; `certified` if it has a certificate besides. `alias` is the name
    /// that came with the cluster's password, if that is not `default`.
    Password { user: Bytes, password: Bytes, certified: bool, alias: Option<Bytes> },
    /// Whom its certificate, its session or a trusted proxy names.
    Certificate(Bytes),
}

impl Login {
    /// What is said first to a gateway of Redis' clients.
    pub(crate) fn words(&self) -> Option<Vec<Bytes>> {
        let Login::Password { user, password, .. } = self else { return None };
        Some(vec![Bytes::from_static(b"AUTH"), user.clone(), password.clone()])
    }

    /// Who it says that it is.
    pub(crate) fn user(&self) -> Bytes {
        match self {
            Login::Nobody | Login::Guest => Bytes::from_static(DEFAULT),
            Login::Password { user, .. } | Login::Certificate(user) => user.clone(),
        }
    }

    /// The other name under which it has given the cluster's password.
    pub(crate) fn alias(&self) -> Option<&Bytes> {
        let Login::Password { alias, .. } = self else { return None };
        alias.as_ref()
    }

    /// How it is introduced to a gateway.
    pub(crate) fn visitor(&self, site: &Site, client: Client) -> Visitor {
        let anonymous = match self {
            Login::Guest => AnonymousAccess::Welcome,
            Login::Nobody | Login::Password { certified: false, .. } if site.guarded => {
                AnonymousAccess::Usual
            }
            Login::Nobody | Login::Password { .. } | Login::Certificate(_) => {
                AnonymousAccess::Barred
            }
        };
        let user = matches!(self, Login::Certificate(_)).then(|| self.user());
        Visitor {
            user,
            incarnation: client.incarnation,
            is_address_known: client.is_address_known,
            anonymous,
            http: true,
            background: client.background,
            ..Visitor::at(client.from)
        }
    }
}

/// Lets a request pass that says the password, if there is one; or a user's, if there are users: whether
/// that is right the gateway will say.
fn check(own: Option<&Bytes>, users: bool, headers: &HeaderMap) -> Result<Login, Denied> {
    let (default, name) = (Bytes::from_static(DEFAULT), arrival::certified(headers));
    let nobody = own.is_none().then_some(Login::Nobody);
    let mut alias = None;
    let (user, password) = match credentials(headers) {
        None => return name.map(Login::Certificate).or(nobody).ok_or(Denied),
        Some((named, given)) if own.is_some_and(|own| same(&given, own)) => {
            alias = named.or_else(|| Some(parted(&given)?.0));
            alias.take_if(|alias| alias.is_empty() || *alias == default);
            (default, given)
        }
        Some(_) if !users => return nobody.ok_or(Denied),
        Some((Some(user), given)) => (if user.is_empty() { default } else { user }, given),
        Some((None, token)) => parted(&token).unwrap_or((default, token)),
    };
    Ok(Login::Password { user, password, certified: name.is_some(), alias })
}

/// What stands before the first colon, and behind it.
fn parted(pair: &Bytes) -> Option<(Bytes, Bytes)> {
    let colon = pair.iter().position(|byte| *byte == b':')?;
    Some((pair.slice(..colon), pair.slice(colon + 1..)))
}

/// The user, if one is named, and the password that a request says.
fn credentials(headers: &HeaderMap) -> Option<(Option<Bytes>, Bytes)> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    match value.split_once(' ')? {
        (kind, token) if kind.eq_ignore_ascii_case("bearer") => {
            Some((None, Bytes::copy_from_slice(token.as_bytes())))
        }
        (kind, pair) if kind.eq_ignore_ascii_case("basic") => {
            let (user, password) = parted(&base::base64::decode(pair)?.into())?;
            Some((Some(user), password))
        }
        _ => None,
    }
}

/// Why a request may not see or change what is stored.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Barred {
    /// It does not say the password.
    Unknown,
    /// There is no password, and others than this machine reach the port.
    Open,
    /// Its content is declared to be this, and not JSON.
    Kind(String),
    /// It is made by this page.
    Foreign(String),
}

impl Barred {
    /// The status and the text of the answer.
    pub(crate) fn explain(self) -> (StatusCode, String) {
        match self {
            Barred::Unknown => (StatusCode::UNAUTHORIZED, HOW.to_owned()),
            Barred::Open => (
                StatusCode::FORBIDDEN,
                "this port can be reached from other machines, so it shows data only after a \
                 login: set [auth] password, or create a user with `underpin user set`"
                    .to_owned(),
            ),
            Barred::Kind(kind) => (
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                format!("content of type `{kind}`: say `Content-Type: application/json`"),
            ),
            Barred::Foreign(origin) => {
                (StatusCode::FORBIDDEN, format!("a page from `{origin}` may not call this server"))
            }
        }
    }
}

impl IntoResponse for Barred {
    fn into_response(self) -> Response {
        let how = (self == Barred::Unknown).then_some(CHALLENGE);
        let (code, text) = self.explain();
        (code, how, text + "\n").into_response()
    }
}

/// Who a request for stored data says that it is. That is yet to be judged, by [`permit`] or in an [`Exchange`].
pub(crate) fn admit(site: &Site, headers: &HeaderMap) -> Result<Login, Barred> {
    let login =
        check(site.password.as_ref(), site.has_users, headers).map_err(|Denied| Barred::Unknown)?;
    if login == Login::Nobody && !site.guarded {
        let no_users = !site.has_users || site.is_unruled.load(Ordering::Acquire);
        return Err(if no_users { Barred::Open } else { Barred::Unknown });
    }
    Ok(login)
}

/// Lets it pass only if the user may do this, as a Redis client: what is no command of Redis' is allowed
/// to whoever is allowed the one like it.
pub(crate) async fn permit(
    site: &Site,
    client: Client,
    login: &Login,
    command: Vec<Bytes>,
) -> Result<(), Response> {
    Exchange::new(site, client, login)
        .rehearse(site, command)
        .await
        .map_err(IntoResponse::into_response)
}

/// Lets a request pass that no foreign page can have a browser make.
pub(crate) fn own_page(headers: &HeaderMap) -> Result<(), Barred> {
    let header_text =
        |name: header::HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let kind = header_text(header::CONTENT_TYPE).unwrap_or_default();
    if kind.split(';').next().is_none_or(|kind| kind.trim() != "application/json") {
        return Err(Barred::Kind(kind.to_owned()));
    }
    own_origin(headers)
}

/// Refuses what a browser sends to a service's routes for a page of another site. Their clients are
/// not ours, so the type of the content cannot be prescribed.
pub(crate) async fn refuse_other_sites(request: Request, next: Next) -> Response {
    let headers = request.headers();
    // Browsers name no origin for a plain GET, and some protocols change things with one.
    let site = headers.get("sec-fetch-site");
    let foreign = site.is_some_and(|site| site == "cross-site" || site == "same-site");
    match own_origin(headers) {
        Ok(()) if foreign => Barred::Foreign("another site".into()).into_response(),
        Ok(()) => next.run(request).await,
        Err(barred) => barred.into_response(),
    }
}

fn own_origin(headers: &HeaderMap) -> Result<(), Barred> {
    // The scheme may differ, where a proxy in front speaks TLS.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let own = |origin: &str| origin.split_once("://").is_some_and(|(_, name)| name == host);
    match headers.get(header::ORIGIN).map(|origin| origin.to_str().unwrap_or_default()) {
        Some(origin) if !own(origin) => Err(Barred::Foreign(origin.to_owned())),
        _ => Ok(()),
    }
}

/// Compares all bytes, so that the time it takes tells nothing of where they differ.
fn same(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn authorization(value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(header::AUTHORIZATION, value.parse().unwrap());
        headers
    }

    #[test]
    fn foreign_pages_change_nothing() {
        let asked = |kind: &str, origin: Option<&str>| {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, "127.0.0.1:7480".parse().unwrap());
            headers.insert(header::CONTENT_TYPE, kind.parse().unwrap());
            origin.map(|origin| headers.insert(header::ORIGIN, origin.parse().unwrap()));
            own_page(&headers)
        };
        let own = Some("http://127.0.0.1:7480");
        assert_eq!(asked("application/json", None), Ok(()), "a program");
        assert_eq!(asked("application/json; charset=utf-8", own), Ok(()));
        assert_eq!(asked("text/plain", own), Err(Barred::Kind("text/plain".into())));
        for foreign in ["http://evil.example", "null", "http://127.0.0.1:80", "x/127.0.0.1:7480"] {
            let barred = Barred::Foreign(foreign.into());
            assert_eq!(asked("application/json", Some(foreign)), Err(barred));
        }
    }

    #[test]
    fn only_the_password_opens_and_no_password_needs_none() {
        let password = Bytes::from_static(b"a:secret");
        let basic =
            |pair: &str| authorization(&format!("Basic {}", base::base64::encode(pair.as_bytes())));
        let login = |headers: &HeaderMap, users| {
            let login = check(Some(&password), users, headers).ok()?.words()?;
            Some([&login[1][..], b"/", &login[2]].concat())
        };
        let default = Some(b"default/a:secret".to_vec());
        for right in [authorization("Bearer a:secret"), basic("any:a:secret")] {
            assert_eq!(login(&right, false), default);
            assert_eq!(login(&right, true), default);
        }
        for wrong in [
            authorization("Bearer secret"),
            authorization("Bearer"),
            authorization("Basic !"),
            basic("a:secret"),
        ] {
            assert_eq!(login(&wrong, false), None, "{wrong:?}");
        }
        assert_eq!(login(&basic("a:secret"), true), Some(b"a/secret".to_vec()), "a user's own");
        assert_eq!(login(&HeaderMap::new(), true), None);
        assert!(check(None, true, &HeaderMap::new()).is_ok_and(|login| login == Login::Nobody));
    }
}
