"""Random expressions over the columns of a query.

In a template, {family} is an expression of that family of types, and {p} is a condition.
"""

import re

from schema import FAMILIES

TEMPLATES = {
    "int": """
        ({int} + {int}); ({int} - {int}); ({int} * 3); ({int} DIV 2); ({int} % 3); (-{int})
        ABS({int}); SIGN({decimal}); FLOOR({decimal}); CHAR_LENGTH({text}); LENGTH({binary})
        LOCATE('b', {text}); MONTH({date}); DAYOFWEEK({date}); DATEDIFF({date}, {date})
        TIMESTAMPDIFF(HOUR, {date}, {date}); HOUR({time}); JSON_LENGTH({json}); ({p})
        CAST({decimal} AS SIGNED); GREATEST({int}, {int}); FIELD({text}, 'a', 'b')
        CAST({unsigned} AS SIGNED); FIND_IN_SET('a', {enum}); TIME_TO_SEC({time})""",
    "unsigned": "({unsigned} + 1); ({unsigned} & 6); ({bit} + 0); ({year} + 1); CRC32({binary})",
    "decimal": """
        ({decimal} + {int}); ({decimal} * {decimal}); ({decimal} - {decimal}); ROUND({int} / 3, 4)
        ROUND({decimal}, 1); TRUNCATE({decimal}, 1); CAST({double} AS DECIMAL(12,3))
        ROUND({decimal} / {int}, 2); LEAST({decimal}, {int})""",
    "double": """
        ({double} + {int}); ({double} * 2); SQRT({unsigned}); ROUND({double}); POW({int}, 2)""",
    "text": """
        CONCAT({text}, {text}); CONCAT({text}, {int}); UPPER({text}); LOWER({text}); TRIM({text})
        LEFT({text}, 2); SUBSTRING({text}, 2); SUBSTRING({text} FROM 1 FOR 2); REVERSE({text})
        REPLACE({text}, 'a', 'bb'); LPAD({text}, 4, '.'); CONCAT_WS('-', {text}, {decimal})
        TRIM(LEADING 'a' FROM {text}); SUBSTRING_INDEX({text}, ',', 1); HEX({binary})
        DATE_FORMAT({date}, '%Y/%m/%d %H'); MD5({text}); CONCAT({enum}, '')""",
    "binary": "CAST({text} AS BINARY); UNHEX(HEX({binary}))",
    "date": """
        DATE({date}); (CAST({date} AS DATETIME) + INTERVAL {int} DAY); LAST_DAY({date})
        DATE_SUB(DATE({date}), INTERVAL 1 MONTH); CONVERT_TZ({date}, '+00:00', '+02:00')""",
    "time": "SEC_TO_TIME({int}); CAST({time} AS TIME)",
    "json": """
        JSON_EXTRACT({json}, '$.a'); JSON_OBJECT('k', {int}, 's', {text}); JSON_ARRAY({decimal})
        JSON_SET({json}, '$.z', {int}); JSON_REMOVE({json}, '$.b'); JSON_KEYS({json})""",
}
CHOICES = """
    COALESCE({x}, {x}); IFNULL({x}, {x}); IF({p}, {x}, {x}); CASE WHEN {p} THEN {x} END
    CASE {int} WHEN 1 THEN {x} WHEN 2 THEN {x} ELSE {x} END"""
CONDITIONS = """
    ({p} AND {p}); ({p} AND {p}); ({p} OR {p}); ({p} XOR {p}); (NOT {p}); (({p}) IS NOT TRUE)
    {int} < {decimal}; {double} >= {int}; {text} = {text}; {int} <=> {int}; {date} < {date}
    {text} NOT LIKE '%b%'; {text} REGEXP '^[a-c]'; BINARY {text} = 'a'
    ({int}, {text}) = ({int}, {text}); ({int}, {int}) < ({int}, {int})
    ({int}, {int}) IN ((1, 1), (2, NULL), (3, 5)); JSON_CONTAINS({json}, '1', '$.b')"""


def split(templates):
    return [template.strip() for template in re.split("[;\n]", templates) if template.strip()]


class Scope:
    """The columns that an expression may use, as pairs of a qualified name and a column."""

    def __init__(self, random, **tables):
        self.random = random
        self.columns = [(f"{a}.{c.name}", c) for a, table in tables.items() for c in table.columns]

    def column(self, *families):
        names = [name for name, column in self.columns if column.family in families]
        return self.random.choice(names) if names else None

    def literal(self, family):
        values = FAMILIES[family][1]
        if family in ("int", "decimal"):
            values = [v for v in values if "'" not in v and (family != "int" or "." not in v)]
        value = self.random.choice(values)
        cast = {"date": "DATETIME", "time": "TIME", "json": "JSON", "binary": "BINARY"}.get(family)
        return f"CAST({value} AS {cast})" if cast else f"({value})" if "-" in value else value

    def value(self, family=None, depth=2):
        random = self.random
        family = family or random.choice(self.columns)[1].family
        if depth <= 0 or family not in TEMPLATES or random.random() < 0.3:
            return random.random() < 0.85 and self.column(family) or self.literal(family)
        templates = CHOICES if random.random() < 0.2 else TEMPLATES[family]
        return self.fill(random.choice(split(templates)).replace("{x}", f"{{{family}}}"), depth)

    def condition(self, depth=2):
        if depth > 0 and self.random.random() < 0.5:
            return self.fill(self.random.choice(split(CONDITIONS)), depth)
        return f"({self.indexable()})"

    def indexable(self):
        """A condition that an index could serve."""
        random = self.random
        name, column = random.choice(self.columns)
        if column.family == "json":
            return random.choice([f"{name}->>'$.a' = 'x'", f"{name}->'$.a' > 1", f"{name} IS NULL"])
        a, b, c = (random.choice(FAMILIES[column.family][1]) for _ in range(3))
        forms = [f"{name} {operator} {a}" for operator in ["=", "=", "<", "<=", ">", ">=", "<>"]]
        forms += [f"{a} < {name}", f"{name} <=> {a}", f"{name} IS NULL", f"{name} IS NOT NULL"]
        forms += [f"{name} BETWEEN {a} AND {b}", f"{name} IN ({a}, {b}, {c})"]
        forms += [f"{name} NOT IN ({a}, {b})", f"{name} > {a} AND {name} <= {b}"]
        if column.family == "text":
            forms += [f"{name} LIKE '{pattern}'" for pattern in ["a%", "a_", "e%", r"x\_%", "A"]]
        return random.choice(forms)

    def fill(self, template, depth):
        def one(match):
            return self.condition(depth - 1) if match[1] == "p" else self.value(match[1], depth - 1)

        return re.sub(r"\{(\w+)\}", one, template)
