"""Across any operation, a reader that continues from a position ends with the true contents.

It may start over, except after a control. All readers of an operation and a place share one
execution, so run the tests with `--dist=loadgroup`, as `make test` does, or in one process.
"""

import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack
from functools import cache

import pytest

from regatta_client import Client, settings
from regatta_client.blocking import backup
from testing import fixtures
from testing.daemon import Certificate
from testing.waiting import TIMEOUT_S
from tests.integration.positions.cases import CASES, Case, Futures, run, together
from tests.integration.positions.contents import Pairs, differences
from tests.integration.positions.readers import Ending, Reader
from tests.integration.positions.scene import Trait
from tests.integration.replication.clusters import Site

pytestmark = pytest.mark.long
certificate = fixtures.certificate

PRODUCT = [
    pytest.param(
        case, reader, id=f"{case.name}-{reader.name}", marks=pytest.mark.xdist_group(case.name)
    )
    for case in CASES
    for reader in case.readers
]


@pytest.fixture(scope="module")
def spare(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Client]:
    """A cluster that takes no part in any case."""
    with ExitStack() as stack:
        site = Site(tmp_path_factory.mktemp("spare"), certificate, stack)
        site.start(node := site.node("node"))
        yield site.client(node)


@pytest.fixture(scope="module")
def results(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate, spare: Client
) -> Callable[[Case], Futures]:
    """A function that runs a case once, and returns the result of each reader's check."""

    @cache
    def results_of(case: Case) -> Futures:
        directory, outcome = tmp_path_factory.mktemp(case.name), Future()
        with ExitStack() as stack:
            patch = stack.enter_context(pytest.MonkeyPatch.context())
            patch.setattr(settings, "keepalive_timeout_s", 2 * TIMEOUT_S)  # gates hold back pings
            patch.setattr(backup, "retry_s", 0.1)
            try:
                outcome.set_result(run(case, Site(directory, certificate, stack), spare))
            except Exception as error:  # it fails every reader, without another execution
                outcome.set_exception(error)

        def check_reader(reader: type[Reader]) -> None:
            true_pairs, endings = outcome.result()
            check(case, reader, endings[reader].result(), true_pairs)

        checked = together(check_reader, case.readers)
        if not any(one.exception() for one in checked.values()):
            shutil.rmtree(directory)
        return checked

    return results_of


def check(case: Case, reader: type[Reader], ending: Ending, true_pairs: Pairs) -> None:
    wrong = differences(ending.pairs, true_pairs)
    assert not wrong, "; ".join(wrong)
    has_lost_position = reader.lives_in_call and Trait.ENDS_CALLS in case.traits
    if Trait.BREAKS_LOG in case.traits or has_lost_position:
        assert ending.has_started_over
    elif Trait.KEEPS_LOG in case.traits:
        assert not ending.has_started_over


@pytest.mark.parametrize(("case", "reader"), PRODUCT)
def test_reader_ends_with_true_contents(
    results: Callable[[Case], Futures], case: Case, reader: type[Reader]
) -> None:
    results(case)[reader].result()
