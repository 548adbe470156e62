# Start with `make run`. `make help` lists the main targets; tools/make has the others. Packages are
# installed into .venv, C libraries are fetched into third_party, and other output goes to build.

# The first Python that is new enough; used only to create .venv.
PYTHON ?= $(shell for python in python3 python3.15 python3.14 python3.13 python3.12 python3.11; do \
  $$python -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null && echo $$python && break; done)
PIP := .venv/bin/python -m pip --disable-pip-version-check -q
# Python compiles a module at its first import. PYTHONDONTWRITEBYTECODE would discard the result,
# which makes the tests much slower.
INSTALL := $(PIP) install --no-compile
unexport PYTHONDONTWRITEBYTECODE
SETUP := .venv/bin/python setup.py -q
EXTENSIONS := $(shell find ext -name '*.p[yx][xd]')
# Python modules that have a .pxd file in ext are compiled, too.
EXTENSIONS += $(wildcard $(patsubst ext/%.pxd,%.py,$(EXTENSIONS)))
STEP := @.ci/step
CLIENT := clients/python
CLIENT_MODULES := regatta_client._calls regatta_client._link regatta_client._messages
CHECKOUT = $(CURDIR) $(shell readlink -f .venv/bin/python)
DEV := .venv/.built .venv/.requirements-dev
FRAGMENTS := $(wildcard tools/make/*.mk)
LIST := @awk -F ':.*\#\# ' '/^[a-z0-9-]+:.* \#\# / && !/^help/ {printf "  %-15s %s\n", $$1, $$2}'

.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.* ## .*/\1/p' Makefile $(FRAGMENTS))
.DELETE_ON_ERROR:

help: ## list the main targets
	@echo "Usage: make TARGET. VERBOSE=1 shows the full build output."
	$(LIST) Makefile
	@echo "\`make help-all\` also lists the targets for fault injection, benchmarks and generated files."

help-all: ## list all targets
	$(LIST) Makefile $(FRAGMENTS)

run: .venv/.built ## start a development node; ARGS="--flag=value" adds flags
	@.venv/bin/regatta --dev-mode --log-level=INFO --api.reflection-api --raft.address=127.0.0.1:5012 \
	  $(ARGS)

run-cluster: $(DEV) ## start a cluster of three nodes; Ctrl-C stops all of them
	@.venv/bin/python -m testing.run_cluster $(ARGS)

build: .venv/.built ## compile, and install missing packages into .venv

# Long tests mostly wait, so it takes five workers to keep two cores busy; ARGS="-n0" runs one at a
# time. A test fails if it hangs or if its process exits (testing/watchdog.py).
WORKERS := 5
TOGETHER = -n$(WORKERS) --dist=loadgroup --max-worker-restart=8
# Tests that are named in ARGS run in full, even if they are long.
test: WORKERS := 4
test: $(DEV) ## run the deterministic tests and the smoke tests; ARGS="-k words" selects tests
	.venv/bin/python -m pytest $(TOGETHER) -p testing.selection --quick $(ARGS)

test-long: $(DEV) ## run the remaining tests and, without ARGS, long-checks
	.venv/bin/python -m pytest $(TOGETHER) -m "long and not smoke or hypothesis" $(ARGS)
	$(if $(ARGS),,$(MAKE) long-checks)

lint: $(DEV) ## check the code style, and the rules for the source
	.venv/bin/ruff check
	.venv/bin/ruff format --check
	PATH="$(CURDIR)/.venv/bin:$$PATH" cython-lint ext bench
	.venv/bin/python -m pytest -n2 -m lint tests/project

types: $(DEV) ## check the type annotations and stubs
	.venv/bin/mypy
	MYPYPATH=.:$(CLIENT) .venv/bin/stubtest regatta $(CLIENT_MODULES) --ignore-missing-stub --ignore-unused-allowlist \
	  --allowlist tools/stubtest-allowlist.txt --mypy-config-file pyproject.toml

bench: bench-micro bench-load ## run the microbenchmarks and the load benchmark

# The wheel contains the modules that `make build` compiled. auditwheel strips and tags it.
dist: share ## build the source archive and the wheels in dist/
	@rm -rf dist build/dist && mkdir dist
	$(STEP) "Building the packages" .venv/bin/python -m build --no-isolation --sdist --wheel --outdir build/dist
	$(STEP) "Building the client's packages" env PYTHONPATH=$(CLIENT) \
	  .venv/bin/python -m tools.client_wheels build/dist
	@mv build/dist/*-any.whl dist
	$(STEP) "Tagging the wheels" env PATH="$(CURDIR)/.venv/bin:$$PATH" \
	  auditwheel repair --strip --wheel-dir dist build/dist/*.whl
	@mv build/dist/*.tar.gz dist
	@ls -sh1 dist

clean: ## remove the build output
	rm -rf build dist *.egg-info $(CLIENT)/build $(CLIENT)/*.egg-info .venv/.compiled .venv/.installed
	rm -rf .mypy_cache .pytest_cache .ruff_cache .hypothesis .benchmarks .coverage
	find regatta ext $(CLIENT) -name '*.so' -delete -o -name '*.c' -delete
	find ext -name '*.html' -delete
	find . -name __pycache__ -not -path './.venv/*' -prune -exec rm -rf {} +

# --- Prerequisites; stamp files make a second run quick -------------------------------------------

# setuptools does not notice changed compiler options by itself.
BUILD_SCRIPTS := setup.py $(addprefix tools/,cython_pruning.py optimization.py options.py precompiled.h)
FORCE = $(if $(filter $(BUILD_SCRIPTS),$?),--force)

# Recreate a .venv that was created in another directory, or by a Python that no longer exists.
ifneq ($(strip $(CHECKOUT)),$(strip $(shell cat .venv/.checkout 2>/dev/null)))
.PHONY: .venv/.checkout
endif
.venv/.checkout:
	@.ci/install-system-packages "$(PYTHON)"
	$(STEP) "Creating .venv" $(PYTHON) -m venv --clear .venv
	@echo "$(CURDIR) $$(readlink -f .venv/bin/python)" >$@

.venv/.requirements-build: tools/requirements/build.txt .venv/.checkout
	$(STEP) "Installing Cython" $(INSTALL) -r $<
	@touch $@

.venv/.requirements: tools/requirements/runtime.txt .venv/.requirements-build
	$(STEP) "Installing Python packages" $(INSTALL) -r $<
	@touch $@

.venv/.requirements-dev: tools/requirements/dev.txt .venv/.requirements
	$(STEP) "Installing Python packages for development" $(INSTALL) -r $<
	@touch $@

# Installs .venv/bin/regatta and the package metadata; .venv/.compiled does the compiling.
.venv/.installed: pyproject.toml .venv/.requirements
	$(STEP) "Installing the regatta command" env REGATTA_BUILD=none \
	  $(PIP) install --no-build-isolation --no-deps -e .
	@touch $@

.venv/.compiled: $(BUILD_SCRIPTS) $(EXTENSIONS) third_party/.unpacked .venv/.requirements-build
	$(STEP) "Compiling: this takes a few minutes" $(SETUP) build_ext --inplace $(FORCE)
	@touch $@

.venv/.built: .venv/.compiled .venv/.installed
	@touch $@

# pip uses only one core, so install the runtime packages while Cython compiles.
ifeq ($(filter-out run build,$(MAKECMDGOALS)),)
MAKEFLAGS += --jobs=2
endif

# tools/sources.py fetches and patches the C libraries, also for builds by pip.
third_party/.unpacked: tools/sources.py tools/requirements/sources.txt $(shell find ext -name '*.patch') | .venv/.requirements-build
	$(STEP) "Fetching the sources of LMDB, nghttp2, llhttp and zstd" .venv/bin/python -m tools.sources
	@touch $@

include $(FRAGMENTS)
