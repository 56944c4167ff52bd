"""Whole sessions of pytest, as a team writes them."""


def test_data_lasts_as_long_as_the_fixture_that_made_it(pytester):
    pytester.makeini("[pytest]\nunderpin_autouse = true\nunderpin_nodes = 1")
    pytester.makepyfile("""
        import os, pytest, redis
        keys = redis.Redis.from_url(os.environ["REDIS_URL"])

        @pytest.fixture(scope="session")
        def late():
            keys.set("late", 1)

        def test_first():
            keys.set("first", 1)

        def test_second(late):
            assert keys.keys() == [b"late"]
            keys.flushall()

        @pytest.mark.underpin_no_reset
        def test_third():
            keys.set("third", 1)

        @pytest.mark.parametrize("round", [1, 2])
        def test_last(round):
            assert sorted(keys.keys()) == [b"late", b"third"]
    """)
    pytester.runpytest_subprocess("--strict-markers").assert_outcomes(passed=5)


def test_a_failing_init_file_is_named_and_other_tests_need_no_cluster(pytester):
    pytester.makeini("[pytest]\nunderpin_init = init")
    (pytester.mkdir("init") / "schema.sql").write_text("DO 1;\nDROP TABLE missing;\n")
    pytester.makepyfile("def test_with(underpin_cluster): pass\ndef test_without(): pass")
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*schema.sql: 1051 *line 2*"])
