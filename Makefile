# `make run` is all that a first visit needs, and `make help` lists the rest: each target that is meant
# to be called says after ## what it does. What is installed goes into .venv, what is fetched into
# third_party and what is made on the way into build; stamp files make a second run quick.

# The first Python here that is new enough; asked only when .venv is made.
PYTHON ?= $(shell for python in python3 python3.14 python3.13 python3.12 python3.11; do \
  $$python -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null && echo $$python && break; done)
PIP := .venv/bin/python -m pip --disable-pip-version-check -q
# Python compiles a module at its first import. If it may not keep the result, as this variable says,
# tests take far longer.
INSTALL := $(PIP) install --no-compile
unexport PYTHONDONTWRITEBYTECODE
UPGRADE ?= --upgrade
SETUP := .venv/bin/python setup.py -q
EXTENSIONS := $(shell find ext -name '*.p[yx][xd]')
# A Python module whose types stand in ext is compiled, too.
EXTENSIONS += $(wildcard $(patsubst ext/%.pxd,%.py,$(EXTENSIONS)))
STEP := @.ci/step
PROTOC := .venv/bin/python -m grpc_tools.protoc -Iproto
PROTOS := $(wildcard proto/regatta/pb/*.proto)
# The Python client has its own copy of the messages that it needs, as it works without the server.
CLIENT := clients/python
CLIENT_MODULES := regatta_client._calls regatta_client._link regatta_client._messages
CLIENT_MESSAGES := maintenance mvcc regatta replication
H2SPEC := github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible
# Keeps the current directory, and with it the release build, off the module search path.
ELSEWHERE := PYTHONSAFEPATH=1
CHECKOUT = $(CURDIR) $(shell readlink -f .venv/bin/python)

.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.* ## .*/\1/p' Makefile)
.DELETE_ON_ERROR:

help: ## lists what make can do
	@echo "make TARGET, where TARGET is one of these; VERBOSE=1 shows all that a build prints."
	@awk -F ':.*## ' '/^[a-z0-9-]+:.* ## / {printf "  %-15s %s\n", $$1, $$2}' Makefile

build: .venv/.built ## compiles, and installs what is missing into .venv

run: .venv/.built ## starts a node for development; ARGS="--flag=value" adds flags
	@.venv/bin/regatta --dev-mode --log-level=INFO --api.reflection-api --raft.address=127.0.0.1:5012 \
	  $(ARGS)

run-cluster: .venv/.built .venv/.requirements-dev ## starts three nodes that hold the same tables; Ctrl-C stops all
	@.venv/bin/python -m testing.run_cluster $(ARGS)

run-client: .venv/.built ## writes four pairs to it and reads them back
	@.venv/bin/python docs/examples/client.py $(ARGS)

# Long tests mostly wait, so it takes five at once to keep two cores busy; ARGS="-n0" runs them one after
# the other. A test that hangs fails after its time, and so does one in which a process ends
# (testing/watchdog.py).
WORKERS := 5
TOGETHER = -n$(WORKERS) --dist=loadgroup --max-worker-restart=8
# Tests that are named in ARGS run in full, even if they are long.
test: WORKERS := 3
test: .venv/.built .venv/.requirements-dev ## runs the deterministic tests and the smoke tests; ARGS="-k words" chooses
	.venv/bin/python -m pytest $(TOGETHER) -p testing.selection --quick $(ARGS)

test-long: .venv/.built .venv/.requirements-dev ## runs the other tests and, without ARGS, long-checks
	.venv/bin/python -m pytest $(TOGETHER) -m "long and not smoke or hypothesis" $(ARGS)
	$(if $(ARGS),,$(MAKE) long-checks)

# The compiler prints a path if it has the library, else the bare name.
HAS_SANITIZERS = $(and $(wildcard $(shell cc -print-file-name=libasan.so)),$(wildcard $(shell cc -print-file-name=libubsan.so)))
long-checks: .venv/.built .venv/.requirements-dev ## runs the short forms of sanitize, fuzz, h2spec, simulate and both soaks
	$(MAKE) --jobs=2 --output-sync=target INPUTS=5000 $(if $(HAS_SANITIZERS),sanitize-short fuzz) h2spec simulate
	$(MAKE) --jobs=2 --output-sync=target SECONDS=45 soak soak-cluster
	$(if $(HAS_SANITIZERS),,@echo "!!! SKIPPED sanitize-short and fuzz: the compiler has no sanitizers" >&2)

test-all: .venv/.built .venv/.requirements-dev ## runs the tests of test and test-long together, without long-checks
	.venv/bin/python -m pytest $(TOGETHER) $(ARGS)

# Scenario files for the Raft core, which compare what it says and does byte for byte.
conformance: .venv/.built .venv/.requirements-dev ## holds the Raft core to recorded scenarios; DIR=folder
	@.venv/bin/python -m tests.unit.raft.conformance $(or $(DIR),tests/unit/raft/conformance/generated)

# Everything that can happen to a disk, and a table of it; needs root, mount and strace.
faults: .venv/.built .venv/.requirements-dev ## everything that can happen to a disk, as a table; needs root and strace
	REGATTA_DISK_FAULTS=all .venv/bin/python -m pytest tests/faults/disk $(ARGS)

# Single bits that flip in the data's file, and a table of what became of them.
bitflips: .venv/.built .venv/.requirements-dev ## flips single bits in all files of a node; FLIPS=2000
	.venv/bin/python -m tests.faults.disk.bitflips --flips=$(or $(FLIPS),2000) $(ARGS)

# Single fields of pages that are damaged, and a table of what reads and writes make of it.
wrecks: .venv/.built .venv/.requirements-dev ## damages single fields of pages; FILES=500
	.venv/bin/python -m tests.faults.disk.page_corruption --files=$(or $(FILES),500) $(ARGS)

# Everything that can happen to brokers, groups and nodes while topics are read, and a table of it;
# needs a Java runtime and Maven.
kafka-faults: .venv/.built .venv/.requirements-dev ## everything that can happen to brokers, as a table; needs Java and Maven
	REGATTA_KAFKA_FAULTS=all REGATTA_KAFKA_KILLS=$(or $(KILLS),50) \
	  .venv/bin/python -m pytest tests/integration/kafka/test_broker.py tests/integration/kafka/test_faults.py $(ARGS)

lint: .venv/.requirements-dev ## checks the style
	.venv/bin/ruff check
	.venv/bin/ruff format --check
	PATH="$(CURDIR)/.venv/bin:$$PATH" cython-lint ext bench

types: .venv/.built .venv/.requirements-dev ## checks the types
	.venv/bin/mypy
	MYPYPATH=.:$(CLIENT) .venv/bin/stubtest regatta $(CLIENT_MODULES) --ignore-missing-stub --ignore-unused-allowlist \
	  --allowlist tools/stubtest-allowlist.txt

check: lint types test ## style, types and tests

bench: bench-micro bench-load ## measures parts by themselves, and the whole

# Reads and writes beside the server that one would write first, every answer checked; needs two cores
# and OpenSSL's headers. ARGS="--server=NAME,URL,CERTIFICATE" takes in another server.
bench-load: .venv/.built .venv/.requirements-dev ## measures the whole against a plain Python server
	.venv/bin/python -m bench.load.table --runs=$(or $(RUNS),3) $(ARGS)

# How fast tables catch up with topics, beside loops that do less, and what reads cost meanwhile;
# needs Java and Maven, and some twenty minutes.
bench-kafka: .venv/.built .venv/.requirements-dev ## measures how fast tables catch up with topics; needs Java and Maven
	.venv/bin/python -m bench.kafka.compare $(ARGS)

# What parts cost by themselves.
bench-micro: .venv/.built .venv/.requirements-dev ## measures parts by themselves
	.venv/bin/python -m pytest -s bench/micro

# One test at a time, for an idle machine: these fail if something else takes the CPU.
bench-latency: .venv/.built .venv/.requirements-dev ## checks upper bounds on latency and CPU time
	.venv/bin/python -m pytest bench/latency $(ARGS)

# The long form of a part of `make test-long`: the power is cut at very many moments; needs strace.
powercut: .venv/.built .venv/.requirements-dev ## cuts the power at many moments; CUTS=1500, needs strace
	REGATTA_CUTS=$(or $(CUTS),1500) .venv/bin/python -m pytest -s tests/faults/powercut $(ARGS)

# A Raft group under every fault, checked after every step. `make simulate SEED=4711` is one seed, and
# shows how it ends if it fails.
simulate: .venv/.built .venv/.requirements-dev ## a Raft group under faults; SEEDS=300, or SEED=4711 for one
	@.venv/bin/python -m tests.faults.simulation $(if $(SEED),--seed $(SEED)) \
	  --seeds $(or $(SEEDS),300) --steps $(or $(STEPS),5000) $(ARGS)

simulate-long: .venv/.built .venv/.requirements-dev ## the same for 10,000 seeds
	@.venv/bin/python -m tests.faults.simulation --seeds 10000 $(ARGS)

# Prints which seed and check finds each planted bug, and fails if one survives.
mutants: .venv/.built .venv/.requirements-dev ## checks that the tests of Raft, expiry and Kafka find each planted bug
	@.venv/bin/python -m tests.faults.mutants $(ARGS)

# Every HTTP/2 conformance case, beside nghttpd; says so and passes where there is neither h2spec nor Go.
h2spec: .venv/.built .venv/.requirements-dev ## every case of the HTTP/2 conformance suite; needs Go
	@test -e build/bin/h2spec || ! command -v go >/dev/null || \
	  GOBIN=$(CURDIR)/build/bin go install $(H2SPEC)
	.venv/bin/python -m tests.unit.base.http2.h2spec

# Clients in Go and Java with the official clients' settings, on three nodes, and each method and error by
# grpcurl. They are silent for a while, to see whether they stay connected.
clients: .venv/.built .venv/.requirements-dev ## calls nodes as clients in Go and Java do, and by grpcurl; IDLE=100s
	REGATTA_IDLE=$(or $(IDLE),100s) .venv/bin/python -m pytest -n0 -s tests/integration/other_clients $(ARGS)

# What each known attack on HTTP/2 costs a node.
abuse: .venv/.built .venv/.requirements-dev ## shows what each known attack on HTTP/2 costs
	.venv/bin/python -m tests.faults.abuse.table

# Every kind of attack at once on a node with 1 GiB of memory, beside a client that behaves;
# `make siege ARGS=--each` is one after the other, with a table.
siege: .venv/.built .venv/.requirements-dev ## attacks of every kind at once; SECONDS=600
	.venv/bin/python -m tests.faults.siege $(or $(SECONDS),600) $(ARGS)

# The largest request of every kind, and how long it holds the event loop and the data thread.
loop-held: .venv/.built .venv/.requirements-dev ## shows how long the largest requests hold up others
	.venv/bin/python -m tests.faults.loop_latency

# --- What the targets above stand on -------------------------------------------------------------

# Changed options of the compiler are otherwise not noticed.
FORCE = $(if $(filter setup.py tools/options.py,$?),--force)

# A .venv that was made in another place, or by a Python that is no longer there, is made anew.
ifneq ($(strip $(CHECKOUT)),$(strip $(shell cat .venv/.checkout 2>/dev/null)))
.PHONY: .venv/.checkout
endif
.venv/.checkout:
	@.ci/install-system-packages "$(PYTHON)"
	$(STEP) "Making .venv" $(PYTHON) -m venv --clear .venv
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

# The command .venv/bin/regatta and the package's metadata; the compiling is left to .venv/.compiled.
.venv/.installed: pyproject.toml .venv/.requirements
	$(STEP) "Installing the command regatta" env REGATTA_BUILD=none \
	  $(PIP) install --no-build-isolation --no-deps -e .
	@touch $@

.venv/.compiled: setup.py tools/options.py $(EXTENSIONS) third_party/.unpacked .venv/.requirements-build
	$(STEP) "Compiling: this takes a minute or two" $(SETUP) build_ext --inplace $(FORCE)
	@touch $@

.venv/.built: .venv/.compiled .venv/.installed
	@touch $@

# pip keeps one core busy for a while: what runs a node is installed while Cython is at work.
ifeq ($(filter-out run build,$(MAKECMDGOALS)),)
MAKEFLAGS += --jobs=2
endif

# Where they come from, and how they are patched, is in tools/sources.py: pip goes by it, too.
third_party/.unpacked: tools/sources.py tools/requirements/sources.txt $(shell find ext -name '*.patch') | .venv/.requirements-build
	$(STEP) "Fetching the sources of LMDB and nghttp2" .venv/bin/python -m tools.sources
	@touch $@

# --- For those who change Regatta ----------------------------------------------------------------

# The generated modules are committed, so that no build needs a protobuf compiler.
proto: .venv/.requirements-dev ## generates regatta/pb from proto/, and the client's messages
	$(call GENERATE,.,$(CLIENT))

# To $(1)/regatta/pb and $(2)/regatta_client/pb.
define GENERATE
	$(PROTOC) --python_out=$(1) --pyi_out=$(1) $(PROTOS)
	@for name in $(foreach name,$(CLIENT_MESSAGES),$(name)_pb2.py $(name)_pb2.pyi); do \
	  sed 's/regatta\.pb/regatta_client.pb/g' $(1)/regatta/pb/$$name >$(2)/regatta_client/pb/$$name || exit 1; done
endef

python-client: .venv/.requirements-dev ## generates the blocking Python client from the one for asyncio
	.venv/bin/python $(CLIENT)/make_blocking.py

# As they lie in /usr/share; completion is also printed by `regatta completion`.
share: .venv/.built .venv/.requirements-dev ## makes manual pages and completion scripts in build/share
	@rm -rf build/share
	.venv/bin/python tools/share.py build/share

# Go reads it with the types of Grafana's makers.
dashboard: .venv/.built ## generates deploy/grafana/regatta.json; needs Go
	.venv/bin/python tools/dashboard.py >deploy/grafana/regatta.json
	go run -C tools/dashboard_check . $(CURDIR)/deploy/grafana/regatta.json

openapi: .venv/.built ## generates docs/openapi/regatta.json
	.venv/bin/python tools/openapi.py >docs/openapi/regatta.json

verify-proto: .venv/.requirements-dev ## checks that all generated messages are up to date
	rm -rf build/proto && mkdir -p build/proto/regatta_client/pb
	$(call GENERATE,build/proto,build/proto)
	@for file in build/proto/regatta/pb/*; do diff -u "regatta/pb/$${file##*/}" "$$file" || exit 1; done
	@for file in build/proto/regatta_client/pb/*; do \
	  diff -u "$(CLIENT)/regatta_client/pb/$${file##*/}" "$$file" || exit 1; done

# Pins what requirements*.in ask for to the newest versions there are, for every Python from 3.11 on, with
# the hashes of all files of a version: pip refuses any other.
PIN = build/lock/bin/uv pip compile -q --universal --python-version 3.11 --generate-hashes --no-annotate \
  --custom-compile-command "make lock"
lock: ## pins the newest versions of all packages; UPGRADE= keeps those that are pinned
	$(PYTHON) -m venv --clear build/lock
	build/lock/bin/pip install -q uv
	$(PIN) $(UPGRADE) -o tools/requirements/runtime.txt tools/requirements/runtime.in
	$(PIN) $(UPGRADE) -o tools/requirements/build.txt tools/requirements/build.in
	$(PIN) $(UPGRADE) -o tools/requirements/dev.txt -c tools/requirements/runtime.txt -c tools/requirements/build.txt tools/requirements/*.in

# Tests in build/ its build in place of the one beside the sources; so do the tests' own processes.
PYTEST_OF = $(ELSEWHERE) PYTHONPATH=$(CURDIR)/build/$(1):$(CURDIR) \
  REGATTA_TESTED=$(CURDIR)/build/$(1) .venv/bin/python $(2) -m pytest -o pythonpath="build/$(1) ."

# A build of its own, far slower, that tells which lines of Python and Cython the tests reach.
coverage: .venv/.built .venv/.requirements-dev ## shows which lines the tests reach
	REGATTA_BUILD=coverage $(SETUP) build --build-lib build/coverage --build-temp build/coverage-objects
	COVERAGE_CORE=ctrace $(call PYTEST_OF,coverage,-m coverage run) $(ARGS)
	.venv/bin/python -m coverage report

# A build of its own, watched for faults of memory and arithmetic in C; what is found ends the
# process. Tests that start a whole daemon do not fit: that would be watched too.
SANITIZED = PYTHONMALLOC=malloc ASAN_OPTIONS=detect_leaks=0 UBSAN_OPTIONS=print_stacktrace=1 \
  LD_PRELOAD="$$(cc -print-file-name=libasan.so) $$(cc -print-file-name=libubsan.so)"
SANITIZED_TESTS := tests/unit/base/wire tests/unit/base/http2 tests/unit/raft tests/unit/storage tests/unit/tables/kv tests/unit/cluster/replica \
  tests/integration/python_client/test_calls.py tests/unit/server/api --ignore=tests/unit/server/api/test_sockets.py
SANITIZED_TESTS_SHORT := tests/unit/base/wire tests/unit/base/http2 tests/unit/raft --ignore=tests/unit/raft/conformance \
  tests/unit/storage/test_state_machine.py \
  tests/unit/storage/test_journal.py tests/unit/storage/test_replay.py tests/unit/tables/kv/test_read.py \
  tests/integration/python_client/test_calls.py

build/.sanitized: setup.py tools/options.py $(EXTENSIONS) $(shell find regatta $(CLIENT) -name '*.py') .venv/.built
	$(STEP) "Compiling with sanitizers: this takes a few minutes" env REGATTA_BUILD=sanitize $(SETUP) build $(FORCE) \
	  --build-lib build/sanitize --build-temp build/sanitize-objects
	@touch $@

sanitize: build/.sanitized .venv/.requirements-dev ## tests with the sanitizers for memory and arithmetic
	$(SANITIZED) $(call PYTEST_OF,sanitize) $(TOGETHER) $(or $(ARGS),$(SANITIZED_TESTS))

# These don't wait: more of them at once would only import everything more often.
sanitize-short: build/.sanitized .venv/.requirements-dev ## the quick part of that
	$(SANITIZED) $(call PYTEST_OF,sanitize) $(TOGETHER) -n2 $(SANITIZED_TESTS_SHORT)

# Inputs by the million, each made from its number, on the build with sanitizers. TARGET is http2,
# range, write, txn, command, json, raft, snappy, kafka-batch, lookup, pages, journal, peer, piece,
# replicated, authorization, files, keys, client or answers; all of them if it is not given. One input
# by itself: `make fuzz INPUTS=1 FIRST=4711`.
fuzz: build/.sanitized .venv/.requirements-dev ## feeds random input to the build with sanitizers; INPUTS=20000, TARGET=name
	$(SANITIZED) $(ELSEWHERE) PYTHONPATH=$(CURDIR)/build/sanitize:$(CURDIR) .venv/bin/python \
	  -m tests.fuzz $(TARGET) --inputs $(or $(INPUTS),20000) --first $(or $(FIRST),0) $(ARGS)

# Clients of every kind at once, good and bad, on a daemon; fails if it answers wrong or grows.
soak: .venv/.built .venv/.requirements-dev ## everything at once on a daemon, which must not grow; SECONDS=120
	.venv/bin/python -m tests.faults.soak $(or $(SECONDS),120) $(ARGS)

# The same for three nodes, of which one is stopped, killed and emptied meanwhile.
soak-cluster: .venv/.built .venv/.requirements-dev ## everything at once on a cluster, which must not grow; SECONDS=120
	.venv/bin/python -m tests.faults.soak.cluster $(or $(SECONDS),120) $(ARGS)

# Many thousand random operations and some hundred restarts, held to a model; takes half an hour.
model: .venv/.built .venv/.requirements-dev ## random operations and restarts held to a model; half an hour
	REGATTA_MODEL_EXAMPLES=500 .venv/bin/python -m pytest -s tests/integration/daemon/test_kv_model.py $(ARGS)

# Clusters that are killed, paused and cut apart while clients write and read; what those see is held to
# what one machine could have answered.
nemesis: .venv/.built .venv/.requirements-dev ## clusters under faults, checked for linearizability; RUNS=10, SECONDS=60
	@.venv/bin/python -m tests.faults.nemesis --runs=$(or $(RUNS),10) --seconds=$(or $(SECONDS),60) $(ARGS)

# Each event by itself, with a table of how long writes and reads had no answer; needs Prometheus.
bad-days: .venv/.built .venv/.requirements-dev ## what clients, operators and alerts see on a cluster's bad days
	@.venv/bin/python -m tests.faults.nemesis.incidents $(ARGS)

# Coloured HTML of the C that Cython makes, in build/cython-html.
annotate: .venv/.built ## shows where Cython calls into Python
	REGATTA_ANNOTATE=1 $(SETUP) --version

# The wheel takes what `make build` has compiled. auditwheel strips it, and names the systems that it is for.
dist: share ## makes the source archive and the wheels in dist/
	@rm -rf dist build/dist && mkdir dist
	$(STEP) "Building the packages" .venv/bin/python -m build --no-isolation --sdist --wheel --outdir build/dist
	$(STEP) "Building the client's packages" env PYTHONPATH=$(CLIENT) \
	  .venv/bin/python -m tools.client_wheels build/dist
	@mv build/dist/*-any.whl dist
	$(STEP) "Naming the wheels" env PATH="$(CURDIR)/.venv/bin:$$PATH" \
	  auditwheel repair --strip --wheel-dir dist build/dist/*.whl
	@mv build/dist/*.tar.gz dist
	@ls -sh1 dist

# The wheel and all that it needs, as pinned; for the version of Python that has made it.
pyz: dist ## makes dist/regatta.pyz as well: the whole of it in one file
	@rm -rf build/pyz
	$(STEP) "Collecting what it needs" $(PIP) install --target build/pyz -r tools/requirements/runtime.txt
	$(STEP) "Packing dist/regatta.pyz" sh -c '$(PIP) install --target build/pyz --no-deps dist/regatta_kv-*.whl && \
	  .venv/bin/shiv --compressed --site-packages build/pyz --console-script regatta --output-file dist/regatta.pyz \
	  --python "/usr/bin/env $(notdir $(shell readlink -f .venv/bin/python))"'
	@ls -sh1 dist/regatta.pyz

# Each way to install it, in new environments; two of them compile everything.
installs: .venv/.built .venv/.requirements-dev ## installs it in every way, and has each node serve
	@test -e dist/regatta.pyz || $(MAKE) pyz
	REGATTA_INSTALLS=all .venv/bin/python -m pytest -n2 tests/integration/daemon/test_packages.py $(ARGS)

# Only what is committed is installed from the clone.
installs-short: ## installs it from this clone, as pip does
	$(MAKE) installs ARGS="-k clone"

# Builds earlier releases from the git history, once. REGATTA_RELEASES names a folder that already has
# built checkouts, named by commit. REGATTA_PROGRAM names a program to test instead of this checkout.
upgrades: .venv/.built .venv/.requirements-dev ## tests upgrades from earlier releases, mixed clusters and downgrades
	.venv/bin/python -m tests.integration.upgrade.releases
	REGATTA_UPGRADES=all .venv/bin/python -m pytest $(TOGETHER) tests/integration/upgrade $(ARGS)

clean: ## removes what was built
	rm -rf build dist *.egg-info $(CLIENT)/build $(CLIENT)/*.egg-info .venv/.compiled .venv/.installed
	rm -rf .mypy_cache .pytest_cache .ruff_cache .hypothesis .benchmarks .coverage
	find regatta ext $(CLIENT) -name '*.so' -delete -o -name '*.c' -delete
	find ext -name '*.html' -delete
	find . -name __pycache__ -not -path './.venv/*' -prune -exec rm -rf {} +

distclean: clean ## removes what was installed and fetched, too
	rm -rf .venv third_party
