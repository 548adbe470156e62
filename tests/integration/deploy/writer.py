"""Runs in a pod: writes through a release's Service, and prints each acknowledged number."""

import itertools
import os
import time

from regatta_client import Client, RegattaError

with Client(os.environ["ADDRESS"], ca="/tls/ca.crt", token=os.environ["TOKEN"]) as client:
    for number in itertools.count():
        try:
            client.table(f"load-{number % 3}").put(str(number), "x" * 200)
            print(number, flush=True)
        except RegattaError as error:
            print(f"failed: {error!r}", flush=True)
        time.sleep(0.005)
