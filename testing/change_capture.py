"""Runs PostgreSQL, Kafka Connect with Debezium, and the Apicurio schema registry on loopback.

Maven downloads the Java programs once.
"""

import os
import shutil
import signal
import subprocess
import tarfile
import tempfile
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from testing.broker import JAVA, class_path, maven
from testing.compiled import locked
from testing.daemon import free_port
from testing.program import Program, ProgramError
from testing.waiting import TIMEOUT_S, wait_until

POM_PATH = Path(__file__).parent / "connect" / "pom.xml"
BUILD_PATH = Path(__file__).parents[1] / "build" / "connect"
APICURIO, APICURIO_VERSION = "apicurio-registry-app", "2.3.1.Final"


def postgres_directory() -> Path | None:
    """Return the directory of PostgreSQL's server programs, or None if they are not installed."""
    found = shutil.which("initdb") or max(
        Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=""
    )
    return Path(found).resolve().parent if found else None


def connect_class_path() -> str:
    """Return the class path of Kafka Connect. Raises ProgramError if it cannot be downloaded."""
    return class_path(POM_PATH, BUILD_PATH / "class-path")


def apicurio_jar() -> Path:
    """Return the registry's program. Raises ProgramError if it cannot be downloaded."""
    home = BUILD_PATH / APICURIO_VERSION
    with locked(BUILD_PATH):
        if not home.exists():
            with tempfile.TemporaryDirectory(dir=BUILD_PATH) as name:
                artifact = f"-Dartifact=io.apicurio:{APICURIO}:{APICURIO_VERSION}:tar.gz:all"
                maven("-f", POM_PATH, "dependency:copy", artifact, f"-DoutputDirectory={name}")
                with tarfile.open(next(Path(name).iterdir())) as archive:
                    # Python has filters from 3.11.4 on.
                    archive.extraction_filter = getattr(tarfile, "data_filter", None)
                    archive.extractall(Path(name, "files"))
                Path(name, "files").rename(home)
    return home / f"{APICURIO}-{APICURIO_VERSION}-runner.jar"


class Postgres:
    """A running database server with logical decoding."""

    def __init__(self, programs: Path, port: int) -> None:
        self._programs, self.port = programs, port

    def sql(self, text: str) -> str:
        """Run statements, and return their output. Raises ProgramError."""
        where = f"host=127.0.0.1 port={self.port} user=postgres client_encoding=UTF8"
        command = [self._programs / "psql", "-XqAt", "-vON_ERROR_STOP=1", where]
        done = subprocess.run(
            command, input=text, capture_output=True, text=True, timeout=TIMEOUT_S
        )
        if done.returncode != 0:
            raise ProgramError(done.stderr)
        return done.stdout.strip()

    def is_ready(self) -> bool:
        """Return whether the server accepts connections."""
        with suppress(ProgramError):
            return self.sql("select 1") == "1"
        return False


@contextmanager
def running_postgres(programs: Path) -> Iterator[Postgres]:
    """Run a new database server."""
    user = "nobody" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root
    with tempfile.TemporaryDirectory(prefix="regatta-postgres-") as name:
        if user:
            shutil.chown(name, user)
        create = [programs / "initdb", "-NA", "trust", "-Upostgres", "-EUTF8", "--no-locale", name]
        subprocess.run(create, user=user, cwd=name, check=True, stdout=subprocess.DEVNULL)
        database = Postgres(programs, free_port())
        options = ["-h127.0.0.1", f"-p{database.port}", "-k", "", "-F", "--wal_level=logical"]
        with subprocess.Popen(
            [programs / "postgres", "-D.", *options], user=user, cwd=name
        ) as server:
            try:
                wait_until(database.is_ready)
                yield database
            finally:
                server.send_signal(signal.SIGQUIT)


@contextmanager
def running_apicurio(directory: Path) -> Iterator[str]:
    """Run a registry that keeps its schemas in memory, and yield the URL of its APIs."""
    directory.mkdir()
    program, port = Program(directory), free_port()
    url = f"http://127.0.0.1:{port}/apis"

    def responds() -> bool:
        if not program.is_running():
            raise ProgramError(f"the registry exited:\n{program.stderr}")
        with suppress(OSError), urllib.request.urlopen(f"{url}/ccompat/v6/subjects"):
            return True
        return False

    options = ["-Dquarkus.http.host=127.0.0.1", f"-Dquarkus.http.port={port}"]
    program.run([*JAVA, *options, "-jar", str(apicurio_jar())], directory)
    try:
        wait_until(responds, lambda: program.stderr)
        yield url
    finally:
        program.kill_9()


@contextmanager
def running_connect(
    directory: Path, broker: str, database: Postgres, connectors: Mapping[str, Mapping[str, str]]
) -> Iterator[Program]:
    """Run Debezium connectors, given by name with their own properties. Names prefix topics."""
    directory.mkdir()
    converter = "org.apache.kafka.connect.json.JsonConverter"
    files = {
        "worker": {
            "bootstrap.servers": broker,
            "listeners": f"http://127.0.0.1:{free_port()}",
            "key.converter": converter,
            "value.converter": converter,
            "offset.storage.file.filename": "offsets",
            "plugin.discovery": "service_load",
        }
    }
    for name, properties in connectors.items():
        files[name] = {
            "name": name,
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1",
            "database.port": str(database.port),
            "database.user": "postgres",
            "database.dbname": "postgres",
            "plugin.name": "pgoutput",
            "slot.name": name,
            "publication.name": name,
            "topic.prefix": name,
            "skipped.operations": "none",  # by default truncates are not sent
            **properties,
        }
    for name, lines in files.items():
        text = "".join(f"{key}={value}\n" for key, value in lines.items())
        (directory / f"{name}.properties").write_text(text)
    program = Program(directory)
    main = "org.apache.kafka.connect.cli.ConnectStandalone"
    names = [f"{name}.properties" for name in files]
    program.run([*JAVA, "-cp", connect_class_path(), main, *names], directory)
    try:
        yield program
    finally:
        program.kill_9()
