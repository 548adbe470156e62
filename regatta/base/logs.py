"""Log lines on standard error: JSON by default, tab-separated text in dev mode.

A line has level, ts, logger, caller and msg; errors also have a stack trace. Of identical lines,
the first 100 in a second are written, then every 100th. A thread writes the lines, so that a
blocked reader of standard error loses lines but never delays the node. Control characters are
escaped, since messages may contain names that clients chose.
"""

import contextlib
import json
import logging
import os
import queue
import threading
import time
import traceback

from regatta.base.printable import printable

LEVELS = {
    "DEBUG": logging.DEBUG,
    "INFO": logging.INFO,
    "WARN": logging.WARNING,
    "ERROR": logging.ERROR,
}
NAMES = {logging.WARNING: "warn", logging.CRITICAL: "error"}  # where they differ from logging's

equal_lines_max = 100  # identical lines per second; after that, one in this many is written
waiting_lines_max = 10_000  # lines in the writer's queue; more are dropped
flush_timeout_s = 1.0  # for the lines in the queue when the process ends


def configure(level: str, *, dev_mode: bool) -> logging.Logger:
    """Send the whole process's log to standard error and return the daemon's root logger.

    *level* is a key of LEVELS and applies to Regatta's own loggers. Libraries log only warnings and
    errors.
    """
    handler = LineHandler(DevelopmentFormatter() if dev_mode else JsonFormatter())
    libraries = logging.getLogger()
    libraries.handlers = [handler]
    libraries.setLevel(max(LEVELS[level], logging.WARNING))
    logging.captureWarnings(True)
    log = logging.getLogger("regatta")
    log.setLevel(LEVELS[level])
    return log


class JsonFormatter(logging.Formatter):
    """Formats each record as one line of JSON."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the record's line, without a newline."""
        fields = {
            "level": level_name(record),
            "ts": timestamp(record),
            "logger": logger_name(record),
            "caller": caller(record),
            "msg": record.getMessage(),
        }
        if record.levelno >= logging.ERROR:
            fields["stacktrace"] = stack_trace(record)
        return printable(json.dumps(fields, ensure_ascii=False, separators=(",", ":")))


class DevelopmentFormatter(logging.Formatter):
    """Formats the fields separated by tabs; a stack trace follows on further lines."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the record's lines, without a final newline."""
        level = level_name(record).upper()
        fields = [timestamp(record), level, logger_name(record), caller(record)]
        line = "\t".join([*fields, printable(record.getMessage())])
        if record.levelno >= logging.ERROR:
            line += "\n" + printable(stack_trace(record), lines=True)
        return line


def level_name(record: logging.LogRecord) -> str:
    """Return debug, info, warn or error."""
    return NAMES.get(record.levelno, record.levelname.lower())


def timestamp(record: logging.LogRecord) -> str:
    """Return the local time with milliseconds and zone, as in 2020-10-20T11:05:28.123+0200."""
    local = time.localtime(record.created)
    return time.strftime(f"%Y-%m-%dT%H:%M:%S.{int(record.msecs):03d}%z", local)


def logger_name(record: logging.LogRecord) -> str:
    """Return the logger's name without the prefix "regatta."; "regatta" itself is root."""
    return "root" if record.name == "regatta" else record.name.removeprefix("regatta.")


def caller(record: logging.LogRecord) -> str:
    """Return directory/file:line of the logging call."""
    return f"{'/'.join(record.pathname.split('/')[-2:])}:{record.lineno}"


def stack_trace(record: logging.LogRecord) -> str:
    """Return the exception's traceback or, if there is none, the stack of the logging call."""
    if record.exc_info and record.exc_info[0]:
        return "".join(traceback.format_exception(*record.exc_info)).rstrip()
    frames = traceback.extract_stack()
    while frames[-1].filename in (logging.__file__, __file__):
        frames.pop()
    return "".join(traceback.format_list(frames)).rstrip()


class Sampler:
    """Passes the first 100 identical lines in each second, and then every 100th."""

    def __init__(self) -> None:
        self.second = 0
        self.counts: dict[tuple[int, str], int] = {}  # of this second, by level and message

    def passes(self, record: logging.LogRecord) -> bool:
        """Return whether to write the record; its timestamp says which second it is in."""
        if int(record.created) != self.second:
            self.second, self.counts = int(record.created), {}
        line = (record.levelno, record.getMessage())
        count = self.counts[line] = self.counts.get(line, 0) + 1
        return count <= equal_lines_max or count % equal_lines_max == 0


class LineHandler(logging.Handler):
    """Formats records in the calling thread, and passes them to a LineWriter."""

    def __init__(self, formatter: logging.Formatter, descriptor: int = 2) -> None:
        super().__init__()
        self.setFormatter(formatter)
        self.sampler = Sampler()
        self.writer = LineWriter(descriptor)

    def emit(self, record: logging.LogRecord) -> None:
        """Queue the record's line for the writer."""
        try:
            if self.sampler.passes(record):
                self.writer.put(self.format(record))
        except Exception:
            self.handleError(record)

    def flush(self) -> None:
        """Wait until all queued lines are written, for at most flush_timeout_s."""
        self.writer.flush()


class LineWriter:
    """Writes lines to a descriptor in a thread, so that callers never block."""

    def __init__(self, descriptor: int) -> None:
        self.descriptor = descriptor
        self.waiting: queue.Queue[bytes | threading.Event] = queue.Queue(waiting_lines_max)
        threading.Thread(target=self.run, name="logs", daemon=True).start()

    def put(self, line: str) -> None:
        """Queue a line, or drop it if the queue is full."""
        # A lone surrogate is written as its JSON escape.
        data = line.encode(errors="backslashreplace") + b"\n"
        with contextlib.suppress(queue.Full):
            self.waiting.put_nowait(data)

    def flush(self) -> None:
        """Return when all lines queued so far are written, or after flush_timeout_s."""
        done = threading.Event()
        try:
            self.waiting.put(done, timeout=flush_timeout_s)
        except queue.Full:
            return
        done.wait(flush_timeout_s)

    def run(self) -> None:
        """Write the queued lines one after the other; never returns."""
        while True:
            line = self.waiting.get()
            if isinstance(line, threading.Event):
                line.set()
            else:
                self.write(line)

    def write(self, line: bytes) -> None:
        """Write the whole line, however long the reader takes; drop it if there is no reader."""
        with contextlib.suppress(OSError):
            while line:
                line = line[os.write(self.descriptor, line) :]
