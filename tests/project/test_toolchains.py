"""Tests are skipped, and do not fail, if Go, Java, Maven or Node.js is too old."""

import pytest

from testing.toolchains import missing_tools


@pytest.mark.parametrize(
    ("program", "output", "missing"),
    [
        ("go", "go version go1.19.8 linux/amd64", "Go 1.27"),
        ("go", "go version go1.27.5 linux/amd64", ""),
        ("java", "openjdk 17.0.15 2025-04-15", "Java 25"),
        ("java", "openjdk 25 2025-09-16", ""),
        ("javac", "javac 25.0.3", ""),
        ("mvn", "\033[1mApache Maven 3.8.7\033[m", "Maven 3.10"),
        ("mvn", "\033[1mApache Maven 3.10.3\033[m", ""),
        ("mvn", "", "Maven 3.10"),
        ("node", "v18.19.0", "Node.js 26"),
        ("node", "v26.15.1", ""),
    ],
)
def test_version_is_compared(tmp_path, monkeypatch, program, output, missing):
    (tmp_path / program).write_text(f"#!/bin/sh\necho '{output}'\n")
    (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert missing_tools(program) == missing


def test_absent_tools_are_named(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert missing_tools("javac", "mvn") == "JDK 25 and Maven 3.10"
