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
    - run: make test-programs PYTHON=/usr/bin/python3
      shell: bash
