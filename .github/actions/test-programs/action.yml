name: Install the test programs
description: Installs the optional programs without which tests are skipped. Needs root in a Debian container.

runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and git refuses the repositories of other users.
    - run: chown -R root:root .
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: 3.10.3
    - uses: actions/setup-node@v6
      with:
        node-version: "26"
    - run: make test-programs PYTHON=/usr/bin/python3
      shell: bash
