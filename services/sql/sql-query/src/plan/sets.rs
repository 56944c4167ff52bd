//! Plans UNION, INTERSECT and EXCEPT.

use super::{Slots, plan_block};
use crate::ir::{Difference, Expr, Node, Operator, SetOperation, Slot, slots_of};
use crate::stack::with_stack;
use crate::syntax::tree::SetOperator;

/// Returns operators that fill the slots from `first` on.
pub(super) fn plan_set(set: SetOperation, first: Slot, slots: &mut Slots) -> Node {
    let mut chain = Chain { inputs: Vec::new(), distinct: false, keys: set.keys };
    for branch in set.branches {
        let rows = with_stack(|| plan_block(branch.block, branch.is_correlated, slots));
        let node = rows.node.project((first..).zip(rows.outputs).collect());
        chain.add(branch.operator, branch.all, node);
    }
    chain.take()
}

/// A chain of set operations, built from left to right.
struct Chain {
    inputs: Vec<Node>,
    /// Whether duplicates among `inputs` must still be removed.
    distinct: bool,
    keys: Vec<Expr>,
}

impl Chain {
    fn add(&mut self, operator: SetOperator, all: bool, right: Node) {
        if operator == SetOperator::Union {
            if self.distinct && all {
                self.inputs = vec![self.take()];
            }
            self.distinct = !all;
            return self.inputs.push(right);
        }
        let (left, intersect) = (self.take(), operator == SetOperator::Intersect);
        let (rows, keys) = (left.rows, self.keys.clone());
        let difference = Difference { left, right, keys, intersect, all };
        self.inputs.push(Node::new(Operator::Difference(Box::new(difference)), rows));
        self.distinct = !all;
    }

    fn take(&mut self) -> Node {
        let node = append(std::mem::take(&mut self.inputs));
        if !std::mem::take(&mut self.distinct) {
            return node;
        }
        let (keys, saved) = (self.keys.clone(), slots_of(&self.keys));
        node.wrap(|input| Operator::Distinct { input, keys, saved })
    }
}

/// Returns the rows of all inputs, one after the other.
pub(crate) fn append(mut inputs: Vec<Node>) -> Node {
    if inputs.len() == 1 {
        return inputs.remove(0);
    }
    let rows = inputs.iter().map(|input| input.rows).sum();
    Node::new(Operator::Append(inputs), rows)
}
