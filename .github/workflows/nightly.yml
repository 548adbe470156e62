name: Long tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly-${{ github.ref }}

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: buildpack-deps:bookworm
      # Tests mount file systems, trace processes and create network namespaces. --init reaps orphans.
      options: --privileged --init --shm-size=2g
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/test-programs
      # Some long tests are skipped without these packages, or without the earlier releases.
      - id: build
        run: make pyz PYTHON=/usr/bin/python3
      - run: make upgrades
        timeout-minutes: 90
      - run: make test-long
        if: ${{ !cancelled() && steps.build.outcome == 'success' }}
        timeout-minutes: 180

  system:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: buildpack-deps:bookworm
      options: --init --shm-size=4g
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # The seeds are fresh. A failure prints its shrunk script.
      - run: make system-test PYTHON=/usr/bin/python3 SECONDS=5400 ARGS=--pairs
      - run: make system-test SECONDS=1200 ARGS=--daemons
