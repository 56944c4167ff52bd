//! Libraries of functions. Programs load their scripts again when a server lacks them; these they don't.

use super::file::Part;
use base::Bytes;
use client::{Client, Command, Error, Value};
use kit::cli::report::{Failed, say};

/// The sources of all.
pub fn libraries(client: &mut Client) -> Result<Vec<Bytes>, Error> {
    let answer = client.call(&Command::read(["FUNCTION", "LIST", "WITHCODE"]))?;
    let source = |library: &Value| library.get("library_code")?.bytes().map(Bytes::copy_from_slice);
    Ok(answer.items().unwrap_or_default().iter().filter_map(source).collect())
}

/// Copies them, if the user may see them.
pub fn save(client: &mut Client) -> Result<Vec<Part>, Failed> {
    let all = match libraries(client) {
        Err(Error::Denied { .. }) => {
            say("functions are left out: the user lacks +function|list");
            Vec::new()
        }
        all => all.map_err(Failed::call)?,
    };
    Ok(all.into_iter().map(Part::Library).collect())
}

/// Stores one. An existing library of the same name stays unless `replaces` is set.
pub fn load(client: &mut Client, source: Bytes, replaces: bool) -> Result<(), Failed> {
    let words = ["FUNCTION", "LOAD"].into_iter().chain(replaces.then_some("REPLACE"));
    match client.call(&Command::repeatable(words).word(&source)) {
        Err(Error::Refused { message, .. })
            if message.starts_with("Library") && message.ends_with("already exists") =>
        {
            if !libraries(client).is_ok_and(|all| all.contains(&source)) {
                say(&format!("warning: {message} and is not changed; --merge would replace it"));
            }
            Ok(())
        }
        loaded => loaded.map(drop).map_err(Failed::call),
    }
}
