//! Seals the secrets of access keys before they reach the log.

use base::Bytes;
use kit::secrets::Secrets;
use state::users::User;

/// What the secret of the access key with this ID is sealed for.
pub fn purpose(id: &str) -> String {
    format!("accesskey:{id}")
}

/// The rules of ACL SETUSER with their access keys as they are to be stored. A restore sends secrets
/// that are sealed already.
pub async fn seal(mut rules: Vec<Bytes>, secrets: &Secrets) -> Result<Vec<Bytes>, String> {
    for rule in rules.iter_mut().filter(|rule| rule.starts_with(b"accesskey:")) {
        let mut parsed = User::default();
        parsed
            .take(rule)
            .map_err(|why| format!("Error in ACL SETUSER modifier 'accesskey': {}", why.text()))?;
        for (id, secret) in parsed.access_keys {
            let stored = secrets.seal_again(&secret, &purpose(&id)).await?;
            *rule = format!("accesskey:{id}:{stored}").into();
        }
    }
    Ok(rules)
}
