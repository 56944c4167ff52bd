//! The sizes of the Redis databases, key buckets and caches on which a user may run `DBSIZE`.
//!
//! A database or bucket with a limit is listed only as a cache, with the size that its leaders
//! compare with that limit. An empty database is left out.

use super::listing;
use crate::Site;
use crate::health::ANSWER_MAX;
use crate::overview::cache_sizes;
use api::leaderless::Ask;
use base::KeyRange;
use futures_util::future::join_all;
use kit::Caller;
use kit::handle::db::{Bucket, Database};
use kit::usage::{Item, Question};
use state::kv::BUCKETS;
use std::sync::Arc;

const DATABASE: &str = "redis-database";
const BUCKET: &str = "key-bucket";
const CACHE: &str = "cache";
pub(super) const KINDS: &[&str] = &[DATABASE, BUCKET, CACHE];
/// How many buckets are measured at a time.
const AT_ONCE: usize = 16;

pub(super) async fn measure(
    site: Arc<Site>,
    db: Database,
    question: Question,
) -> Result<Vec<Item>, String> {
    let status = site.nodes[0].summary(ANSWER_MAX).await.ok_or(listing::SILENT)?;
    let caches = cache_sizes(&site, &status).await;
    let buckets = listing::ask(&site, Ask::List).await?;
    let databases = (0..BUCKETS).map(|number| (DATABASE, number.to_string()));
    let (mut items, mut others) = (Vec::new(), Vec::new());
    for (kind, name) in
        databases.chain(buckets.iter().map(|it| (BUCKET, listing::text(it, "name"))))
    {
        match caches.get(&name) {
            _ if !question.shows(|caller| may_count(&site, caller, &name)) => {}
            Some(bytes) => items.push(Item::new(CACHE, &name, *bytes)),
            None => others.extend(Bucket::named(&name).map(|bucket| (kind, bucket))),
        }
    }
    let all = [KeyRange::all()];
    for some in others.chunks(AT_ONCE) {
        let sizes = Vec::from_iter(some.iter().map(|(_, bucket)| db.sizes(bucket, &all)));
        for ((kind, bucket), sizes) in some.iter().zip(join_all(sizes).await) {
            let bytes = sizes.map_err(|error| error.to_string())?[0];
            items.extend(
                (*kind == BUCKET || bytes > 0).then(|| Item::new(kind, bucket.name(), bytes)),
            );
        }
    }
    Ok(items)
}

fn may_count(site: &Site, caller: &Caller, bucket: &str) -> bool {
    let verdict = || {
        let permissions = site.permissions.as_ref()?;
        permissions.judge(&permissions.user(&caller.user)?, &["DBSIZE".into()], bucket)?.ok()
    };
    verdict().is_some()
}
