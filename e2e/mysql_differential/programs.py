"""Generates procedures, functions and triggers, and statements that run them."""

TYPES = ["INT", "TINYINT", "DECIMAL(5,1)", "VARCHAR(4)", "BIGINT"]
CONDITIONS = [
    "SQLEXCEPTION",
    "SQLWARNING",
    "NOT FOUND",
    "1062",
    "1264",
    "1644",
    "SQLSTATE '23000'",
    "SQLSTATE '45000'",
]
LOG = "INSERT INTO log (what) VALUES (CONCAT_WS(' ', {}))"


class Body:
    """Writes one body. `kind` is `procedure`, `function` or `trigger`."""

    def __init__(self, random, kind, variables, fields=(), callable_names=()):
        self.random, self.kind, self.callable_names = random, kind, list(callable_names)
        self.variables, self.fields = list(variables), list(fields)
        self.labels, self.count, self.is_handling = [], 0, False

    def name(self, prefix):
        self.count += 1
        return f"{prefix}{self.count}"

    def value(self, depth=2):
        random = self.random
        if depth == 0 or random.random() < 0.4:
            constants = ["0", "1", "2", "3", "5", "100", "NULL", "-1"]
            return random.choice(constants + 3 * (self.variables + self.fields))
        a, b = self.value(depth - 1), self.value(depth - 1)
        forms = [f"({a} + {b})", f"({a} - {b})", f"({a} % 7)", f"({a} * 2)", f"IFNULL({a}, 4)"]
        forms.append(f"(SELECT COUNT(*) FROM t WHERE id < {random.randrange(8)})")
        return random.choice(forms)

    def test(self):
        return f"{self.value(1)} {self.random.choice(['<', '>', '=', '<=>', '<>'])} {self.value(1)}"

    def block(self, depth):
        random, outer, lines = self.random, list(self.variables), []
        for _ in range(random.randrange(3)):
            name, default = self.name("v"), random.choice(["", f" DEFAULT {self.value(1)}"])
            lines.append(f"DECLARE {name} {random.choice(TYPES)}{default}")
            self.variables.append(name)
        for condition in random.sample(CONDITIONS, random.randrange(3)):
            lines.append(self.handler(condition, depth))
        lines += [self.statement(depth) for _ in range(random.randint(1, 4))]
        self.variables = outer
        return f"BEGIN {'; '.join(lines)}; END"

    def handler(self, condition, depth):
        labels, was_handling, self.labels, self.is_handling = (
            self.labels,
            self.is_handling,
            [],
            True,
        )
        note = "GET STACKED DIAGNOSTICS CONDITION 1 @e = MYSQL_ERRNO; " + LOG.format("'h', @e")
        body = f"BEGIN {note}; {self.statement(min(depth, 1))}; END"
        self.labels, self.is_handling = labels, was_handling
        return f"DECLARE {self.random.choice(['CONTINUE', 'EXIT'])} HANDLER FOR {condition} {body}"

    def statement(self, depth):
        random = self.random
        if depth == 0 or random.random() < 0.55:
            return self.simple()
        kind, inner = random.randrange(6), lambda: self.statement(depth - 1)
        if kind == 0:
            branches = f"{inner()}; ELSEIF {self.test()} THEN {inner()}; ELSE {inner()}"
            return f"IF {self.test()} THEN {branches}; END IF"
        if kind == 1:
            otherwise = random.choice(["", f" ELSE {inner()};"])
            branches = f"WHEN {self.value(0)} THEN {inner()}; WHEN 1 THEN {inner()};{otherwise}"
            return f"CASE {self.value(1)} {branches} END CASE"
        if kind == 2:
            return self.cursor(depth) if self.variables else inner()
        return self.loop(depth) if kind == 3 else self.block(depth - 1)

    def loop(self, depth):
        """Its counter is a variable that no other statement names, so it always ends."""
        label, i = self.name("l"), self.name("i")
        self.labels.append(label)
        body = f"SET {i} = {i} + 1; IF {i} > 3 THEN LEAVE {label}; END IF; "
        body += f"{self.statement(depth - 1)}; {self.statement(depth - 1)};"
        self.labels.pop()
        forms = [f"LOOP {body} END LOOP", f"WHILE {self.test()} DO {body} END WHILE"]
        forms.append(f"REPEAT {body} UNTIL {self.test()} END REPEAT")
        return f"BEGIN DECLARE {i} INT DEFAULT 0; {label}: {self.random.choice(forms)}; END"

    def cursor(self, depth):
        name, target = self.name("c"), self.random.choice(self.variables)
        query = f"SELECT a FROM t WHERE id > {self.random.randrange(8)} ORDER BY id"
        fetch = f"FETCH {name} INTO {target}; {self.statement(depth - 1)};"
        return f"BEGIN DECLARE {name} CURSOR FOR {query}; OPEN {name}; {fetch} {fetch} END"

    def simple(self):
        random, a, key = self.random, self.value(), self.random.randrange(8)
        forms = [LOG.format(f"{self.count}, {a}"), f"SET @u = {a}", "DO 1 / 0"]
        forms.append(f"SIGNAL SQLSTATE '{random.choice(['45000', '01000', '02000', '23000'])}'")
        table = "u" if self.kind != "procedure" else random.choice("tu")
        forms.append(f"INSERT INTO {table} VALUES ({key}, {a}), ({random.randrange(8)}, 1)")
        forms.append(f"UPDATE {table} SET a = {self.value(0)} WHERE id = {key}")
        forms.append(f"DELETE FROM {table} WHERE id = {key}")
        if self.variables:
            target = random.choice(self.variables)
            forms += 3 * [f"SET {target} = {a}"]
            forms.append(f"SELECT a INTO {target} FROM t WHERE id >= {key} ORDER BY id")
            forms += [f"CALL {it}({a}, {target})" for it in self.callable_names if it[0] == "p"]
            forms += [f"SET {target} = {it}({a})" for it in self.callable_names if it[0] == "f"]
        if self.labels:
            forms.append(f"{random.choice(['LEAVE', 'ITERATE'])} {random.choice(self.labels)}")
        if self.is_handling:
            forms += ["RESIGNAL", "RESIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 5000"]
        if self.kind == "procedure":
            forms += 2 * [f"SELECT {', '.join(self.variables)}"]
        elif self.kind == "function":
            forms.append(f"RETURN {a}")
        elif self.kind == "before":
            forms += 2 * [f"SET NEW.a = {a}"]
        return random.choice(forms)


def definitions(random):
    names = []
    for name in ["f0", "f1", "p0", "p1", "p2"]:
        x, y = random.choice(TYPES), random.choice(TYPES)
        if name[0] == "f":
            body = Body(random, "function", ["x"], callable_names=names).block(2)
            head = f"FUNCTION {name}(x {x}) RETURNS {y} READS SQL DATA"
            yield f"CREATE {head} BEGIN {body}; RETURN x; END"
        else:
            body = Body(random, "procedure", ["x", "y"], callable_names=names).block(3)
            yield f"CREATE PROCEDURE {name}(x {x}, {random.choice(['OUT', 'INOUT'])} y {y}) {body}"
        names.append(name)
    rows = {"INSERT": ["NEW.a"], "UPDATE": ["OLD.a", "NEW.a"], "DELETE": ["OLD.id"]}
    for number in range(random.randrange(5)):
        timing, event = random.choice(["BEFORE", "AFTER"]), random.choice(list(rows))
        kind = "before" if timing == "BEFORE" and event != "DELETE" else "after"
        body = Body(random, kind, [], rows[event], names[:2]).block(1)
        yield f"CREATE TRIGGER r{number} {timing} {event} ON t FOR EACH ROW {body}"


def statements(random):
    for table in "tu":
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY, a SMALLINT)"
        yield f"INSERT INTO {table} VALUES (1, 10), (3, 200), (4, NULL), (6, 2)"
    yield "CREATE TABLE log (n INT PRIMARY KEY AUTO_INCREMENT, what TEXT)"
    yield from definitions(random)
    for _ in range(15):
        a, key = random.choice(["0", "1", "2", "5", "100", "NULL"]), random.randrange(8)
        yield "SET @y = 1"
        yield random.choice(
            5 * [f"CALL p{random.randrange(3)}({a}, @y)"]
            + [
                f"SELECT f{random.randrange(2)}({a}) AS r",
                f"INSERT INTO t VALUES ({key}, {a}), ({key + 1}, f0({a}))",
                f"INSERT INTO t VALUES ({key}, {a}) ON DUPLICATE KEY UPDATE a = a + 1",
                f"REPLACE INTO t VALUES ({key}, {a})",
                f"UPDATE t SET a = {random.choice([a, 'f1(id)'])} WHERE id >= {key} ORDER BY id",
                f"DELETE FROM t WHERE id = {key}",
            ]
        )
        yield (
            "SELECT (SELECT GROUP_CONCAT(what ORDER BY n) FROM log) AS log, CONCAT(@y) AS y, "
            "(SELECT GROUP_CONCAT(id, ':', IFNULL(a, '') ORDER BY id) FROM t) AS t, "
            "(SELECT GROUP_CONCAT(id, ':', IFNULL(a, '') ORDER BY id) FROM u) AS u"
        )
        yield "DELETE FROM log"
