"""Mutants of the Raft core that scripted scenarios must detect."""

from pathlib import Path

from testing import mutation

CORE = mutation.MutantSet(
    "raft-scenarios",
    mutation.read_mutants(Path(__file__).with_name("mutants.txt")),
    mutation.pytest_detector(
        "tests/unit/raft/conformance/test_golden.py::test_output_matches_recording[gen_04]",
        "tests/unit/raft/test_core.py::test_storing_replaced_entry_does_not_make_new_one_stable",
    ),
)
