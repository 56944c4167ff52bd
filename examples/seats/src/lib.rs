//! Gives out ten seats in each room, over HTTP.

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{StatusCode, request::Parts};
use axum::routing::put;
use kit::handle::db::{Bucket, Database, Error, Range};
use kit::{Action, Context, Denied, Service, Started};

const SEATS: Bucket = Bucket::system("_seats");
const BOOK: Action = Action { name: "book", about: "Book a seat in a room", audited: true };

/// What this service adds to the binary.
pub const SERVICE: Service = Service { name: "seats", actions: &[BOOK], start, ..Service::EMPTY };

fn start(context: &Context) -> Result<Started, String> {
    let http = Router::new().route("/v1/seats/{room}/{guest}", put(book));
    Ok(Started { http: http.with_state(context.clone()), ..Started::default() })
}

async fn book(
    State(context): State<Context>,
    Path((room, guest)): Path<(u32, String)>,
    request: Parts,
) -> Result<StatusCode, Denied> {
    let caller = context.login_request(&request.headers, &request.extensions).await?;
    context.authorize(&caller, &BOOK, &room.to_string())?;
    Ok(match take_seat(context.database(), room, &guest).await {
        Ok(true) => StatusCode::NO_CONTENT,
        Ok(false) => StatusCode::CONFLICT,
        Err(Error::Refused(_)) => StatusCode::BAD_REQUEST,
        // Booking is idempotent, so the client may repeat it even if the outcome is unknown.
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    })
}

/// Seats a guest unless the room is full. Returns whether the guest has a seat.
pub async fn take_seat(db: &Database, room: u32, guest: &str) -> Result<bool, Error> {
    let seat = &format!("{room}/{guest}");
    db.transact(|txn| async move {
        let taken = txn.range(&SEATS, &Range::prefix(format!("{room}/"))).await?;
        let seated = taken.len() < 10 || taken.iter().any(|(key, _)| key == seat.as_bytes());
        if seated {
            txn.set(&SEATS, seat, "taken");
        }
        Ok(seated)
    })
    .await
}
