"""The environment variables of options. No command gets further than its usage errors."""

import click
import pytest
from click.testing import CliRunner

from phantomdb.cli import main
from phantomdb.cli.variables import variables_of

#: Fails after the environment has been checked, and before a node starts.
START = ["start", "--ready-fd=60000"]


def command_at(*path):
    command = main
    for name in path:
        command = command.get_command(click.Context(command), name)
    return command


def parsed(path, *arguments):
    return command_at(*path.split()).make_context(path, list(arguments)).params


def leaves(*path):
    if not isinstance(command := command_at(*path), click.Group):
        yield path, command
        return
    for name in command.list_commands(click.Context(command)):
        yield from leaves(*path, name)


def test_each_options_variable_follows_from_its_flag_and_has_one_meaning():
    meanings = {}
    for path, command in leaves():
        for option in (it for it in command.params if isinstance(it, click.Option)):
            flag = option.opts[0].removeprefix("--")
            names = ["-".join(["phantomdb", *words, flag]) for words in ((), path)]
            variable = variables_of(option)[0]
            assert variable in [it.upper().replace("-", "_") for it in names]
            assert meanings.setdefault(variable, flag) == flag


@pytest.mark.parametrize(
    ("variable", "command", "parameter"),
    [
        ("INSECURE", "start", "is_insecure"),
        ("IS_INSECURE", "start", "is_insecure"),
        ("DISTRUST_LOOPBACK", "start", "distrusts_loopback"),
        ("DISTRUSTS_LOOPBACK", "start", "distrusts_loopback"),
        ("WATCH", "status", "watches"),
        ("AS_JSON", "status", "as_json"),
        ("JSON", "node list", "as_json"),
        ("STOP_NOW", "stop", "is_now"),
    ],
)
def test_a_variable_sets_its_flag(monkeypatch, variable, command, parameter):
    monkeypatch.setenv(f"PHANTOMDB_{variable}", "1")
    assert parsed(command)[parameter] is True


def test_the_variables_of_a_node_or_the_demo_do_not_steer_other_commands(monkeypatch):
    def all_parsed():
        lines = ["saga prune", "--days=1"], ["restore", "b"], ["cert authority"], ["feed", "t"]
        return [parsed(*it) for it in lines]

    before = all_parsed()
    for name in ("NAME", "DATA", "KEEP"):
        monkeypatch.setenv(f"PHANTOMDB_{name}", "1")
    assert all_parsed() == before
    assert parsed("backup prune", "b")["keep"] == 2
    monkeypatch.setenv("PHANTOMDB_CERTS", "client")
    assert parsed("cert authority") == before[2]


@pytest.mark.parametrize(
    ("words", "given", "meant"),
    [
        (START, "CERT", "CERTS"),
        (START, "certs", "CERTS"),
        (START, "CERTS_DIR", "CERTS"),
        (START, "DTAA", "DATA"),
        (START, "DATA_DIR", "DATA"),
        (START, "LISTEN", "LISTEN_PG"),
        (START, "LISTEN_ADMIN_PORT", "LISTEN_ADMIN"),
        (START, "SQLMEMORY", "SQL_MEMORY"),
        (START, "DISTRUST_LOOPBAK", "DISTRUST_LOOPBACK"),
        (["node", "list", "--address=127.0.0.1:1"], "PASWORD", "PASSWORD"),
        (["proxy", "haproxy", "--address=127.0.0.1:1"], "BIND", "PROXY_HAPROXY_BIND"),
        (["backup", "list", "absent"], "BACKUP_KEYFILE", "KEY_FILE"),
    ],
)
def test_a_misspelt_variable_is_an_error_that_names_the_right_one(words, given, meant):
    result = CliRunner().invoke(main, words, env={f"PHANTOMDB_{given}": "secret"})
    assert result.exit_code == 2
    assert f"PHANTOMDB_{given}; did you mean PHANTOMDB_{meant}?" in result.stderr
    assert "secret" not in result.stderr


def test_the_variables_of_services_tests_and_other_commands_are_no_errors():
    names = """SERVICE_HOST SERVICE_PORT SERVICE_PORT_SQL PORT PORT_5432_TCP PORT_5432_TCP_ADDR
        DATA_SERVICE_HOST DATA_PORT TEST_CERTS TEST_PASSWORD BENCH_NODES SPACE_S EXAMPLES DSN
        PASSWORD NODES VERSION DATABASE HOST CERT_NODE_CERTS"""
    environment = {f"PHANTOMDB_{it}": "tcp://10.0.0.1:5432" for it in names.split()}
    assert "it is not open" in CliRunner().invoke(main, START, env=environment).stderr
