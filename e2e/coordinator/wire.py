"""DTM's HTTP and JSON-RPC APIs on three nodes, with PyPI's dtmcli wherever it has the feature."""

import base64
import json
import os
import unittest

import requests
from dtmcli import msg, saga, tcc, utils
from support import DTM, NODES, Participant, gid, underpin, until
from underpin.transactions import Coordinator

service = Participant()
service.answers["/refuse"] = lambda call: (409, {"dtm_result": "FAILURE"})
service.answers["/broken"] = lambda call: (500, "the disk is full")
URL = service.url


def query(gid):
    return requests.get(f"{DTM[-1]}/query", params={"gid": gid}).json()


def ends(gid, status):
    until(f"{gid} to be {status}", lambda: query(gid)["transaction"]["status"] == status)


def post(route, node=0, **body):
    return requests.post(f"{DTM[node]}/{route}", json=body)


def new_saga(*actions, node=0, **options):
    made = saga.Saga(DTM[node], utils.gen_gid(DTM[node]))
    for number, action in enumerate(actions):
        made.add({"amount": 30}, URL + action, f"{URL}/undo{number}")
    vars(made.trans_base).update(options, request_timeout=60)
    return made, made.trans_base.gid


class Sagas(unittest.TestCase):
    def test_actions_run_in_order_with_identity_payload_and_headers(self):
        made, gid = new_saga("/out?x=1", "/in", wait_result=True, branch_headers={"X-Token": "t"})
        made.submit()
        self.assertEqual(service.paths(gid), ["/out", "/in"])
        call = next(call for call in service.calls if call.get("gid") == gid)
        names = ["verb", "x", "trans_type", "branch_id", "op", "body"]
        expected = ["POST", "1", "saga", "01", "action", b'{"amount": 30}']
        self.assertEqual([call[name] for name in names], expected)
        self.assertEqual(call["headers"]["X-Token"], "t")
        branches = [(b["branch_id"], b["op"], b["status"]) for b in query(gid)["branches"]]
        self.assertEqual(
            branches[:2], [("01", "compensate", "prepared"), ("01", "action", "succeed")]
        )

    def test_a_refusal_compensates_in_reverse(self):
        made, gid = new_saga("/out", "/refuse", "/never", wait_result=True)
        self.assertRaises(utils.DTMFailureError, made.submit)
        self.assertEqual(service.paths(gid), ["/out", "/refuse", "/undo1", "/undo0"])
        self.assertIn("branch 02", query(gid)["transaction"]["rollback_reason"])

    def test_a_repeated_submit_succeeds_on_any_node_and_other_steps_never_run(self):
        made, gid = new_saga("/out", wait_result=True)
        for made.dtm in DTM:
            made.submit()
        made.add({}, f"{URL}/other", "")
        self.assertRaises(utils.DTMFailureError, made.submit)
        self.assertEqual(service.paths(gid), ["/out"])

    def test_wait_result_does_not_report_failure_while_a_step_is_retried(self):
        service.answers["/flaky"] = service.answers["/broken"]
        made, gid = new_saga("/flaky", wait_result=True)
        answer = post("submit", **vars(made.trans_base))
        self.assertEqual((answer.status_code, answer.json()["dtm_result"]), (425, "ONGOING"))
        self.assertNotIn("FAILURE", answer.text)
        del service.answers["/flaky"]
        ends(gid, "succeed")

    def test_concurrent_steps_overlap(self):
        orders = json.dumps({"concurrent": True, "orders": {"2": [0, 1]}})
        made, gid = new_saga("/slow", "/fast", "/last", custom_data=orders)
        service.answers["/slow"] = lambda call: (
            until("/fast", lambda: "/fast" in service.paths(gid)) and 200,
            "",
        )
        made.submit()
        ends(gid, "succeed")
        self.assertEqual(service.paths(gid)[-1], "/last")

    def test_the_retry_limit_and_the_timeout_roll_back(self):
        for options in [{"retry_limit": 1}, {"timeout_to_fail": 1}]:
            made, gid = new_saga("/broken", **options)
            made.submit()
            ends(gid, "failed")
            self.assertEqual(service.paths(gid), ["/broken", "/undo0"])

    def test_the_retry_limit_does_not_wait_for_the_retry_interval(self):
        made, gid = new_saga("/broken", retry_limit=2, retry_interval=3600, wait_result=True)
        self.assertRaises(utils.DTMFailureError, made.submit)
        paths = [call["path"] for call in service.calls if call.get("gid") == gid]
        self.assertEqual(paths[:4], ["/broken"] * 3 + ["/undo0"])

    def test_a_step_may_carry_its_payload_as_data(self):
        steps = [{"action": f"{URL}/out", "data": "[1]"}, {"action": f"{URL}/in", "data": "[2]"}]
        for mode, payloads, first in [("saga", None, b"[1]"), ("msg", ["[0]"], b"[0]")]:
            body = {"gid": gid(), "trans_type": mode, "steps": steps, "payloads": payloads}
            self.assertEqual(post("submit", **body).status_code, 200)
            ends(body["gid"], "succeed")
            bodies = {c["path"]: c["body"] for c in service.calls if c.get("gid") == body["gid"]}
            self.assertEqual(bodies, {"/out": first, "/in": b"[2]"})
        for data, field in [(None, "payloads"), ({}, "steps[0].data")]:
            steps[0]["data"] = data
            answer = post("submit", gid=gid(), trans_type="saga", steps=steps)
            self.assertEqual(answer.status_code, 400)
            self.assertIn(field, answer.text)

    def test_force_stop_ends_a_transaction_without_compensations(self):
        made, gid = new_saga("/out", "/broken")
        made.submit()
        until("the second step", lambda: "/broken" in service.paths(gid))
        self.assertEqual(post("forceStop", gid=gid).status_code, 200)
        ends(gid, "failed")
        self.assertEqual(set(service.paths(gid)), {"/out", "/broken"})


class TwoPhases(unittest.TestCase):
    def run_tcc(self, second_try):
        def branches(t):
            t.call_branch({}, f"{URL}/try1", f"{URL}/confirm1", f"{URL}/cancel1")
            t.dtm = DTM[1]
            t.call_branch({}, URL + second_try, f"{URL}/confirm2", f"{URL}/cancel2")

        name = gid()
        return name, tcc.tcc_global_transaction(DTM[0], name, branches)

    def test_tcc_confirms_and_cannot_be_aborted_afterwards(self):
        name, result = self.run_tcc("/try2")
        self.assertEqual(result, name)
        self.assertEqual(post("abort", gid=name, trans_type="tcc").status_code, 409)
        ends(name, "succeed")
        self.assertEqual(service.paths(name), ["/try1", "/try2", "/confirm2", "/confirm1"])

    def test_a_participant_with_dtmcli_joins_a_tcc_transaction_of_our_client(self):
        def nested(call):
            inner = tcc.tcc_from_req(call["dtm"], call["gid"], call["branch_id"])
            inner.call_branch({}, f"{URL}/try2", f"{URL}/confirm2", f"{URL}/cancel2")
            return 200, {"dtm_result": "SUCCESS"}

        service.answers["/nested"], name = nested, gid()
        with Coordinator(NODES).tcc(name, timeout_to_fail=3600) as transaction:
            transaction.call(f"{URL}/nested", f"{URL}/confirm1", f"{URL}/cancel1", {})
            transaction.call("", f"{URL}/confirm3", "", {})
        ends(name, "succeed")
        expected = ["/nested", "/try2", "/confirm3", "/confirm2", "/confirm1"]
        self.assertEqual(service.paths(name), expected)

    def test_both_phases_get_the_headers_and_an_xa_branch_can_register_itself(self):
        def branch(call):
            if call["op"] != "action":
                return 200, {"dtm_result": "SUCCESS"}
            # This is the request of XaLocalTransaction in DTM's Go client.
            body = {name: call[name] for name in ["gid", "trans_type", "branch_id"]}
            body["url"] = call["phase2_url"]
            return requests.post(call["dtm"] + "/registerBranch", json=body).status_code, ""

        service.answers["/xa"], name = branch, gid()
        options = {"branch_headers": {"X-Token": "t 密"}, "timeout_to_fail": 3600}
        with Coordinator(NODES).xa(name, **options) as transaction:
            transaction.call(f"{URL}/xa?x=1&y=2", {})
        ends(name, "succeed")
        calls = [call for call in service.calls if call.get("gid") == name]
        seen = {(c["op"], c["y"], c["headers"]["X-Token"].encode("latin-1")) for c in calls}
        self.assertEqual(seen, {(op, "2", "t 密".encode()) for op in ["action", "commit"]})

    def test_tcc_cancels(self):
        name, result = self.run_tcc("/refuse")
        self.assertEqual(result, "")
        ends(name, "failed")
        self.assertEqual(service.paths(name), ["/try1", "/refuse", "/cancel2", "/cancel1"])

    def test_a_transaction_that_timed_out_takes_no_branch_and_no_submit(self):
        body = {"gid": gid(), "trans_type": "xa"}
        self.assertEqual(post("submit", **body).status_code, 409)
        post("prepare", **body, timeout_to_fail=1)
        ends(body["gid"], "failed")
        self.assertEqual(post("registerXaBranch", **body, branch_id="01", url=URL).status_code, 409)
        self.assertEqual(post("submit", **body).status_code, 409)

    def test_the_check_back_sends_or_drops_a_message(self):
        for check, status, rest in [("/check", "succeed", ["/in"]), ("/refuse", "failed", [])]:
            made = msg.Msg(DTM[0], name := gid()).add({}, f"{URL}/in")
            made.trans_base.timeout_to_fail = 1
            made.prepare(URL + check)
            ends(name, status)
            self.assertEqual(service.paths(name), [check, *rest])
            call = next(call for call in service.calls if call.get("gid") == name)
            self.assertEqual((call["verb"], call["branch_id"], call["op"]), ("GET", "00", "msg"))

    def test_a_topic_reaches_every_subscriber(self):
        for path in ["/one", "/two", "/three"]:
            requests.get(f"{DTM[0]}/subscribe", {"topic": "paid", "url": URL + path})
        requests.get(f"{DTM[1]}/unsubscribe", {"topic": "paid", "url": f"{URL}/two"})
        (entry,) = requests.get(f"{DTM[2]}/scanKV", {"cat": "topics"}).json()["kv"]
        self.assertEqual((entry["k"], len(json.loads(entry["v"]))), ("paid", 2))
        msg.Msg(DTM[2], name := gid()).add({}, "topic://paid").submit()
        ends(name, "succeed")
        self.assertEqual(service.paths(name), ["/one", "/three"])
        self.assertEqual(requests.delete(f"{DTM[0]}/topic/paid").status_code, 200)
        late = msg.Msg(DTM[0], gid()).add({}, "topic://paid")
        self.assertRaisesRegex(Exception, "bad result", late.submit)

    def test_a_workflow_is_resumed_with_its_progress(self):
        body = {"gid": gid(), "trans_type": "workflow"}
        custom = json.dumps({"name": "ship", "data": base64.b64encode(b"order 7").decode()})
        start = {**body, "query_prepared": f"{URL}/resume", "custom_data": custom}
        self.assertEqual(post("prepareWorkflow", **start).json()["progresses"], [])
        step = {**body, "branch_id": "01", "op": "action", "status": "succeed"}
        self.assertEqual(post("registerBranch", **step, data="paid").status_code, 200)
        self.assertEqual(post("registerBranch", **step, data="other").status_code, 425)
        call = until("the call", lambda: [c for c in service.calls if c.get("gid") == body["gid"]])
        self.assertEqual((call[0]["op"], call[0]["body"]), ("ship", b"order 7"))
        (done,) = post("prepareWorkflow", 1, **start).json()["progresses"]
        self.assertEqual(base64.b64decode(done["bin_data"]), b"paid")
        post("submit", **body, req_extra={"status": "succeed", "result": "c2VudA=="})
        found = post("prepareWorkflow", **start).json()["transaction"]
        self.assertEqual((found["status"], found["result"]), ("succeed", "c2VudA=="))


class JsonRpc(unittest.TestCase):
    def rpc(self, method, **params):
        body = {"jsonrpc": "2.0", "id": "1", "method": method, "params": params}
        return requests.post(f"{NODES[0]}/api/json-rpc", json=body).json()

    def test_a_saga_calls_its_branches_through_json_rpc(self):
        def answer(call):
            refuse = json.loads(call["body"])["method"] == "In"
            return 200, {"error": {"code": -32901}} if refuse else {"result": None}

        service.answers["/rpc"] = answer
        name = self.rpc("newGid")["result"]["gid"]
        steps = [
            {"action": f"{URL}/rpc?method={m}", "compensate": f"{URL}/rpc?method=Undo{m}"}
            for m in ["Out", "In"]
        ]
        body = {"gid": name, "trans_type": "saga", "steps": steps, "payloads": ['{"n": 3}'] * 2}
        self.assertEqual(
            self.rpc("submit", **body, wait_result=True, request_timeout=60)["error"]["code"],
            -32901,
        )
        calls = [json.loads(call["body"]) for call in service.calls if call["path"] == "/rpc"]
        self.assertEqual([call["method"] for call in calls], ["Out", "In", "UndoIn", "UndoOut"])
        expected = {"n": 3, "gid": name, "trans_type": "saga", "branch_id": "01", "op": "action"}
        self.assertEqual(calls[0]["params"], expected)

    def test_errors_have_the_codes_of_the_specification(self):
        self.assertEqual(self.rpc("commit")["error"]["code"], -32601)
        self.assertEqual(self.rpc("submit", gid=7)["error"]["code"], -32602)
        for text, code in [("{", -32700), ("[]", -32600), ("7", -32600)]:
            answer = requests.post(f"{NODES[0]}/api/json-rpc", data=text).json()
            self.assertEqual(answer["error"]["code"], code)


class Refusals(unittest.TestCase):
    def submit(self, **changes):
        steps = [{"action": f"{URL}/a"}]
        body = {"gid": gid(), "trans_type": "saga", "steps": steps, "payloads": [""], **changes}
        return body["gid"], post("submit", **body)

    def test_a_malformed_request_names_its_field(self):
        for field, changes in [
            ("gid", {"gid": ""}),
            ("gid", {"gid": "x" * 129}),
            ("trans_type", {"trans_type": "sage"}),
            ("steps[0].action", {"steps": [{"action": 7}]}),
            ("steps[0].compensate", {"steps": [{"action": "", "compensate": "bank/undo"}]}),
            ("payloads", {"payloads": []}),
            ("payloads[0]", {"payloads": [{}]}),
            ("payloads", {"payloads": ["x" * 800_000]}),
            ("timeout_to_fail", {"timeout_to_fail": -1}),
            ("retry_interval", {"retry_interval": "10"}),
            ("custom_data", {"custom_data": "{"}),
            ("custom_data.orders", {"custom_data": '{"concurrent": true, "orders": {"0": [0]}}'}),
            ("branch_headers", {"branch_headers": {"X": "a\r\nY: b"}}),
            ("branch_headers", {"branch_headers": {"Host": "other"}}),
        ]:
            _, answer = self.submit(**changes)
            self.assertEqual(answer.status_code, 400, (field, answer.text))
            self.assertTrue(answer.json()["message"].startswith(f"{field}: "), answer.text)

    def test_a_host_that_is_not_listed_is_refused(self):
        # The setting lists 127.0.0.1 only, so another name of the same server is not allowed.
        name, answer = self.submit(steps=[{"action": f"http://localhost:{service.server_port}/a"}])
        self.assertEqual(answer.status_code, 403)
        self.assertIn("allowed_hosts", answer.json()["message"])
        self.assertIsNone(query(name)["transaction"])

    def test_the_clusters_own_listeners_are_refused(self):
        self.assertEqual(self.submit(steps=[{"action": f"{NODES[0]}/healthz"}])[1].status_code, 403)
        others = [
            # Until this node has learned the other's listeners, the other refuses the call itself.
            (f"{NODES[1]}/healthz", "403|never called"),
            (f"http://{os.environ['UNDERPIN_OTHER_REDIS']}/", "never called"),
        ]
        for url, expected in others:
            name, _ = self.submit(steps=[{"action": url}], retry_interval=3600, request_timeout=60)
            error = until("an error", lambda name=name: show(name)["last_error"])
            self.assertRegex(error, expected)
            underpin("txn", "close", name, "--as", "failed")

    def test_every_node_refuses_a_request_that_a_coordinator_has_made(self):
        for node in NODES:
            answer = requests.get(f"{node}/healthz", headers={"underpin-outbound": "1"})
            self.assertEqual(answer.status_code, 403)

    def test_a_redirect_is_not_followed(self):
        service.answers["/moved"] = lambda call: (307, "", ("Location", f"{URL}/elsewhere"))
        name, _ = self.submit(steps=[{"action": f"{URL}/moved"}], retry_limit=1)
        ends(name, "failed")
        self.assertNotIn("/elsewhere", [call["path"] for call in service.calls])


def show(gid):
    return requests.get(f"{NODES[0]}/v1/transactions/{gid}").json()


def stuck():
    lines = requests.get(f"{NODES[1]}/metrics").text.splitlines()
    return next(
        int(line.split()[1]) for line in lines if line.startswith("underpin_coordinator_stuck")
    )


class Operators(unittest.TestCase):
    def test_stuck_transactions_are_counted_and_can_be_repaired(self):
        names = []
        for path in ["/mended", "/broken", "/broken"]:
            service.answers[path] = service.answers["/broken"]
            made, name = new_saga("/out", path, retry_interval=3600)
            made.submit()
            names.append(name)
        until("the metric", lambda: stuck() == 3)
        listed = underpin("txn", "list", "--status", "stuck")
        self.assertEqual([line.split()[0] for line in listed.splitlines()[1:]], names[::-1])
        self.assertRegex(
            underpin("txn", "show", names[0]), r"02 +action +retrying +1 .*disk is full"
        )
        del service.answers["/mended"]
        underpin("txn", "retry", names[0])
        underpin("txn", "abort", names[1], "--reason", "ticket 7")
        underpin("txn", "close", names[2], "--as", "succeed")
        for name, status in zip(names, ["succeed", "failed", "succeed"], strict=True):
            ends(name, status)
        self.assertEqual(service.paths(names[1])[2:], ["/undo1", "/undo0"])
        self.assertEqual(service.paths(names[2]), ["/out", "/broken"])
        self.assertRegex(underpin("txn", "show", names[1]), r"abort +default +ticket 7")
        self.assertIn("cannot be changed", underpin("txn", "abort", names[0], code=5))
        self.assertIn("no transaction", underpin("txn", "show", "a/b c", code=1))
        until("the metric", lambda: stuck() == 0)

    def test_reset_cron_time_retries_what_waits_long(self):
        service.answers["/later"] = service.answers["/broken"]
        made, name = new_saga("/later", retry_interval=3600)
        made.submit()
        until("the call", lambda: show(name)["stuck"] and show(name)["last_error"])
        del service.answers["/later"]
        self.assertEqual(requests.get(f"{DTM[0]}/resetCronTime").json()["succeed_count"], 1)
        ends(name, "succeed")

    def test_pages_list_every_transaction_once(self):
        names = {gid() for _ in range(7)}
        for name in names:
            post("prepare", gid=name, trans_type="xa", timeout_to_fail=3600)
        for status in ["", "prepared"]:
            found, position = [], None
            while position != "":
                asked = {"transType": "xa", "status": status, "limit": 3, "position": position}
                page = requests.get(f"{DTM[0]}/all", asked).json()
                found += [txn["gid"] for txn in page["transactions"] if txn["gid"] in names]
                position = page["next_position"]
            self.assertCountEqual(found, names)

    def test_a_list_is_filtered_by_time(self):
        name, year_2001, year_2286 = gid(), 10**12, 10**13
        post("prepare", gid=name, trans_type="xa", timeout_to_fail=3600)
        for start, end, expected in [
            (year_2001, year_2286, True),
            ("", year_2001, False),
            (year_2286, "", False),
        ]:
            asked = {"createTimeStart": start, "createTimeEnd": end}
            found = requests.get(f"{DTM[0]}/all", asked).json()["transactions"]
            self.assertEqual(name in [txn["gid"] for txn in found], expected, asked)

    def test_an_option_that_dtm_has_dropped_is_ignored(self):
        answer = post("prepare", gid=gid(), trans_type="xa", passthrough_headers=["X-Tenant"])
        self.assertEqual(answer.status_code, 200)


if __name__ == "__main__":
    unittest.main(buffer=True)
