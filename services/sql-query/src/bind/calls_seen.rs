//! Lists the calls that are bound, for a caller that must judge what a statement computes.

use sql_types::{Argument, Coercibility, Context, Error, Result, Type, Value};

use super::{Binder, Bindings};
use crate::expr::{Expr, Op};

/// One use of a function, an operator or an aggregate, by its name in lower case.
///
/// `cast` and `store`, which is an assignment to a column, have the target as a second argument.
/// `case` has the results of a conditional. `distinct` and `order` have a key that rows are grouped
/// or sorted by.
#[derive(Clone, Debug)]
pub struct BoundCall {
    /// Its name.
    pub name: String,
    /// Its arguments. `NOW()` counts as a constant.
    pub arguments: Vec<Argument>,
}

/// The calls whose results depend on a collation, besides those of regular expressions.
const COMPARING: &str = "=,<>,<,<=,>,>=,<=>,between,in,nullif,min,max,distinct,order,greatest,\
    least,like,strcmp,instr,locate,field,find_in_set,upper,ucase,lower,lcase,weight_string,collation";

impl BoundCall {
    /// The types of the arguments whose collation decides the result, if any does.
    pub fn deciding_texts(&self) -> Vec<&Type> {
        let BoundCall { name, arguments } = self;
        let compares = (name.starts_with("regexp") || COMPARING.split(',').any(|it| it == name))
            && arguments.iter().all(|it| !it.ty.is_numeric() || name == "locate");
        let texts = || arguments.iter().map(|it| &it.ty).filter(|ty| compares && ty.is_string());
        let deciding = texts().map(|ty| ty.coercibility).min();
        texts().filter(|ty| Some(ty.coercibility) == deciding).collect()
    }

    /// Whether all its arguments are one constant, as in `'a' = 'a'`, which no collation tells apart.
    fn compares_equal_constants(&self) -> bool {
        let first = self.arguments.first().and_then(|it| it.constant.as_ref());
        !self.name.starts_with(char::is_alphabetic)
            && first.is_some()
            && self.arguments.iter().all(|it| it.constant.as_ref() == first)
    }
}

impl Bindings {
    /// Binds a statement. If the connection's collation only stands in for the one that the client
    /// has asked for, it must decide no result.
    pub fn checking_collation<T>(
        &mut self,
        cx: &Context,
        bind: impl FnOnce(&mut Bindings) -> Result<T>,
    ) -> Result<T> {
        self.seen = cx.lacks_collation.then(Vec::new);
        let bound = bind(self)?;
        let is_own =
            |ty: &&Type| ty.collation == cx.collation && ty.coercibility >= Coercibility::Literal;
        let depends = |call: &&BoundCall| {
            let has_dates = call.arguments.iter().any(|it| it.ty.is_temporal());
            call.deciding_texts().iter().any(is_own)
                && !has_dates
                && !call.compares_equal_constants()
        };
        match self.seen.iter().flatten().find(depends) {
            Some(call) => Err(Error::unsupported(format!(
                "the collation that this client asked for at its login, which decides the result of \
                 {} here; choose another with SET NAMES or COLLATE",
                call.name.to_uppercase()
            ))),
            None => Ok(bound),
        }
    }
}

impl Binder<'_> {
    /// Records keys by which rows are sorted or grouped. Each is compared only with itself.
    pub(super) fn record_keys<'e>(&mut self, name: &str, keys: impl IntoIterator<Item = &'e Expr>) {
        keys.into_iter().for_each(|key| self.record(name, [key]));
    }

    pub(super) fn record<'e>(&mut self, name: &str, args: impl IntoIterator<Item = &'e Expr>) {
        let Some(seen) = &mut self.bindings.seen else { return };
        let describe = |arg: &Expr| Argument { ty: arg.ty.clone(), constant: value(arg, self.cx) };
        let arguments = args.into_iter().map(describe).collect();
        seen.push(BoundCall { name: name.to_owned(), arguments });
    }

    pub(super) fn record_conversion(&mut self, name: &str, value: &Expr, to: &Type) {
        if self.bindings.seen.is_some() {
            self.record(name, [value, &Expr::slot(0, to.clone())]);
        }
    }
}

fn value(expr: &Expr, cx: &Context) -> Option<Value> {
    match &expr.op {
        Op::Constant(value) => Some(value.clone()),
        Op::Call(_, function) if !expr.volatile => {
            let values = expr.args.iter().map(|arg| value(arg, cx));
            function.call(&values.collect::<Option<Vec<_>>>()?, &cx.quiet()).ok()
        }
        _ => None,
    }
}
