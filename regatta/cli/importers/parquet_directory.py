"""Lists the parts of a Parquet data set, a directory as Spark and other programs write it."""

import os
import re
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote_to_bytes

from regatta.base.errors import StartError
from regatta.cli.formats.encoding import readable
from regatta.cli.importers.spark_log import LOG_DIRECTORY, committed_names

NULL = b"__HIVE_DEFAULT_PARTITION__"
INTEGER = re.compile(rb"0|-?[1-9][0-9]{0,18}")
# Only the log of such a table tells which of its files and rows are current.
TABLE_LOGS = {"_delta_log": "Delta Lake", ".hoodie": "Hudi", "metadata/*.metadata.json": "Iceberg"}


class Part(NamedTuple):
    """One file of a data set."""

    path: Path
    size_bytes: int
    partition: dict[str, bytes | None]  # the columns that its directories name

    @property
    def name(self) -> str:
        """The path, for messages."""
        return readable(bytes(self.path))


class PartDirectory:
    """The parts of a data set, in the order of their names. Raises StartError."""

    def __init__(self, name: str) -> None:
        self._visited: set[tuple[int, int]] = set()
        self.warnings: list[str] = []
        try:
            self.parts = list(self._parts_in(root := Path(name), {}))
        except OSError as error:
            problem = f"cannot read {readable(os.fsencode(error.filename))}: {error.strerror}"
            raise StartError(problem, usage=True) from None
        if not (self.parts or (root / "_SUCCESS").exists() or (root / LOG_DIRECTORY).exists()):
            remedy = (
                "To store each file of a directory as a key, use `regatta sync TABLE DIRECTORY`."
            )
            raise refusal(root, "has no Parquet files", remedy)
        self.size_bytes = sum(part.size_bytes for part in self.parts)
        self._position = 0
        # Paths have no types. A column such as 007, 7 must remain text.
        self.text_columns = {
            name
            for part in self.parts
            for name, value in part.partition.items()
            if value is not None and not INTEGER.fullmatch(value)
        }

    def __iter__(self) -> Iterator[Part]:
        self._position = 0
        for part in self.parts:
            yield part
            self._position += part.size_bytes

    def tell(self) -> int:
        """Return the size of the parts before the current one."""
        return self._position

    def _parts_in(self, directory: Path, partition: dict[str, bytes | None]) -> Iterator[Part]:
        status = directory.stat()
        if (status.st_dev, status.st_ino) in self._visited:
            raise refusal(directory, "is reached twice through symbolic links", "Remove the link.")
        self._visited.add((status.st_dev, status.st_ino))
        for log, kind in TABLE_LOGS.items():
            if any(directory.glob(log)):
                remedy = "Its files can hold deleted rows: export the table as plain Parquet."
                raise refusal(directory, f"is a table in the format of {kind}", remedy)
        parts = self._parts_below(directory, partition)
        log_path = directory / LOG_DIRECTORY
        yield from self._committed(parts, log_path) if log_path.is_dir() else parts

    def _committed(self, parts: Iterator[Part], log: Path) -> Iterator[Part]:
        """Yield the parts that the log of a streaming query lists."""
        remedy = "Copy the directory again, or export its rows as plain Parquet."
        try:
            names = committed_names(log)
        except ValueError as error:
            raise refusal(log, str(error), remedy) from None
        missing = set(names)
        for part in parts:
            if part.path.name in names:
                missing.discard(part.path.name)
                yield part
            else:
                self.warnings.append(f"{part.name} is ignored: Spark has not committed it.")
        if missing:
            raise refusal(log, f"lists {min(missing)!r:.200}, which is missing or empty", remedy)

    def _parts_below(self, directory: Path, partition: dict[str, bytes | None]) -> Iterator[Part]:
        for path in sorted(directory.iterdir(), key=natural_order):
            name, is_partition, value = os.fsencode(path.name).partition(b"=")
            if path.name == "_temporary":
                self.warnings.append(f"{readable(bytes(path))} is ignored: is a job unfinished?")
            if is_auxiliary(path):
                continue
            status = path.stat()
            if stat.S_ISDIR(status.st_mode):
                column = unquote_to_bytes(name).decode(errors="replace")
                found = {column: None if value == NULL else unquote_to_bytes(value)}
                yield from self._parts_in(path, partition | found if is_partition else partition)
            elif not stat.S_ISREG(status.st_mode):
                raise refusal(path, "is not a regular file", "Move it out of the directory.")
            elif status.st_size:
                yield Part(path, status.st_size, partition)
            else:
                self.warnings.append(f"{readable(bytes(path))} is empty, and is ignored.")


def is_auxiliary(path: Path) -> bool:
    """Return whether an entry is a marker, a summary or a checksum, or is hidden."""
    is_hidden = path.name.startswith((".", "_"))
    if not (is_hidden or path.name.endswith((".crc", "_$folder$"))):
        return False
    return not path.is_dir() or (is_hidden and "=" not in path.name)


def natural_order(path: Path) -> tuple[list[bytes | int], bytes]:
    """Return a sort key that puts data_2 before data_10."""
    name = os.fsencode(path.name)
    runs = re.split(rb"([0-9]+)", name)
    return [int(run) if index % 2 else run for index, run in enumerate(runs)], name


def refusal(path: Path, problem: str, remedy: str) -> StartError:
    """Return the error for an entry that cannot belong to a data set."""
    return StartError(f"{readable(bytes(path))} {problem}", remedy, usage=True)
