"""`regatta [flags]`: starts a node, and runs it until a signal stops it."""

import gc
import os
import resource
from collections.abc import Sequence
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import warn_if_exposed
from regatta.cli import installation
from regatta.cli.arguments.flag_names import name_of
from regatta.cli.arguments.node_settings import gather, secrets_in
from regatta.cli.exits import FAILED, SUCCESS, UsageError
from regatta.cli.output.text import discard
from regatta.cli.registry import COMMANDS, listed, overview
from regatta.config import FLAGS, LEADER_DEFAULTS, Settings
from regatta.node.secret_arguments import hide

ROLES = ("leader", "follower")
USAGE = """\
Regatta is a read-optimised key-value store: gRPC and REST on one port.

Usage:
  regatta [flags]   start a node; it runs until SIGINT or SIGTERM
  regatta leader    start a node with the defaults of Go Regatta: http://0.0.0.0:8443 as
                    --api.address, INFO as --log-level, --api.reflection-api, and
                    --tables.auto-create=false
  regatta follower  like `leader`, but replicate from --replication.leader-address
  regatta help      list the commands; `regatta help get` describes one
  regatta --help    print this help

{commands}

To try it, run `regatta demo`, or start your own node with regatta --dev-mode --api.reflection-api

Write flags as --flag=value or --flag value; a boolean flag alone means true. For a list, repeat the
flag or separate the items with commas. Durations are written like 300ms, 10s or 1m30s.

Flags take precedence over environment variables (REGATTA_RAFT_ADDRESS or RAFT_ADDRESS for
--raft.address), which take precedence over the configuration file. That file is given by --config,
or else is the first config.yaml, .yml, .json, .toml, .properties, .ini or .env in /etc/regatta,
/config, $HOME/.regatta or the current directory.

"""


def run(arguments: Sequence[str]) -> int:
    """Start a node, or print the help or version; return the exit code. Raises StartError."""
    if len(arguments) > 2 and arguments[0] == "-h" and is_host(arguments[1]):
        raise UsageError("-h means --help and takes no value", "Run `regatta --help`.")
    if list(arguments) == ["help"]:
        return print_output(overview())
    role = arguments[0] if arguments and arguments[0] in ROLES else ""
    try:
        given, words = FLAGS.read(arguments[1:] if role else arguments)
    except StartError as error:
        raise misplaced_command(arguments) or UsageError(str(error), error.remedy) from None
    hide(secrets_in(given))
    if words[:1] == ["help"] and words[1:] not in ([], ["leader"], ["follower"]):
        raise unknown_command(words[1])
    if "help" in given or words[:1] == ["help"]:
        return print_output(USAGE.format(commands=listed()) + FLAGS.help())
    if "version" in given or words == ["version"]:
        return print_output(installation.version())
    if words and words[0] == arguments[0] and not role:
        raise unknown_command(words[0])
    if words:
        # The value of key=value is not shown: it may be a password.
        shown = words[0].partition("=")[0]
        raise UsageError(f'unexpected argument: "{shown}"', remedy_for(words[0]))
    settings, path = gather(given, os.environ, *([LEADER_DEFAULTS] if role else []))
    if role == "follower" and not settings.replication.leaders:
        remedy = "Add --replication.leader-address=https://HOST:8443, using a node's API port."
        raise StartError(
            "a follower requires the address of its leader cluster", remedy, usage=True
        )
    return start(settings, path)


def start(settings: Settings, config_path: Path | None) -> int:
    """Run a node until a signal stops it, and return its exit code."""
    gc.disable()  # imports create only long-lived objects
    # Imported lazily, so that help, version and usage errors stay fast.
    import uvloop

    from regatta.base import logs
    from regatta.node import certificate
    from regatta.node.serve import serve
    from regatta.server.net import Loop

    gc.freeze()
    gc.enable()
    log = logs.configure(settings.log_level, dev_mode=settings.dev_mode)
    set_core_dumps(allowed=settings.core_dumps)
    if config_path is not None:
        log.info("settings read from %s", config_path)
        if settings.kafka.properties or settings.kafka.registry.keys() - {"url"}:
            warn_if_exposed(config_path, "the configuration file, which may hold a password,")
    if settings.kafka.tls is not None:
        warn_if_exposed(settings.kafka.tls.key, "the private key for the brokers")
    if settings.replication.key_filename is not None:
        warn_if_exposed(settings.replication.key_filename, "the private key for the leader cluster")
    if settings.raft.tls is not None:
        warn_if_exposed(settings.raft.tls.key_filename, "the private key for other nodes")
    for warning in (*settings.warnings, *installation.warnings()):
        log.warning(warning)
    try:
        if settings.api.address.encrypted or settings.admin_port.encrypted:
            certificate.prepare(settings.api, log, dev_mode=settings.dev_mode)
        return uvloop.run(serve(settings, log), loop_factory=Loop)
    except (StartError, KeyboardInterrupt):
        raise
    except Exception:
        log.exception("the node failed")
        return FAILED


def set_core_dumps(*, allowed: bool) -> None:
    """Enable or disable core dumps for this process and its children.

    A core dump contains the private key and client data.
    """
    _, hard = resource.getrlimit(resource.RLIMIT_CORE)
    resource.setrlimit(resource.RLIMIT_CORE, (hard, hard) if allowed else (0, 0))


def misplaced_command(arguments: Sequence[str]) -> UsageError | None:
    """Return the error for a line that has an unknown flag because it is not meant for a node."""
    from regatta.cli.arguments.suggestion import LEADING, place_of_command  # slow to import

    arguments = arguments[1:] if arguments[0] == "help" else arguments
    place = place_of_command(arguments)
    if place == len(arguments) or (place and name_of(arguments[0]) not in {*LEADING, "o"}):
        return None
    word = arguments[place]
    if word in COMMANDS:
        flag = arguments[0].partition("=")[0]
        return UsageError(f"{flag} comes before the command {word}", "Flags go after the command.")
    return None if word in (*ROLES, "help") else unknown_command(word)


def unknown_command(word: str) -> UsageError:
    """Return the error for a word in the place of a command. Its value may be a password."""
    return UsageError(f'unknown command: "{word.partition("=")[0]}"', remedy_for(word))


def is_host(word: str) -> bool:
    """Return whether the word after -h looks like a host, as in `redis-cli -h HOST`."""
    return not word.startswith("-") and word not in COMMANDS


def remedy_for(word: str) -> str:
    """Return the remedy for an argument that is neither a flag nor a command."""
    if word in ("true", "false"):
        return f"A boolean flag takes its value after an equals sign: --flag={word}."
    return "`regatta [flags]` starts a node, and `regatta help` lists the commands."


def print_output(text: str) -> int:
    """Print *text* and return the exit code; a closed pipe is not an error."""
    try:
        print(text, flush=True)
    except OSError:
        discard()
    return SUCCESS
