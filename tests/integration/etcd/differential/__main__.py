"""Sends the same random calls to etcd and to Regatta, and compares all responses and events."""

import argparse
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from testing.etcd import NO_ETCD, find_etcd, real_etcd
from testing.waiting import TIMEOUT_S
from tests.integration.etcd.differential import differences
from tests.integration.etcd.differential.run import Run
from tests.integration.etcd.situations import SITUATIONS, client_of, empty_store


def parse_arguments() -> argparse.Namespace:
    """Return the options of the command line."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--calls", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", choices=("etcd", "regatta"), help="compare it with the model")
    parser.add_argument("--situation", choices=SITUATIONS, default="new", help="of the node")
    parser.add_argument("--patience", type=float, default=TIMEOUT_S, help="seconds for a response")
    return parser.parse_args()


def print_counts(run: Run) -> None:
    """Print how often each outcome and each exception to the comparison has occurred."""
    for (kind, outcome), count in sorted(run.outcomes.items()):
        print(f"{count:8}  {kind:20}{outcome}")
    print()
    for name, count in sorted(differences.applied.items()):
        print(f"{count:8}  {name}")
    print()


def main() -> int:
    """Start the servers, make the calls, and return the exit code."""
    options = parse_arguments()
    with ExitStack() as stack:
        clients = {}
        if options.only != "regatta":
            if find_etcd() is None:
                sys.exit(f"The comparison {NO_ETCD}. --only=regatta compares with the model.")
            etcd = stack.enter_context(real_etcd("--unsafe-no-fsync", "--log-level=error"))
            clients["etcd"] = stack.enter_context(etcd.client())
        if options.only != "etcd":
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            node = stack.enter_context(empty_store(directory, options.situation))
            clients["Regatta"] = stack.enter_context(client_of(node))
        run = Run(clients, options.seed, options.patience)
        start_s = time.monotonic()
        try:
            run.make_calls(options.calls)
        except differences.Difference as difference:
            print(difference)
            return 1
    print_counts(run)
    print(
        f"No difference between {', '.join(clients)} and the model: seed {options.seed}, "
        f"{run.outcomes.total()} calls, {run.model.revision} revisions, {run.event_count} events, "
        f"{time.monotonic() - start_s:.0f} s"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
