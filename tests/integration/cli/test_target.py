"""Target selection: flags take precedence over variables, and variables over a context."""

import os
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.cli.client.target import Target
from regatta.cli.subcommands import context
from tests.integration.cli import targets
from tests.integration.cli.user import User

place, found = targets.place, targets.found


def test_default_target_is_localhost() -> None:
    assert found() == Target(
        address="https://localhost:8443",
        ca=None,
        insecure=False,
        cert=None,
        key=None,
        token="",
        timeout_s=30.0,
        serializable=False,
    )


@pytest.mark.parametrize(
    ("flag", "address"),
    [
        ("kv:1", "https://kv:1"),
        ("[::1]:1", "https://[::1]:1"),
        ("[fe80::1%eth0]:1", "https://[fe80::1%eth0]:1"),
        ("HTTP://kv:1", "http://kv:1"),
        ("unix:/run/a", "unix:/run/a"),
        ("unixs:///run/a", "unixs:///run/a"),
    ],
)
def test_address_without_scheme_uses_tls(flag: str, address: str) -> None:
    assert found(f"--address={flag}").address == address


@pytest.mark.parametrize(
    ("flag", "addresses"),
    [
        ("a:1,b:2", "https://a:1 https://b:2"),
        (" a:1 ,\tHTTP://b:2/, [::1]:3 ", "https://a:1 http://b:2/ https://[::1]:3"),
        (",a:1,, ,https://a:1,b:2,", "https://a:1 https://b:2"),
        ("unix:///run/a, unix:/run/b,,c:1,", "unix:///run/a unix:/run/b https://c:1"),
        ("unix:///run/a,b.sock", "unix:///run/a,b.sock"),
        ("unix:///run/a,,b/c,unixs:///d,e", "unix:///run/a,,b/c unixs:///d,e"),
    ],
)
def test_node_list_parses_alike_in_flag_variable_and_context(
    flag: str, addresses: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    expected = tuple(addresses.split())
    assert found(f"--address={flag}").addresses == expected
    context.run(["set", "home", f"--address={flag}"])
    assert found().addresses == expected
    context.run(["remove", "home"])
    monkeypatch.setenv("REGATTA_CLIENT_ADDRESS", flag)
    assert found().addresses == expected


def test_existing_socket_path_is_not_split_at_commas(place: Path) -> None:
    address = f"unix://{place}/a,b:1"
    assert found(f"--address={address}").others == ("https://b:1",)
    (place / "a,b:1").touch()
    assert found(f"--address={address}").addresses == (address,)


def test_last_repeated_address_flag_wins() -> None:
    assert found("--address=a:1,b:1", "--address=c:1").addresses == ("https://c:1",)


def test_context_token_is_sent_only_to_listed_nodes() -> None:
    context.run(["set", "home", "--address=a:1,b:1", "--token=secret"])
    assert found("--address=b:1").token == "secret"
    assert found("--address=https://b:1, a:1").token == "secret"
    assert found("--address=a:1,b:1,c:1").token == ""


def test_each_flag_group_comes_from_first_source_that_sets_it(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    context.run(["set", "home", "--address=a:1", "--ca=c", "--cert=d", "--key=e", "--timeout=3"])
    assert found()[:5] == ("https://a:1", f"{place}/c", False, f"{place}/d", f"{place}/e")
    monkeypatch.setenv("REGATTA_CLIENT_CERT", "f")
    monkeypatch.setenv("REGATTA_CLIENT_KEY", "g")
    monkeypatch.setenv("REGATTA_CLIENT_TIMEOUT", "300ms")
    asked = found("--insecure")
    assert (asked.ca, asked.insecure, asked.cert, asked.key) == (None, True, "f", "g")
    assert asked.timeout_s == 0.3
    assert found("--timeout=7").timeout_s == 7.0


def test_context_token_is_not_sent_to_another_address(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    context.run(["set", "home", "--address=a:1", "--token=secret"])
    assert found().token == "secret"
    assert found("--address=https://a:1").token == "secret"
    assert found("--address=b:1").token == ""
    assert found("--address=b:1", "--context=home").token == "secret"  # explicitly requested
    monkeypatch.setenv("REGATTA_CLIENT_ADDRESS", "b:1")
    assert found().token == ""
    assert found("--context=home")[:1] == ("https://a:1",)
    monkeypatch.setenv("REGATTA_CLIENT_CONTEXT", "home")
    assert found().token == ""


def test_token_is_read_from_file(place: Path) -> None:
    (place / "token").write_text("secret\n")
    assert found("--token-file=token").token == "secret"
    for encoding in ("utf-8-sig", "utf-16"):  # as Notepad and PowerShell save it
        (place / "saved").write_bytes("secret\r\n".encode(encoding))
        assert found("--token-file=saved").token == "secret"
    context.run(["set", "home", "--address=a:1", "--token-file=token"])
    assert found().token == "secret"
    assert found("--token=other").token == "other"


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["--token=a", "--address=http://a:1"], "cannot send a token without TLS"),
        (["--token=a", "--address=a:1,http://b:1"], "cannot send a token without TLS"),
        (["--ca=a", "--address=a:1,http://b:1"], "http://b:1 does not use TLS, but --ca"),
        (["--address=a:1,b"], "invalid address 'https://b'"),
        (["--address=, ,"], "invalid address"),
        (["--address="], "invalid address"),
        (["--cert=a"], "--cert and --key must be used together"),
        (["--token-file=none"], "cannot read none: No such file"),
        (["--timeout=soon"], "argument --timeout: 'soon' is not a duration .* such as 300ms"),
        (["--timeout=0"], "argument --timeout: '0' is not a duration above 0"),
        (["--context=none"], 'context "none" does not exist'),
        (["--tok=secret"], "unknown flag: --tok$"),
    ],
)
def test_invalid_connection_flags_are_usage_errors(arguments: list[str], reason: str) -> None:
    with pytest.raises(StartError, match=reason) as caught:
        found(*arguments)
    assert caught.value.usage


def test_development_certificate_is_trusted_only_locally_and_reported_once(
    place: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    (place / "hack").mkdir()
    (place / "hack/server.crt").touch()
    own = str(place / "hack/server.crt")
    assert found().ca == own
    assert capfd.readouterr().err == f"regatta: trusting the development certificate {own}\n"
    assert found("--address=127.0.0.1:9443").ca == own
    assert found("--address=localhost:1,[::1]:2,unixs:///a").ca == own
    assert found("--address=localhost:1,kv.example.com:8443").ca is None
    assert found("--address=kv.example.com:8443").ca is None
    assert found("--address=http://localhost:8443").ca is None
    assert found("--insecure").ca is None
    assert found("--ca=other").ca == "other"
    assert capfd.readouterr().err == ""


@pytest.mark.long
def test_token_is_hidden_from_process_list(user: User) -> None:
    reading, writing = os.pipe()
    flags = ("--watch", "-o", "json", "--token=hunter2")
    with user.start("status", *flags, stdout=writing) as process:
        os.read(reading, 1)
        arguments = Path(f"/proc/{process.pid}/cmdline").read_text()
        process.kill()
    os.close(reading)
    os.close(writing)
    assert "--token=*******" in arguments
    assert "hunter2" not in arguments
