"""The parser of strace's output, on which the simulated power cuts rely."""

from pathlib import Path

import pytest

from tests.faults.powercut.trace import Reader


def hexed(text: bytes) -> str:
    return "".join(f"\\x{byte:02x}" for byte in text)


@pytest.mark.parametrize("end", [" <detached ...>", " <unfinished ...>", ") = ?"])
@pytest.mark.parametrize(
    "call", ['pwrite64(3<{}>, "{}", 4', 'pwritev(3<{}>, [{{iov_base="{}", iov_len=4}}], 1']
)
def test_write_of_killed_thread_keeps_its_offset(call: str, end: str) -> None:
    line = f"7 {call.format(hexed(b'/node/file'), hexed(b'data'))}, 8192{end}"
    (step,) = Reader(Path("/node"), Path("/")).steps([line])
    assert (step.call.offset, step.call.data, step.ends) == (8192, b"data", False)
