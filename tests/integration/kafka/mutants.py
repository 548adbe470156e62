"""A mutant that the Kafka tests must detect: it applies a batch regardless of the stored position.

To start a daemon with the mutant:

    daemon.command_prefix = running_from(without_position_check())
"""

from testing.mutation import Mutant, MutantSet, Patch, pytest_detector

RULE_TESTS = [
    "tests/unit/storage/test_positions.py::test_a_batch_from_elsewhere_is_refused_and_changes_nothing",
    "tests/unit/storage/test_positions.py::TestRuleAndModel",
]
STALE_BATCH_TEST = (
    "tests/integration/kafka/test_stale_batch.py::test_batch_of_lost_partition_is_rejected"
)

IGNORES_POSITIONS = Mutant(
    "applies a batch regardless of the stored position",
    [
        Patch(
            "ext/regatta/storage/_positions.pyx",
            "    if code == 0 and position.next != source.previous:\n",
            "    if code == 0 and position.next != source.previous and not PLANTED:\n",
        )
    ],
)
KAFKA = MutantSet("kafka", [IGNORES_POSITIONS], pytest_detector(*RULE_TESTS, STALE_BATCH_TEST))
running_from = KAFKA.prefix


def without_position_check() -> Mutant:
    """Return the mutant, for running_from()."""
    return IGNORES_POSITIONS
