"""The Python package's barrier, XA and inbox in MariaDB, PostgreSQL and Underpin."""

import contextlib
import json
import os
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import redis
from bank import connect
from dtmcli import barrier as dtm_barrier
from dtmcli import msg, saga, utils
from support import DTM, NODES, Participant, gid, until
from underpin.transactions import (
    Barrier,
    Call,
    Coordinator,
    Failure,
    Inbox,
    Ongoing,
    Outcome,
    Step,
    StoreBarrier,
    Xa,
    http_reply,
)

barrier, xa, coordinator = Barrier(), Xa(), Coordinator(NODES)


def sql(db, statement, *parameters):
    with db.cursor() as cursor:
        cursor.execute(statement, parameters or None)
        return cursor.fetchall() if cursor.description else None


def refuse(db):
    raise Failure("no money")


class InSql:
    def setUp(self):
        self.db, self.gid = self.connect(), gid() + "'\\%é"
        barrier.create_table(self.db)
        sql(self.db, "CREATE TABLE IF NOT EXISTS effects (gid VARCHAR(99), op VARCHAR(20))")

    def open(self, url):
        return connect(url)

    def connect(self, variable=None):
        db = self.open(os.environ[variable or self.variable])
        self.addCleanup(lambda: getattr(db, "open", True) and db.close())
        return db

    def administrator(self):
        """A connection that may list the prepared branches."""
        return self.db

    def effect(self, op):
        return lambda db: sql(db, "INSERT INTO effects VALUES (%s, %s)", self.gid, op)

    def effects(self):
        return sorted(
            op for (op,) in sql(self.db, "SELECT op FROM effects WHERE gid = %s", self.gid)
        )

    def call(self, op, mode="tcc"):
        return Call(mode, self.gid, "01", op)

    def run_op(self, op, db=None):
        return barrier.run(db or self.db, self.call(op), self.effect(op))

    def test_repeats_take_effect_once(self):
        outcomes = [self.run_op(op) for op in ["try", "try", "cancel", "cancel"]]
        self.assertEqual(outcomes, [Outcome.APPLIED, Outcome.REPEATED] * 2)
        self.assertEqual(self.effects(), ["cancel", "try"])

    def test_an_empty_rollback_succeeds_and_the_hanging_try_is_refused(self):
        self.assertEqual(self.run_op("cancel"), Outcome.NOTHING_TO_UNDO)
        self.assertEqual(self.run_op("cancel"), Outcome.REPEATED)
        self.assertRaises(Failure, self.run_op, "try")
        self.assertEqual(self.effects(), [])

    def test_a_connection_without_autocommit_works_and_stays_so(self):
        db = self.connect()
        db.autocommit(False) if callable(db.autocommit) else setattr(db, "autocommit", False)
        self.run_op("try", db)
        self.effect("confirm")(db)
        db.rollback()
        self.assertEqual(self.effects(), ["try"])

    def test_concurrent_cancels_behind_a_try_do_not_deadlock(self):
        for commits, expected in [(False, []), (True, ["cancel", "try"])]:
            self.gid, cancels = gid(), []
            with ThreadPoolExecutor(6) as pool:

                def work(db, cancels=cancels, commits=commits):
                    self.effect("try")(db)
                    cancels += [
                        pool.submit(self.run_op, "cancel", self.connect()) for _ in range(6)
                    ]
                    until("the cancels to wait", lambda: sql(self.db, self.waiting)[0][0] == 6)
                    commits or refuse(db)

                with contextlib.suppress(Failure):
                    barrier.run(self.connect(), self.call("try"), work)
            self.assertEqual([c.result() for c in cancels].count(Outcome.REPEATED), 5)
            self.assertEqual(self.effects(), expected)

    def test_a_cancel_learns_that_a_failed_try_had_outside_effects(self):
        self.assertFalse(barrier.was_started(self.db, self.call("cancel")))
        barrier.mark_started(self.db, self.call("try"))
        self.assertRaises(Failure, barrier.run, self.db, self.call("try"), refuse)
        self.assertEqual(self.run_op("cancel"), Outcome.NOTHING_TO_UNDO)
        self.assertTrue(barrier.was_started(self.db, self.call("cancel")))

    def test_a_check_back_and_the_local_transaction_exclude_each_other(self):
        barrier.run(self.db, Call.message(self.gid), self.effect("msg"))
        barrier.query_prepared(self.db, self.gid)
        self.gid = gid()
        self.assertRaises(Failure, barrier.query_prepared, self.db, self.gid)
        self.assertRaises(Failure, barrier.run, self.db, Call.message(self.gid), self.effect("msg"))

    def prepare(self, work=None):
        return xa.prepare(self.connect(), self.call("action", "xa"), work or self.effect("action"))

    def finish(self, op):
        """As the coordinator does, repeat the call until it succeeds."""

        def attempt():
            with contextlib.suppress(Exception):
                return xa.finish(self.db, self.call(op, "xa")) is None

        until(op, attempt)

    def test_xa_commits_once(self):
        self.assertEqual([self.prepare(), self.prepare()], [Outcome.APPLIED, Outcome.REPEATED])
        self.assertEqual(self.effects(), [])
        self.finish("commit")
        xa.finish(self.db, self.call("commit", "xa"))
        self.assertEqual(self.prepare(), Outcome.REPEATED)
        self.assertRaises(RuntimeError, xa.finish, self.db, self.call("rollback", "xa"))
        self.assertEqual(self.effects(), ["action"])

    def test_xa_does_not_report_a_commit_that_did_not_happen(self):
        self.assertRaises(Failure, self.prepare, refuse)
        self.assertRaises(RuntimeError, xa.finish, self.db, self.call("commit", "xa"))

    def test_a_rollback_before_or_during_its_prepare_leaves_no_orphan(self):
        def work(db):
            self.effect("action")(db)
            self.assertRaises(Exception, xa.finish, self.db, self.call("rollback", "xa"))  # noqa: B017

        self.prepare(work)
        self.finish("rollback")
        xa.finish(self.db, self.call("rollback", "xa"))
        self.assertRaises(Failure, self.prepare)
        self.assertEqual((self.effects(), list(sql(self.administrator(), self.prepared))), ([], []))

    def test_recovery_follows_the_coordinator(self):
        names = {}
        for route in ["submit", "abort", "prepare", None]:
            self.gid = names[route] = gid() + ":é"
            self.prepare()
            for step in ["prepare", route] if route else []:
                body = {"gid": self.gid, "trans_type": "xa", "timeout_to_fail": 3600}
                coordinator.request(step, body)
        found = xa.recover(self.administrator(), coordinator)
        groups = [found.committed, found.rolled_back, found.undecided, found.unknown]
        self.assertEqual(
            [[call.gid for call in group] for group in groups], [[n] for n in names.values()]
        )
        for route, self.gid in names.items():
            self.assertEqual(self.effects(), ["action"] if route == "submit" else [])
            route == "submit" or self.finish("rollback")
        coordinator.request("abort", {"gid": names["prepare"], "trans_type": "xa"})

    def test_the_inbox_handles_once_and_compensates_a_refusal(self):
        inbox = Inbox()
        inbox.create_table(self.db)

        def work(db):
            self.effect("credit")(db)
            refuse(db)

        for expected in [Outcome.APPLIED, Outcome.REPEATED]:
            outcome = inbox.handle(self.db, self.gid, work, lambda db, _: self.effect("refund")(db))
            self.assertEqual((outcome, self.effects()), (expected, ["refund"]))


class InPostgres(InSql, unittest.TestCase):
    variable = "UNDERPIN_POSTGRES_URL"
    waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted"
    prepared = "SELECT gid FROM pg_prepared_xacts"

    def test_a_swallowed_error_is_not_reported_as_success(self):
        def work(db):
            with contextlib.suppress(Exception):
                sql(db, "SELECT 1 / 0")

        self.assertRaisesRegex(Exception, "aborted", barrier.run, self.db, self.call("try"), work)
        self.assertRaisesRegex(Exception, "aborted", self.prepare, work)


class InMySqlDialect(InSql):
    waiting = "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'INSERT%'"
    prepared = "XA RECOVER"

    def test_work_that_goes_on_after_its_transaction_was_rolled_back_is_not_committed(self):
        def work(db):
            # A deadlock does the same.
            sql(db, "ROLLBACK")
            self.effect("try")(db)

        self.assertRaises(RuntimeError, barrier.run, self.db, self.call("try"), work)
        self.assertEqual(self.run_op("try"), Outcome.APPLIED)
        self.assertEqual(self.effects(), ["try"])

    def test_a_branch_whose_id_is_too_long_can_be_rolled_back(self):
        self.gid = "g" * 65
        self.assertRaises(ValueError, self.prepare)
        xa.finish(self.db, self.call("rollback", "xa"))
        self.assertRaises(ValueError, xa.finish, self.db, self.call("commit", "xa"))

    def test_a_repeat_does_not_take_a_running_branch_for_a_prepared_one(self):
        waiting = self.waiting.replace("INSERT", "SELECT GET_LOCK")
        repeats = []
        with ThreadPoolExecutor(1) as pool:

            def work(db):
                repeats.append(pool.submit(self.prepare))
                until("the repeat", lambda: repeats[0].done() or sql(self.db, waiting)[0][0])
                refuse(db)

            self.assertRaises(Failure, self.prepare, work)
        gave_up = isinstance(repeats[0].exception(), Ongoing)
        self.assertEqual(self.prepare() if gave_up else repeats[0].result(), Outcome.APPLIED)
        self.finish("commit")
        self.assertEqual(self.effects(), ["action"])


class InMariaDb(InMySqlDialect, unittest.TestCase):
    variable = "UNDERPIN_MARIADB_URL"

    def test_dtmcli_with_its_own_barrier_shares_the_table(self):
        sql(self.db, "CREATE DATABASE IF NOT EXISTS dtm_barrier")
        ours, self.gid = Barrier("dtm_barrier.barrier"), gid()
        ours.create_table(self.db)
        service = Participant()

        def branch(call):
            theirs = dtm_barrier.BranchBarrier(
                *[call[k] for k in ["trans_type", "gid", "branch_id", "op"]]
            )
            theirs.call(self.connect().cursor(), lambda c: self.effect(call["op"])(c.connection))
            return 200, {"dtm_result": "SUCCESS"}

        service.answers = {"/branch": branch, "/refuse": lambda call: http_reply(Failure("no"))}
        url = f"{service.url}/branch"
        saga.Saga(DTM[0], self.gid).add({}, url, url).add({}, f"{service.url}/refuse", url).submit()
        until("the saga", lambda: coordinator.status(self.gid) == "failed")
        self.assertEqual(self.effects(), ["action", "compensate"])
        self.assertEqual(ours.run(self.db, self.call("compensate"), refuse), Outcome.REPEATED)

        self.gid = utils.gen_gid(DTM[0])
        local = lambda cursor: self.effect("msg")(cursor.connection)  # noqa: E731
        msg.Msg(DTM[0], self.gid).add({}, url).do_and_submit_db(url, self.connect().cursor(), local)
        until("the message", lambda: self.effects() == ["action", "msg"])


class InUnderpin(unittest.TestCase):
    def setUp(self):
        self.client = redis.Redis.from_url(f"redis://{os.environ['UNDERPIN_ENDPOINT']}")
        self.barrier, self.gid = StoreBarrier(), gid()
        self.client.set(self.gid, 30)

    def debit(self, transaction):
        if int(transaction.read("GET", self.gid)) < 30:
            raise Failure("no money")
        transaction.write("DECRBY", self.gid, 30)

    def run_op(self, op, branch="01"):
        return self.barrier.run(self.client, Call("saga", self.gid, branch, op), self.debit)

    def test_a_repeated_debit_succeeds_although_the_money_is_gone(self):
        start = threading.Barrier(4)
        with ThreadPoolExecutor(4) as pool:
            outcomes = list(pool.map(lambda _: (start.wait(), self.run_op("action"))[1], range(4)))
        self.assertCountEqual(outcomes, [Outcome.APPLIED] + [Outcome.REPEATED] * 3)
        self.assertRaises(Failure, self.run_op, "action", "02")
        self.assertEqual(self.client.get(self.gid), b"0")

    def test_the_keys_that_refuse_a_late_action_never_expire(self):
        self.assertEqual(self.run_op("compensate"), Outcome.NOTHING_TO_UNDO)
        self.assertRaises(Failure, self.run_op, "action")
        keys = self.client.keys(f"barrier:*{self.gid}*")
        self.assertEqual([self.client.ttl(key) for key in keys], [-1, -1])

    def test_a_sender_that_crashed_after_its_commit_can_repeat_its_message(self):
        service = Participant()

        def check(call):
            try:
                return http_reply(self.barrier.query_prepared(self.client, call["gid"]))
            except Failure as failure:
                return http_reply(failure)

        def local(call):
            self.barrier.run(self.client, call, self.debit)
            raise KeyboardInterrupt

        service.answers["/check"] = check
        steps, url = [Step(f"{service.url}/credit", {"amount": 30})], f"{service.url}/check"
        with self.assertRaises(KeyboardInterrupt):
            coordinator.message(self.gid, steps, url, local, timeout_to_fail=3600)
        self.assertEqual(check({"gid": self.gid})[0], 200)
        self.assertEqual(check({"gid": gid()})[0], 409)
        coordinator.message(
            self.gid, steps, url, lambda call: self.barrier.run(self.client, call, self.debit)
        )
        until("the message", lambda: coordinator.status(self.gid) == "succeed")
        self.assertEqual(
            (json.loads(service.calls[0]["body"]), self.client.get(self.gid)),
            ({"amount": 30}, b"0"),
        )


if __name__ == "__main__":
    unittest.main(buffer=True)
