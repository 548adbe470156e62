# The check before a release, and the optional programs without which tests are skipped.

release-check: ## install the test programs, run all tests, and fail on skips; resumes; STAGES=names
	@.ci/release-check $(STAGES)

# Tests the last commit, in a checkout that is kept so that the next run compiles only the changes.
# conda-forge builds for an old C library, so its Pythons also lack functions that Debian's have.
OTHER := build/pythons/$(VERSION)
test-python: $(OTHER)/python/.installed ## build and run `make test` with another Python; VERSION=3.15, needs micromamba
	@git init --quiet $(OTHER)/checkout
	@cd $(OTHER)/checkout && git fetch --quiet --update-shallow "$(CURDIR)" HEAD && \
	  git checkout --quiet --force --detach FETCH_HEAD && git clean --quiet --force -d
	$(MAKE) -C $(OTHER)/checkout test PYTHON=$(CURDIR)/$(OTHER)/python/bin/python$(VERSION)

PROGRAMS := tools/test-programs
NATS := github.com/nats-io/natscli/nats@v0.5.0
export PATH := $(CURDIR)/build/bin:$(CURDIR)/build/conda-forge/bin:$(PATH)

# Go rebuilds only what has changed. Debian's etcd is too old to compare Regatta with.
test-programs: build/conda-forge/.installed parquet-writers ## install the optional programs of the tests; needs root, micromamba and Go
	@.ci/install-system-packages .venv/bin/python $(PROGRAMS)/debian.txt
	$(STEP) "Building etcd" go build -C bench/load/etcd -buildvcs=false -o $(CURDIR)/build/bin/etcd .
	$(STEP) "Building the NATS client" env GOBIN=$(CURDIR)/build/bin go install $(NATS)

# Usage: $(call FROM_CONDA_FORGE,WHAT,ARGUMENTS). Installs into the directory of the target.
define FROM_CONDA_FORGE
@command -v micromamba >/dev/null || \
  { echo "Please install micromamba, which fetches $(1), then run make again." >&2; exit 1; }
@rm -rf $(@D)
$(STEP) "Installing $(1) from conda-forge" micromamba create --yes --prefix $(CURDIR)/$(@D) \
  --override-channels --channel conda-forge $(2)
@touch $@
endef

build/conda-forge/.installed: $(PROGRAMS)/conda-forge.yml
	$(call FROM_CONDA_FORGE,the programs in $<,--file $<)

$(OTHER)/python/.installed:
	$(if $(VERSION),,$(error Name the version of Python: make test-python VERSION=3.15))
	$(call FROM_CONDA_FORGE,Python $(VERSION),python=$(VERSION))

parquet-writers: build/parquet-writers/.installed ## install pandas, Polars, DuckDB and Spark, whose files a long test loads

build/parquet-writers/.installed: tools/requirements/parquet-writers.txt | .venv/.checkout
	$(STEP) "Creating build/parquet-writers" .venv/bin/python -m venv --clear $(@D)
	$(STEP) "Installing the Parquet writers" $(@D)/bin/python -m pip --disable-pip-version-check -q install -r $<
	@touch $@
