"""Planted bugs of the Raft core that scripted scenarios must detect."""

from pathlib import Path

from testing import mutation

CORE = mutation.MutantSet(
    "raft-scenarios",
    mutation.read_mutants(Path(__file__).with_name("mutants.txt")),
    mutation.pytest_detector(
        "tests/unit/raft/conformance/test_golden.py::test_the_cores_say_and_do_what_is_recorded[gen_04]",
        "tests/unit/raft/test_core.py::test_a_replaced_entry_being_stored_does_not_make_the_new_one_stable",
    ),
)
