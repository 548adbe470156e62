name: Install the test programs
description: Installs the optional programs without which tests are skipped. Needs root in a Debian container.

runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and git refuses the repositories of other users.
    - run: chown -R root:root .
      shell: bash
    - run: .github/scripts/install-debian-packages
      shell: bash
    - id: conda
      uses: mamba-org/setup-micromamba@v3
      with:
        environment-file: .github/actions/test-programs/environment.yml
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
    - run: echo "$ENVIRONMENT/bin" >>"$GITHUB_PATH"
      shell: bash
      env:
        ENVIRONMENT: ${{ steps.conda.outputs.environment-path }}
    - uses: actions/setup-go@v6
      with:
        go-version-file: bench/load/etcd/go.mod
        cache: false
    # Debian's etcd is too old for the tests that compare Regatta with it.
    - run: |
        go build -C bench/load/etcd -o "$PWD/build/bin/etcd" .
        echo "ETCD=$PWD/build/bin/etcd" >>"$GITHUB_ENV"
      shell: bash
