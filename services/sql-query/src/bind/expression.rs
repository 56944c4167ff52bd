//! Binds expressions.

use sql_types::work::spend;
use sql_types::{Collation, Error, Kind, Result, Type};

use super::Binder;
use super::branches::{as_text, for_condition};
use crate::ir::{Alternatives, CacheId, Expr, Op, Subquery, is_changing_number};
use crate::stack::with_stack;
use crate::syntax::tree::{self as ast, Factor, QueryBody};
use crate::syntax::{DEPTH_MAX, too_deep};

/// Merged views and aliases can make an expression larger than the parser saw it.
const HEIGHT_MAX: usize = DEPTH_MAX + 64;
const SIZE_MAX: usize = 1 << 22;
const BIND_WORK: usize = 300;

impl<'a> Binder<'a> {
    pub(super) fn expression(&mut self, expr: &'a ast::Expr) -> Result<Expr> {
        spend(BIND_WORK)?;
        let bound = match expr {
            ast::Expr::Literal(literal) => return self.literal(literal),
            _ => with_stack(|| self.positioned(expr))?,
        };
        if bound.height > HEIGHT_MAX {
            return Err(too_deep("levels in an expression", HEIGHT_MAX));
        }
        if bound.size > SIZE_MAX {
            return Err(too_deep("terms in an expression", SIZE_MAX));
        }
        Ok(bound)
    }

    pub(super) fn expressions(&mut self, exprs: &'a [ast::Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|expr| self.expression(expr)).collect()
    }

    fn positioned(&mut self, expr: &'a ast::Expr) -> Result<Expr> {
        let Some(depth) = self.scopes.0.len().checked_sub(1) else { return self.compound(expr) };
        let outer = self.scopes.0[depth].position;
        self.scopes.0[depth].position = outer.of(expr);
        let bound = self.compound(expr);
        self.scopes.0.get_mut(depth).into_iter().for_each(|scope| scope.position = outer);
        bound
    }

    fn compound(&mut self, expr: &'a ast::Expr) -> Result<Expr> {
        match expr {
            ast::Expr::Literal(literal) => self.literal(literal),
            ast::Expr::Introduced(introduced) => self.introduced(&introduced.0, &introduced.1),
            ast::Expr::Temporal(literal) => self.temporal_literal(literal),
            ast::Expr::Column(path) => Ok(self.column(path)?.expr),
            ast::Expr::UserVariable(name) => self.user_variable(name),
            ast::Expr::SystemVariable(path) => self.system_variable(path),
            ast::Expr::Assign(assignment) => {
                let value = self.expression(&assignment.1)?;
                self.assignment(&assignment.0, value)
            }
            ast::Expr::Default => Err(Error::syntax("DEFAULT can only be assigned to a column")),
            ast::Expr::Call(call) => self.call(call),
            ast::Expr::StoredCall(call) => {
                let args = self.expressions(&call.args)?;
                self.stored_call((call.database.as_deref(), &call.name), args)
            }
            ast::Expr::Cast(cast) => self.cast(&cast.0, &cast.1),
            ast::Expr::Collate(collate) => {
                let operand = self.expression(&collate.0)?;
                let ty = operand.ty.collate(Collation::from_name(&collate.1)?)?;
                Ok(Expr::new(Op::Retype, vec![operand], ty))
            }
            ast::Expr::Interval(..) => Err(super::call::stray_interval()),
            ast::Expr::Case(case) => self.case(case),
            ast::Expr::Match(search) => self.match_against(search),
            ast::Expr::Subquery(_) | ast::Expr::Row(_) => {
                let mut columns = self.row(expr)?;
                if columns.len() == 1 { Ok(columns.remove(0)) } else { Err(wrong_width(1)) }
            }
            ast::Expr::Exists(query) => self.exists(query),
            ast::Expr::Quantified(test) => self.quantified(test),
        }
    }

    /// Binds something that may have several columns.
    pub(super) fn row(&mut self, expr: &'a ast::Expr) -> Result<Vec<Expr>> {
        match expr {
            ast::Expr::Row(parts) => {
                let parts = parts.iter().map(|part| with_stack(|| self.row(part)));
                Ok(parts.collect::<Result<Vec<_>>>()?.concat())
            }
            ast::Expr::Subquery(query) => {
                self.privileges.session("a subquery")?;
                let (block, dependencies) = self.tracked(|binder| binder.query(query))?;
                let subquery = self.plan_subquery(block, Alternatives::default(), dependencies);
                // MySQL replaces a subquery without tables by its expression.
                let is_bare =
                    matches!(&query.body, QueryBody::Select(it) if it.from.iter().all(is_dual));
                let columns = subquery.rows.outputs.iter().enumerate().map(|(at, output)| {
                    let ty = output.ty.clone().with_nullable(true);
                    if is_bare && is_one_call(&subquery) {
                        return output.with_type(ty);
                    }
                    let column = Expr::new(Op::Scalar(subquery.clone(), at), Vec::new(), ty);
                    if is_bare { column } else { without_labels(column) }
                });
                Ok(columns.collect())
            }
            _ => Ok(vec![self.expression(expr)?]),
        }
    }

    fn case(&mut self, case: &'a ast::Case) -> Result<Expr> {
        let (operand, otherwise) = (case.operand.as_ref(), case.otherwise.as_ref());
        let mut operand = operand.map(|operand| self.expression(operand)).transpose()?.map(once);
        let mut args = Vec::new();
        for (condition, result) in &case.branches {
            let mut condition = self.expression(condition)?;
            if let Some((next, later)) = &mut operand {
                let operand = std::mem::replace(next, later.clone());
                condition = self.case_test(operand, condition)?;
            }
            args.extend([condition, self.expression(result)?]);
        }
        args.push(otherwise.map_or(Ok(Expr::null()), |result| self.expression(result))?);
        self.conditional(args, "case")
    }

    /// Makes a CASE from pairs of a condition and a result, followed by the ELSE.
    pub(super) fn conditional(&mut self, mut args: Vec<Expr>, name: &str) -> Result<Expr> {
        let last = args.len() - 1;
        let is_result = |at: usize| at % 2 == 1 || at == last;
        self.infer_unset(args.iter_mut().enumerate().filter(|it| is_result(it.0)).map(|it| it.1));
        let results = args.iter().enumerate().filter(|(at, _)| is_result(*at));
        self.record("case", results.clone().map(|(_, result)| result));
        let types: Vec<Type> = results.map(|(_, result)| result.ty.clone()).collect();
        let ty = Type::unify(&types, name)?.with_nullable(types.iter().any(|ty| ty.nullable));
        let args = args.into_iter().enumerate();
        let convert = |arg: Expr| {
            // As in MySQL, a decimal result keeps the scale of the chosen branch.
            if ty.kind == Kind::Decimal && (arg.varies_in_scale() || is_changing_number(&arg)) {
                return arg.read_as(&ty);
            }
            let scale = if ty.kind == Kind::Decimal { arg.ty.scale } else { ty.scale };
            shown(arg, &ty).converted(&Type { scale: scale.min(ty.scale), ..ty.clone() })
        };
        let args = args.map(|(at, arg)| match arg.ty.kind {
            _ if is_result(at) => self.alternative(arg, &ty, types.len()).map(convert),
            // Unlike other conditions, these read a JSON value as a number.
            Kind::Json => Ok(arg.converted(&Type::double())),
            _ => Ok(for_condition(arg)),
        });
        Ok(Expr::new(Op::Case, args.collect::<Result<_>>()?, ty))
    }

    pub(super) fn coalesce(&mut self, mut args: Vec<Expr>, name: &str) -> Result<Expr> {
        self.infer_unset(&mut args);
        self.record("case", &args);
        let types: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
        let ty = Type::unify(&types, name)?.with_nullable(types.iter().all(|ty| ty.nullable));
        let convert = |arg| Ok(shown(self.alternative(arg, &ty, types.len())?, &ty).converted(&ty));
        Ok(Expr::new(Op::Coalesce, args.into_iter().map(convert).collect::<Result<_>>()?, ty))
    }
}

/// Returns whether a subquery without tables has no clause, and only an expression that calls a
/// stored function. Its result must not be kept for later rows.
fn is_one_call(subquery: &Subquery) -> bool {
    matches!(subquery.rows.node.operator, crate::ir::Operator::Values { ref rows, .. } if rows.len() == 1)
        && matches!(&subquery.rows.outputs[..], [only] if only.calls_function())
}

fn is_dual(from: &ast::Joins) -> bool {
    from.joins.is_empty() && matches!(from.first, Factor::Dual)
}

/// An ENUM or a SET as a plain string, which stands for the number in its text and not its index.
pub(super) fn without_labels(value: Expr) -> Expr {
    if value.ty.labels.is_none() {
        return value;
    }
    let ty = Type { kind: Kind::VarChar, labels: None, ..value.ty.clone() };
    Expr::new(Op::Convert, vec![value], ty)
}

/// Returns the name of the column that `expr` is.
pub(super) fn column_path(expr: &ast::Expr) -> Option<&[ast::Ident]> {
    if let ast::Expr::Column(path) = expr { Some(path) } else { None }
}

pub(super) fn wrong_width(expected: usize) -> Error {
    Error::new(1241, format!("Operand should contain {expected} column(s)"))
}

/// MySQL's CASE and BETWEEN compare a JSON value with a number as a number, and otherwise as text.
pub(super) fn without_json(operands: Vec<Expr>) -> Vec<Expr> {
    let plain = match operands.iter().any(|operand| operand.ty.is_numeric()) {
        true => Type::new(Kind::Double),
        false => Type { collation: Collation::Utf8mb4Bin, ..Type::new(Kind::LongText) },
    };
    let convert = |operand: Expr| {
        let ty = plain.clone().with_nullable(operand.ty.nullable);
        if operand.ty.kind == Kind::Json { operand.converted(&ty) } else { operand }
    };
    operands.into_iter().map(convert).collect()
}

/// Returns an expression for the first use of `expr`, and one for later uses of the same value.
fn once(expr: Expr) -> (Expr, Expr) {
    if !expr.volatile && !expr.calls_function() {
        return (expr.clone(), expr);
    }
    let (id, ty) = (CacheId::new(), expr.ty.clone());
    let kept = Expr::with_volatility(Op::Kept(id), Vec::new(), ty.clone(), expr.volatile);
    (Expr::new(Op::Keep(id), vec![expr], ty), kept)
}

/// Prepares one of the values that have the common type `to`.
pub(super) fn shown(arg: Expr, to: &Type) -> Expr {
    if to.is_string() { as_text(arg) } else { arg }
}
