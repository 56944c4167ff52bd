"""Conditions of the kinds that the planner turns into ranges, joins or simpler conditions.

A constant is written as a hole such as `<<integer>>`, which becomes a literal or a parameter.
"""

from dataclasses import dataclass

import skewed

NUMBERS = {"key", "small", "integer", "decimal", "double"}
TEXTS = {"text", "other text"}
OPERATORS = ["=", "=", "=", "<", "<=", ">", ">=", "<>", "<=>"]
# Constants of another type than the column's.
MIXED = {
    "key": ["'7'", "7.5", "7e0", "-1", "4294967296"],
    "small": ["'1'", "1.0", "1.5", "'1x'", "-1", "TRUE"],
    "integer": ["'2'", "2.5", "-1", "1e1", "' 3'", "18446744073709551615"],
    "decimal": ["1", "'1.5'", "1.505", "1e0", "100000"],
    "double": ["1", "'0.25'", "0.50"],
    "text": ["0", "1", "'a' COLLATE utf8mb4_bin", "_binary'ab'", "'abcdefghijk'"],
    "other text": ["0", "1", "_binary'a'", "'A' COLLATE utf8mb4_0900_ai_ci"],
    "enum": ["1", "2", "'A'", "'q'", "''"],
    "time": ["'2024-01-02'", "DATE '2024-01-02'", "'2024-01-02 00:00:00.5'"],
    "date": ["'2024-01-02 09:00:00'", "TIMESTAMP '2024-01-02 00:00:00'", "'2024-1-2'"],
}
PATTERNS = ["a%", "A%", "ab%", "abc%", "a_", "a\\_%", "%b%", "a", "1%", "%", "ab_%", "á%"]


@dataclass(frozen=True)
class Column:
    text: str
    kind: str
    # Whether it is any one of several strings that its collation finds equal.
    is_representative: bool = False

    def merged(self):
        """The column after grouping, DISTINCT, MIN or MAX."""
        return Column(self.text, self.kind, self.kind in TEXTS)

    def hole(self):
        return f"<<{self.kind}>>"


def columns_of(alias, names=skewed.COLUMNS):
    return [Column(f"{alias}.{name}", skewed.COLUMNS[name]) for name in names]


class Conditions:
    def __init__(self, random):
        self.random = random
        # In a write, a string that is no number is an error if a plan happens to read it.
        self.mixes_types = True

    def chance(self, share):
        return self.random.random() < share

    def comparable(self, left, right):
        """Whether two columns may be compared. Mixed types are allowed now and then."""
        kinds = {left.kind, right.kind}
        if left.is_representative or right.is_representative:
            return kinds == {"text"}
        if len(kinds) == 1 and "other text" not in kinds or kinds <= {"key", "small", "integer"}:
            return True
        families = [NUMBERS, {"time", "date"}, {"text", "enum"}]
        families += [TEXTS, {"small", "integer", "text"}] * self.mixes_types
        is_allowed = kinds != {"other text"} and any(kinds <= family for family in families)
        return is_allowed and self.chance(0.4)

    def pair(self, lefts, rights):
        """A column of each list that can be compared, or else two constants."""
        for _ in range(40):
            left, right = self.random.choice(lefts), self.random.choice(rights)
            if self.comparable(left, right):
                return left.text, right.text
        return "1", "1"

    def constant(self, column):
        if self.chance(0.02):
            return "NULL"
        if self.mixes_types and not column.is_representative and self.chance(0.08):
            return self.random.choice(MIXED[column.kind])
        return column.hole()

    def equality(self, column):
        if self.chance(0.7):
            return f"({column.text} = {self.constant(column)})"
        holes = ", ".join([column.hole()] * self.random.randint(2, 5) + ["NULL"] * self.chance(0.1))
        return f"({column.text} {'NOT ' * self.chance(0.15)}IN ({holes}))"

    def on(self, column):
        """A condition on one column."""
        name, choice, operator = column.text, self.random.random(), self.random.choice(OPERATORS)
        if choice < 0.25:
            return self.equality(column)
        if choice < 0.35:
            return f"({name} IS {'NOT ' * self.chance(0.5)}NULL)"
        if choice < 0.5:
            return (
                f"({name} {'NOT ' * self.chance(0.2)}BETWEEN {column.hole()} AND {column.hole()})"
            )
        if choice < 0.7 and column.kind in TEXTS and not column.is_representative:
            return f"({name} {'NOT ' * self.chance(0.15)}LIKE '{self.random.choice(PATTERNS)}')"
        if choice < 0.58 and column.kind in NUMBERS:
            forms = ["COALESCE({0}, 1) = 1", "{0} % 3 = 1", "{0} <> 0 AND 10 / {0} > 2"]
            forms += ["({0} > 2) IS NOT TRUE", "IF({0} IS NULL, 1, {0}) < 3", "{0} = {0}"]
            return f"({self.random.choice(forms).format(name)})"
        if self.chance(0.1):
            return f"({self.constant(column)} {operator} {name})"
        return f"({name} {operator} {self.constant(column)})"

    def any(self, columns, depth=2):
        """A tree of AND, OR and NOT."""
        choice = self.random.random()
        if depth == 0 or choice < 0.45:
            if self.chance(0.12):
                left, right = self.pair(columns, columns)
                return f"({left} {self.random.choice(OPERATORS)} {right})"
            return self.on(self.random.choice(columns))
        first, second, third = (self.any(columns, depth - 1) for _ in range(3))
        if choice < 0.6:
            return f"({first} AND {second})"
        if choice < 0.8:
            return f"({first} OR {second})"
        if choice < 0.87:
            return f"(({first} AND {second}) OR ({third} AND {first}))"
        if choice < 0.93:
            fixed = self.random.choice(["1 = 0", "1 = 1", "NULL", "<<small>> IS NULL"])
            return f"({fixed} {self.random.choice(['AND', 'OR', 'OR'])} {first})"
        return f"(NOT {first})"

    def on_index(self, index, compares_rows=False):
        """A condition that an index with these columns can serve."""
        choice, used = self.random.random(), index[: self.random.randint(1, len(index))]
        names, holes = ", ".join(c.text for c in used), ", ".join(c.hole() for c in used)
        if len(used) > 1 and choice < 0.12:
            return f"(({names}) {'NOT ' * self.chance(0.1)}IN (({holes}), ({holes}), ({holes})))"
        if len(used) > 1 and choice < 0.24 and compares_rows:
            return f"(({names}) {self.random.choice(OPERATORS)} ({holes}))"
        if len(used) > 1 and choice < 0.36:
            return self.on(used[1])
        parts = [*map(self.equality, used[:-1]), self.on(used[-1])]
        if self.chance(0.25):
            parts[-1] = f"({parts[-1]} {self.random.choice(['AND', 'OR'])} {self.on(used[-1])})"
        return f"({' AND '.join(parts)})"
