"""Statements of the shapes that the planner rewrites. Each has exactly one right answer."""

from dataclasses import dataclass

from conditions import NUMBERS, OPERATORS, Column, Conditions, columns_of


@dataclass
class Source:
    """A FROM clause, with a guess of its rows, which keeps nested loops affordable."""

    text: str
    columns: list
    rows: int


class Generator(Conditions):
    def __init__(self, random, tables):
        super().__init__(random)
        self.tables, self.views, self.aliases = tables, [], 0
        self.pairs_max = 8 * tables[0].rows

    def query(self):
        """Returns the name of a shape and a query of it."""
        self.aliases = 0
        shapes = {self.ranges: 4, self.extremes: 1, self.groups: 3, self.joins: 4}
        shapes |= {self.subqueries: 5, self.derived: 4, self.windows: 1}
        shapes |= {self.keyed_joins: 2, self.correlated_aggregates: 2}
        shape = self.random.choices(list(shapes), list(shapes.values()))[0]
        return shape.__name__, shape()

    def write(self):
        """Returns the name of a table and a statement that changes it."""
        table, self.mixes_types = self.random.choice(self.tables[:3]), False
        others = [each for each in self.tables if each is not table]
        source = Source(table.name, columns_of(table.name), table.rows)
        where = self.indexed(table, table.name)
        if self.chance(0.5):
            parts = [where] * self.chance(0.3) + [self.keyed_subquery(table, others)]
            where = " AND ".join(parts + [self.keyed_subquery(table, others)] * self.chance(0.15))
        elif self.chance(0.5):
            where += f" {self.random.choice(['AND', 'AND', 'OR'])} {self.subquery(source, others)}"
        changes = ["b = {}.b + 1", "a = 6 - {}.a", "k = {}.b", "s = 'ab'", "d = NULL", "e = 'm'"]
        change = f"{table.name}.{self.random.choice(changes).format(table.name)}"
        if self.chance(0.25):
            joined = self.join(source, others).text
            where = f"{self.on(self.random.choice(source.columns))} AND ({where})"
            heads = [f"UPDATE {joined} SET {change}", f"DELETE {table.name} FROM {joined}"]
        else:
            heads = [f"UPDATE {table.name} SET {change}"] * 2 + [f"DELETE FROM {table.name}"]
            if self.chance(0.6):
                index = self.index(table, table.name) + source.columns[:1]
                where += f"{self.order(index)} LIMIT {self.random.choice([1, 5, 20])}"
        self.mixes_types = True
        return table.name, f"{self.random.choice(heads)} WHERE {where}"

    def keyed_subquery(self, table, others):
        """IN or EXISTS whose rows can be looked up in an index of `table`."""
        other, alias = self.random.choice(others), self.alias()
        every = columns_of(alias)
        outer = self.index(table, table.name)[: self.random.choice([1, 1, 2, 3])]
        outer = [each for each in outer if each.kind != "other text"] or columns_of(table.name)[:1]
        inner = [self.counterpart(column, every) for column in outer]
        parts = [self.indexed(other, alias)] * self.chance(0.8)
        parts += [f"({alias}.b <= {table.name}.b)"] * self.chance(0.2)
        negation = "NOT " * self.chance(0.15)
        if self.chance(0.4):
            rest = f"FROM {other.name} {alias}{where_all(parts)}"
            return f"(({listed(outer)}) {negation}IN (SELECT {listed(inner)} {rest}))"
        parts += [f"({a.text} = {b.text})" for a, b in zip(inner, outer, strict=True)]
        return f"({negation}EXISTS (SELECT 1 FROM {other.name} {alias}{where_all(parts)}))"

    def counterpart(self, column, columns):
        """One of `columns` whose values often equal those of `column`."""
        return self.random.choice([each for each in columns if each.kind == column.kind])

    def view(self):
        body, columns, rows = self.body()
        self.views.append(Source(f"v{len(self.views)}", columns, rows))
        return f"CREATE VIEW {self.views[-1].text} AS {body}"

    def ranges(self):
        table = self.large_table()
        index, every = self.index(table, "x"), columns_of("x")
        shown = [every[0], *(index if self.chance(0.5) else self.random.sample(every, 2))]
        where = self.indexed(table, "x", index if self.chance(0.6) else None)
        text = f"SELECT {listed(shown)} FROM {table.name} x" + f" WHERE {where}" * self.chance(0.9)
        if self.chance(0.4):
            return text
        keys = index[self.random.randrange(len(index)) if self.chance(0.5) else 0 :]
        keys = self.random.choice([keys, keys, keys, [], self.random.sample(every, 1)])
        return text + self.order([*keys, every[0]]) + self.limit()

    def extremes(self):
        table = self.large_table()
        index = self.index(table, "x")
        at = self.random.randrange(len(index))
        parts = [f"({column.text} = {self.constant(column)})" for column in index[:at]]
        parts += [self.on(index[at])] * self.chance(0.5)
        parts += [self.any(columns_of("x"), 0)] * self.chance(0.1)
        calls = [f"MIN({index[at].text})", f"MAX({index[at].text})", "MAX(x.id)", "COUNT(*)"]
        calls = self.random.choice([calls[:1], calls[1:2], calls[:2], calls[:3], calls[1:]])
        return f"SELECT {', '.join(calls)} FROM {table.name} x{where_all(parts)}"

    def groups(self):
        table = self.large_table()
        index, every = self.index(table, "x"), columns_of("x")
        count = self.random.randint(1, len(index))
        keys = index[:count] if self.chance(0.7) else self.random.sample(every[2:], count % 3)
        parts = [self.on(self.random.choice(index))] * self.chance(0.4)
        parts += [self.any(every, 1)] * self.chance(0.25)
        rest, choice = f"FROM {table.name} x{where_all(parts)}", self.random.random()
        ending = self.order(keys) + self.limit() if keys and self.chance(0.4) else ""
        if keys and choice < 0.15:
            return f"SELECT DISTINCT {listed(keys)} {rest}{ending}"
        if keys and choice < 0.22:
            return f"SELECT COUNT(DISTINCT {listed(keys)}) {rest}"
        calls = [self.aggregate(every) for _ in range(self.random.randint(1, 3))]
        if choice < 0.5 and count < len(index):
            names = self.random.choice([["MIN"], ["MAX"], ["MIN", "MAX"]])
            calls = [Column(f"{name}({index[count].text})", "") for name in names]
        text = f"SELECT {listed(keys + calls)} {rest}" + f" GROUP BY {listed(keys)}" * bool(keys)
        if keys and self.chance(0.15):
            text += f" HAVING COUNT(*) > 1 AND {self.on(keys[0].merged())}"
        if keys and self.chance(0.15):
            ending = self.order([Column("COUNT(*)", ""), *keys]) + self.limit()
        return text + ending

    def joins(self):
        source = self.source(self.random.choice(self.tables[:4]))
        for _ in range(self.random.choice([1, 1, 2, 2, 3, 4, 5])):
            source = self.join(source, self.tables)
        parts = [self.any(source.columns, 1) for _ in range(self.random.randint(0, 2))]
        parts += [self.subquery(source, self.tables)] * self.chance(0.15)
        return self.select(source, parts)

    def subqueries(self):
        source = self.source(self.random.choice(self.tables[:4]))
        if self.chance(0.2):
            source = self.join(source, self.tables)
        parts = [self.any(source.columns, 1)] * self.chance(0.5)
        test, choice = self.subquery(source, self.tables), self.random.random()
        if choice < 0.2:
            shown = test if self.chance(0.5) else self.scalar(source, self.tables).text
            return f"SELECT {source.columns[0].text}, {shown} FROM {source.text}{where_all(parts)}"
        if choice < 0.4:
            forms = [f"{test} OR {self.any(source.columns, 0)}", f"NOT {test}"]
            forms += [f"{test} IS {self.random.choice(['NOT TRUE', 'NULL', 'FALSE', 'NOT FALSE'])}"]
            test = f"({self.random.choice(forms)})"
        parts += [self.subquery(source, self.tables)] * self.chance(0.2)
        return self.select(source, [*parts, test])

    def derived(self):
        """A view, a derived table or a CTE, with conditions and joins outside of it."""
        (body, columns, rows), prefix, choice = self.body(), "", self.random.random()
        text = f"({body})"
        if choice < 0.3 and self.views:
            view = self.random.choice(self.views)
            text, columns, rows = view.text, view.columns, view.rows
        elif choice < 0.55:
            prefix, text = f"WITH w AS ({body}) ", "w"
        source = Source(f"{text} y", aliased("y", columns), rows)
        parts = [self.any(source.columns, 1) for _ in range(self.random.choice([0, 1, 1, 2]))]
        if prefix and self.chance(0.4):
            again = aliased("z", columns)
            inner = f"SELECT {again[0].text} FROM w z WHERE {self.any(again, 0)}"
            parts.append(f"({source.columns[0].text} IN ({inner}))")
        if self.chance(0.4):
            small = self.source(self.random.choice(self.tables[2:4]))
            left, right = self.pair(small.columns, source.columns)
            kind = self.random.choice(["JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN"])
            on = f"{left} = {right}" + f" AND {self.any(source.columns, 0)}" * self.chance(0.4)
            parts += [self.on(self.random.choice(small.columns[:4]))] * self.chance(0.5)
            joined = f"{small.text} {kind} {source.text} ON {on}"
            source = Source(joined, source.columns + small.columns, rows)
        return prefix + self.select(source, parts)

    def keyed_joins(self):
        """A few rows, joined with an indexed column of a derived table that cannot be merged."""
        table, every = self.random.choice(self.tables[:2]), columns_of("x")
        key = self.index(table, "x")[0]
        key = every[1] if key.kind in ("other text", "enum") else key
        rest = f"FROM {table.name} x{where_all([self.any(every, 0)] * self.chance(0.4))}"
        shown, choice = [key, self.random.choice(every[:7])], self.random.random()
        if choice < 0.5:
            body, shown, _ = self.union(shown, rest, table.rows)
            if self.chance(0.3):
                shown = [Column("u.c0", key.kind).merged(), Column("COUNT(*)", "small")]
                body = f"SELECT {named(shown)} FROM ({body}) u GROUP BY u.c0"
        elif choice < 0.85:
            shown = [key.merged(), self.aggregate(every[:6])]
            body = f"SELECT {named(shown)} {rest} GROUP BY {key.text}"
            body += " HAVING COUNT(*) > 1" * self.chance(0.2)
        elif choice < 0.93 or table is self.tables[0]:
            shown = [column.merged() for column in shown]
            body = f"SELECT DISTINCT {named(shown)} {rest}"
        else:
            shown.append(Column(self.window(every, key if self.chance(0.8) else None), "decimal"))
            body = f"SELECT {named(shown)} {rest}"
        few, columns = self.source(self.random.choice(self.tables[1:4])), aliased("y", shown)
        on = f"y.c0 = {self.counterpart(key, few.columns).text}"
        on += f" AND y.c1 = {few.columns[2].text}" * self.chance(0.15)
        parts = [self.equality(self.random.choice(few.columns[:4]))] * self.chance(0.7)
        if self.chance(0.15):
            count = f"(SELECT COUNT(y.c1) FROM ({body}) y WHERE {on})"
            return f"SELECT {few.columns[0].text}, {count} FROM {few.text}{where_all(parts)}"
        joined = f"{few.text} {self.random.choice(['JOIN', 'LEFT JOIN'])} ({body}) y ON {on}"
        return self.select(Source(joined, columns + few.columns, table.rows), parts)

    def correlated_aggregates(self):
        """An aggregate for each outer row, over the rows that equalities connect with it."""
        outer = self.source(self.random.choice(self.tables[1:4]))
        inner = self.source(self.large_table())
        keys = self.random.sample(inner.columns, self.random.choice([1, 1, 2]))
        links = [self.pair([key], outer.columns) for key in keys]
        parts = [f"({left} = {right})" for left, right in links]
        parts += [self.any(inner.columns, 1)] * self.chance(0.4)
        if self.chance(0.15):
            inner = self.join(inner, self.tables[2:])
        call = self.aggregate(inner.columns[:7]).text
        call = self.random.choice([call, call, f"COALESCE({call}, {outer.columns[2].text})"])
        having = f" HAVING COUNT(*) <> {outer.columns[2].text}" * self.chance(0.15)
        # After HAVING has rejected a group, MySQL repeats its DISTINCT aggregate for an empty one.
        having *= "DISTINCT" not in call
        scalar = f"(SELECT {call} FROM {inner.text}{where_all(parts)}{having})"
        if self.chance(0.3):
            return self.select(outer, [f"({outer.columns[3].text} < {scalar})"])
        return f"SELECT {outer.columns[0].text}, {scalar} FROM {outer.text}"

    def windows(self):
        table, every = self.random.choice(self.tables[1:4]), columns_of("x")
        calls = ", ".join(self.window(every) for _ in range(self.random.randint(1, 2)))
        where = where_all([self.any(every, 1)] * self.chance(0.5))
        text = f"SELECT x.id, {calls} FROM {table.name} x{where}"
        return text + (self.order(every[:1]) + self.limit()) * self.chance(0.3)

    def window(self, every, partition=None):
        partition = partition or self.random.choice([None, *every[2:4], every[8]])
        over = f"PARTITION BY {partition.text}" if partition else ""
        key, argument = self.random.choice(every[1:7]), self.random.choice(every[1:8]).text
        total, peers = self.order([key, every[0]]), self.order([key])
        bounds = ["UNBOUNDED PRECEDING", "5 PRECEDING", "1 PRECEDING", "CURRENT ROW"]
        bounds += ["1 FOLLOWING", "4 FOLLOWING", "UNBOUNDED FOLLOWING"]
        start = self.random.randrange(6)
        frame = f"BETWEEN {bounds[start]} AND {bounds[self.random.randint(max(start, 1), 6)]}"
        function = self.random.choice(["SUM", "SUM", "COUNT", "MIN", "MAX", "AVG"])
        # MySQL computes RANGE frames of unsigned columns in unsigned arithmetic.
        ranged = self.order([self.random.choice([*every[1:4], every[6]])])
        forms = [f"{function}({argument}) OVER ({over}{total} ROWS {frame})"] * 3
        forms += [f"{function}({argument}) OVER ({over}{ranged} RANGE {frame})"] * 2
        forms += [f"{function}({argument}) OVER ({over})", f"RANK() OVER ({over}{peers})"]
        forms += [f"ROW_NUMBER() OVER ({over}{total})", f"LAG({argument}, 2) OVER ({over}{total})"]
        return self.random.choice(forms)

    def body(self):
        """A query for a derived table, with its columns, named c0, c1, …, and its rows."""
        table, alias, choice = (
            self.random.choice(self.tables[:3]),
            self.alias(),
            self.random.random(),
        )
        every = columns_of(alias)
        shown = self.random.sample(every[:6], 1) + self.random.sample(every, 2)
        rest = f"FROM {table.name} {alias}{where_all([self.any(every, 1)] * self.chance(0.4))}"
        if choice < 0.3:
            return self.union(shown, rest, table.rows)
        if choice < 0.5:
            keys = self.random.sample(shown, self.random.randint(0, 2))
            keys = list(dict.fromkeys(keys))
            shown = [self.aggregate(every[:6]), *(key.merged() for key in keys)]
            rest += f" GROUP BY {listed(keys)}" * bool(keys)
        elif choice < 0.6:
            shown = [column.merged() for column in shown]
            return f"SELECT DISTINCT {named(shown)} {rest}", shown, table.rows
        elif choice < 0.7:
            rest += self.order([shown[1], every[0]]) + self.limit()
        elif choice < 0.8 and table is not self.tables[0]:
            shown.append(Column(self.window(every, shown[0]), "decimal"))
        else:
            source = self.join(Source(f"{table.name} {alias}", every, table.rows), self.tables)
            last = source.columns[-len(every) :]
            shown += [self.random.choice(last), Column(f"COALESCE({last[3].text}, 1)", "integer")]
            shown, rest = [*shown, Column("1", "small")], f"FROM {source.text}"
        return f"SELECT {named(shown)} {rest}", shown, table.rows

    def union(self, shown, rest, rows):
        other, every = self.random.choice(self.tables[1:]), columns_of("o")
        # Tables differ in the collation of c, and ENUM becomes text.
        shown = [column for column in shown if column.kind not in ("other text", "enum")]
        second = [Column("o." + column.text.split(".")[1], column.kind) for column in shown]
        if self.chance(0.3):
            second[0] = self.random.choice([*every[:4], Column("NULL", ""), Column("1", "")])
        operation = self.random.choice(["UNION ALL"] * 4 + ["UNION"] * 2 + ["INTERSECT", "EXCEPT"])
        where = where_all([self.any(every, 0)] * self.chance(0.3))
        first, names = list(shown), [each[0].text.split(".")[-1] for each in (shown, second)]
        # MySQL may match a NULL of the second query with a value of a NOT NULL column of the first.
        if operation == "INTERSECT" and names[0] in ("id", "a") and names[1] not in ("id", "a"):
            first[0] = Column(f"NULLIF({shown[0].text}, NULL)", shown[0].kind)
        text = f"SELECT {named(first)} {rest} {operation} SELECT {listed(second)} "
        columns = shown if operation == "UNION ALL" else [column.merged() for column in shown]
        return f"{text}FROM {other.name} o{where}", columns, rows + other.rows

    def select(self, source, parts):
        rest, choice = f"FROM {source.text}{where_all(parts)}", self.random.random()
        shown = list(dict.fromkeys(self.random.choices(source.columns, k=3)))
        if choice < 0.15:
            return f"SELECT COUNT(*), {self.aggregate(source.columns).text} {rest}"
        if choice < 0.3:
            call = self.aggregate(source.columns)
            return f"SELECT {listed([shown[0], call])} {rest} GROUP BY {shown[0].text}"
        ids = [column for column in source.columns if column.text.endswith(".id")]
        shown = list(dict.fromkeys(shown[:2] + ids)) if choice > 0.4 else shown
        # Strings that tie in the order could come in any order.
        if self.chance(0.35):
            shown = [each for each in shown if "text" not in each.kind] or source.columns[:1]
            rest += self.order(self.random.sample(shown, len(shown))) + self.limit()
        return f"SELECT {'DISTINCT ' * (choice <= 0.4)}{listed(shown)} {rest}"

    def join(self, source, tables):
        """Adds a table, or two in parentheses."""
        new, on, rows = self.linked(source, tables)
        if self.chance(0.12):
            new = self.join(new, self.tables[2:] if tables is self.tables else tables[-2:])
            new.text = f"({new.text})"
        if self.chance(0.35):
            on += f" AND {self.any(self.random.choice([new, new, source]).columns, 1)}"
        kind = self.random.choice(["JOIN"] * 5 + ["LEFT JOIN"] * 4 + ["RIGHT JOIN"])
        text = f"{source.text} {kind} {new.text} ON {on}"
        return Source(text, source.columns + new.columns, max(rows, source.rows, new.rows))

    def linked(self, source, tables):
        """Another table, a condition between it and `source`, and the pairs that it leaves."""
        table = self.random.choices(tables, [4 if each.rows else 1 for each in tables])[0]
        new, pairs = self.source(table), source.rows * table.rows
        if pairs <= self.pairs_max and self.chance(0.6):
            left, right = self.pair(source.columns, new.columns)
            on = f"({right} {self.random.choice(['='] * 8 + OPERATORS)} {left})"
            if self.chance(0.25):
                left, right = self.pair(source.columns, new.columns)
                on = f"({on} {self.random.choice(['AND', 'AND', 'OR'])} ({left} = {right}))"
            return new, on, pairs // 3
        ids = [column for column in source.columns if column.text.endswith(".id")]
        if len(ids) == 1 and self.chance(0.5):
            return new, f"({new.columns[1].text} = {ids[0].text})", source.rows + table.rows
        numbers = [each for each in source.columns if each.kind in ("key", "small", "integer")]
        return new, f"({new.columns[0].text} = {self.random.choice(numbers).text})", source.rows

    def subquery(self, outer, tables, depth=1):
        """A condition with IN, EXISTS, ANY, ALL or a scalar subquery."""
        choice, negation = self.random.random(), "NOT " * self.chance(0.4)
        if choice < 0.2:
            scalar = self.scalar(outer, tables)
            left, right = self.pair([*outer.columns, Column("1", "small")], [scalar])
            return f"({left} {self.random.choice(OPERATORS)} {right})"
        inner, link, _ = self.linked(outer, tables)
        parts = [link] * (choice < 0.5 or self.chance(0.25))
        parts += [self.any(inner.columns, 1)] * self.chance(0.7)
        parts += [self.any(outer.columns, 0)] * (link in parts and self.chance(0.15))
        if depth and self.chance(0.15):
            parts.append(self.subquery(inner, tables[-3:], depth - 1))
        elif self.chance(0.15):
            inner = self.join(inner, tables[-3:])
        rest = f"FROM {inner.text}{where_all(parts)}"
        if choice < 0.5:
            endings = [""] * 8 + [" LIMIT 1", " LIMIT 1, 1", " HAVING COUNT(*) > 1"]
            return f"({negation}EXISTS (SELECT 1 {rest}{self.random.choice(endings)}))"
        left, right = self.pair(outer.columns, inner.columns)
        if choice < 0.6:
            more = self.pair(outer.columns, inner.columns)
            return f"(({left}, {more[0]}) {negation}IN (SELECT {right}, {more[1]} {rest}))"
        if choice < 0.68:
            left, right = self.pair(outer.columns[:4], inner.columns[:4])
            quantifier = self.random.choice(["> ALL", "<= ALL", "< ANY", "= ANY", "<> ALL"])
            return f"({left} {quantifier} (SELECT {right} {rest}))"
        if right != "1" and self.chance(0.1) and right[-2:] not in (".s", ".c"):
            rest += f" GROUP BY {right} HAVING COUNT(*) > 1"
        return f"({left} {negation}IN (SELECT {right} {rest}))"

    def scalar(self, outer, tables):
        inner, link, _ = self.linked(outer, tables)
        parts = [link] * self.chance(0.9) + [self.any(inner.columns, 0)] * self.chance(0.4)
        rest = f"FROM {inner.text}{where_all(parts)}"
        if self.chance(0.2):
            order = self.order([self.random.choice(inner.columns), inner.columns[0]])
            return Column(f"(SELECT {inner.columns[3].text} {rest}{order} LIMIT 1)", "integer")
        call = self.aggregate(inner.columns[:7])
        form = self.random.choice(["{}", "{}", "{}", "COALESCE({}, 1)", "{} + 1"])
        return Column(f"(SELECT {form.format(call.text)} {rest})", call.kind)

    def aggregate(self, columns):
        column = self.random.choice(columns)
        forms = ["COUNT(*)", "COUNT({})", "COUNT(DISTINCT {})", "MIN({})", "MAX({})"]
        forms += ["SUM({})", "SUM({})", "AVG({})", "SUM(DISTINCT {})"] * (column.kind in NUMBERS)
        text = self.random.choice(forms).format(column.text)
        if text.startswith("M"):
            return Column(text, column.kind).merged()
        return Column(text, "small" if text.startswith("COUNT") else "integer")

    def indexed(self, table, alias, index=None):
        """A condition on one index or two."""
        text = self.on_index(index or self.index(table, alias), compares_rows=True)
        if self.chance(0.4):
            other = self.on_index(self.index(table, alias))
            text = f"({text} {self.random.choice(['AND', 'OR'])} {other})"
        return f"({text} AND {self.any(columns_of(alias), 1)})" if self.chance(0.2) else text

    def index(self, table, alias):
        return columns_of(alias, dict.fromkeys(self.random.choice(table.indexed_columns())))

    def order(self, columns):
        directions = self.random.choice([[""], [" DESC"], ["", " DESC"]])
        keys = (column.text + self.random.choice(directions) for column in dict.fromkeys(columns))
        return f" ORDER BY {', '.join(keys)}"

    def limit(self):
        return f" LIMIT {self.random.choice(['1', '3', '10', '10', '50', '7, 5', '40, 3'])}"

    def large_table(self):
        return self.random.choices(self.tables, [12, 5, 1, 1, 1])[0]

    def source(self, table):
        alias = self.alias()
        return Source(f"{table.name} {alias}", columns_of(alias), table.rows)

    def alias(self):
        self.aliases += 1
        return f"x{self.aliases}"


def listed(columns):
    return ", ".join(column.text for column in columns)


def named(columns):
    return ", ".join(f"{column.text} AS c{at}" for at, column in enumerate(columns))


def aliased(alias, columns):
    return [Column(f"{alias}.c{at}", c.kind, c.is_representative) for at, c in enumerate(columns)]


def where_all(parts):
    return f" WHERE {' AND '.join(parts)}" if parts else ""
