//! Keeps a collation that only stands in for another from deciding a result.
//!
//! A client may name a missing collation in its handshake. Columns have their own, so most of its
//! statements are not affected, and only the others are refused.

use sql_types::{Argument, Coercibility, Context, Error, Result, Type};

use super::{Binder, Bindings, BoundCall};

impl Bindings {
    /// Binds a statement, and fails if a stand-in would decide one of its results.
    pub fn checking_collation<T>(
        &mut self,
        cx: &Context,
        bind: impl FnOnce(&mut Bindings) -> Result<T>,
    ) -> Result<T> {
        self.seen = cx.lacks_collation.then(Vec::new);
        let bound = bind(self)?;
        for mut call in self.seen.take().into_iter().flatten() {
            // IN compares a text with each text of its list, whatever else that holds.
            if call.name == "in" && call.arguments.first().is_some_and(|it| it.ty.is_string()) {
                call.arguments.retain(|it| it.ty.is_string());
            }
            let is_own = |ty: &&Type| {
                ty.collation == cx.collation && ty.coercibility >= Coercibility::Literal
            };
            if call.deciding_texts().iter().any(is_own) && !is_same_in_all_languages(&call) {
                return Err(Error::unsupported(format!(
                    "the collation that this client asked for at its login, which decides the \
                     result of {} here; choose another with SET NAMES or COLLATE",
                    call.name.to_uppercase()
                )));
            }
        }
        Ok(bound)
    }
}

impl Binder<'_> {
    /// Lets the check know that the type of a variable or a cast has the connection's collation.
    pub(super) fn as_of_connection(&self, mut ty: Type) -> Type {
        if self.cx.lacks_collation && ty.is_text() && ty.collation == self.cx.collation {
            ty.coercibility = Coercibility::Literal;
        }
        ty
    }
}

fn is_same_in_all_languages(BoundCall { name, arguments }: &BoundCall) -> bool {
    let is_ascii_without = |argument: &Argument, excluded: fn(char) -> bool| {
        let text = argument.constant.as_ref().and_then(|it| it.as_str());
        text.is_some_and(|text| text.is_ascii() && !text.contains(excluded))
    };
    match (&**name, &arguments[..]) {
        ("collation" | "weight_string", _) => false,
        // Only Turkish has other cases for a letter of ASCII.
        ("upper" | "ucase" | "lower" | "lcase", [text]) => {
            is_ascii_without(text, |it| it.eq_ignore_ascii_case(&'i'))
        }
        ("distinct" | "order" | "min" | "max", [key]) => key.constant.is_some(),
        (_, [a, b]) if a.constant.is_some() && a.constant == b.constant => true,
        _ => {
            let has_letters = |it: &&Argument| !is_ascii_without(it, char::is_alphabetic);
            arguments.iter().any(|it| it.ty.is_temporal())
                || arguments.iter().filter(has_letters).count() < 2
        }
    }
}
