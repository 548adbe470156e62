# Test suites beyond `make test`; tests/README.md describes them.

H2SPEC := github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible

check: lint types test ## run lint, types and test

test-all: $(DEV) ## run the tests of test and test-long together, without long-checks
	.venv/bin/python -m pytest $(TOGETHER) $(ARGS)

# The compiler prints a path if it has the library, and otherwise the bare name.
HAS_SANITIZERS = $(and $(wildcard $(shell cc -print-file-name=libasan.so)),$(wildcard $(shell cc -print-file-name=libubsan.so)))
long-checks: $(DEV) ## run the short forms of sanitize, fuzz, h2spec, simulate, history-model and both soaks
	$(MAKE) --jobs=2 --output-sync=target INPUTS=5000 $(if $(HAS_SANITIZERS),sanitize-short fuzz) h2spec simulate
	$(MAKE) --jobs=2 --output-sync=target SECONDS=45 soak soak-cluster
	$(MAKE) history-model RUNS=1
	$(if $(HAS_SANITIZERS),,@echo "!!! SKIPPED sanitize-short and fuzz: the compiler has no sanitizers" >&2)

conformance: $(DEV) ## compare the Raft core with recorded scenarios; DIR=directory
	@.venv/bin/python -m tests.unit.raft.conformance $(or $(DIR),tests/unit/raft/conformance/generated)

# Also runs nghttpd for comparison. Reports a skip if neither h2spec nor Go is installed.
h2spec: $(DEV) ## run the HTTP/2 conformance suite; needs Go
	@test -e build/bin/h2spec || ! command -v go >/dev/null || \
	  GOBIN=$(CURDIR)/build/bin go install $(H2SPEC)
	.venv/bin/python -m tests.unit.base.http2.h2spec

# The clients use the official clients' settings, and stay idle for a while to test keepalives.
clients: $(DEV) ## test with Go and Java clients and grpcurl; IDLE=100s
	REGATTA_IDLE=$(or $(IDLE),100s) .venv/bin/python -m pytest -n0 -s tests/integration/other_clients $(ARGS)

model: $(DEV) ## compare random operations and restarts with a model; half an hour
	REGATTA_MODEL_EXAMPLES=500 .venv/bin/python -m pytest -s tests/integration/daemon/test_kv_model.py $(ARGS)

# REGATTA_RELEASES names a directory with built checkouts, named by commit.
releases: $(DEV) ## build the earlier releases that tests run, once, from the git history
	.venv/bin/python -m tests.integration.upgrade.releases

# REGATTA_PROGRAM names a program to test instead of this checkout.
upgrades: releases ## test upgrades from earlier releases, mixed clusters and downgrades
	REGATTA_UPGRADES=all .venv/bin/python -m pytest $(TOGETHER) tests/integration/upgrade $(ARGS)

# --- Fault injection ------------------------------------------------------------------------------

faults: $(DEV) ## inject every disk fault, and print a table; needs root and strace
	REGATTA_DISK_FAULTS=all .venv/bin/python -m pytest tests/faults/disk $(ARGS)

bitflips: $(DEV) ## flip single bits in all files of a node; FLIPS=2000
	.venv/bin/python -m tests.faults.disk.bitflips --flips=$(or $(FLIPS),2000) $(ARGS)

wrecks: $(DEV) ## corrupt single fields of LMDB pages; FILES=500
	.venv/bin/python -m tests.faults.disk.page_corruption --files=$(or $(FILES),500) $(ARGS)

powercut: $(DEV) ## simulate power cuts at many moments; CUTS=1500, needs strace
	REGATTA_CUTS=$(or $(CUTS),1500) .venv/bin/python -m pytest -s tests/faults/powercut $(ARGS)

# Otherwise only the few tests with tables above 16 MiB would compress anything.
forced-compression: export REGATTA_TEST_COMPRESSES_ALL := 1
forced-compression: $(DEV) ## run the power-cut, bit-flip, upgrade and system tests with all values compressed
	$(MAKE) powercut CUTS=$(or $(CUTS),300)
	$(MAKE) bitflips FLIPS=$(or $(FLIPS),500)
	$(MAKE) upgrades
	$(MAKE) system-test SECONDS=$(or $(SECONDS),300)

kafka-faults: $(DEV) ## inject every broker fault, and print a table; needs Java and Maven
	REGATTA_KAFKA_FAULTS=all REGATTA_KAFKA_KILLS=$(or $(KILLS),50) \
	  .venv/bin/python -m pytest tests/integration/kafka/test_broker.py tests/integration/kafka/test_faults.py $(ARGS)

simulate: $(DEV) ## simulate a Raft group under faults; SEEDS=300, or SEED=4711 to trace one
	@.venv/bin/python -m tests.faults.simulation $(if $(SEED),--seed $(SEED)) \
	  --seeds $(or $(SEEDS),300) --steps $(or $(STEPS),5000) $(ARGS)

simulate-long: $(DEV) ## run the simulation for 10,000 seeds
	@.venv/bin/python -m tests.faults.simulation --seeds 10000 $(ARGS)

mutants: $(DEV) ## check that the Raft, expiry, Kafka and system tests detect every mutant
	@.venv/bin/python -m tests.faults.mutants $(ARGS)

SYSTEM_TEST = @.venv/bin/python -m tests.faults.system --shrink=120

system-test: $(DEV) ## check trees of clusters under faults against a model; SECONDS=600, FIRST=seed
	$(SYSTEM_TEST) --seconds=$(or $(SECONDS),600) $(if $(FIRST),--first=$(FIRST)) $(ARGS)

# Presets, which add some operations to every seed. ARGS=--daemons runs them in real time.
history-model: $(DEV) ## run the system test with reads of the history and rollbacks; RUNS=5 of 20 seeds, FIRST=100
	$(SYSTEM_TEST) --with=rewrite,read_history,list_changes,diff,watch_events,preview_rollback \
	  --first=$(or $(FIRST),100) --seeds=$$((20 * $(or $(RUNS),5))) $(ARGS)

nemesis: $(DEV) ## run the system test with kills, pauses and partitions; RUNS=10 of SECONDS=60
	$(SYSTEM_TEST) --with=txn,read,watch,lock,kill,pause,partition,bridge \
	  --first=$(or $(FIRST),0) --seconds=$$(($(or $(RUNS),10) * $(or $(SECONDS),60))) $(ARGS)

failovers: $(DEV) ## run the system test with switchovers, promotions and partitions; SEED=1
	$(SYSTEM_TEST) --with=switchover,promote,rewind,partition,read_lags,read_recent --first=$(or $(SEED),1) --seeds=50 $(ARGS)

switchovers: $(DEV) ## run the system test with switchovers and kills; SEED=1
	$(SYSTEM_TEST) --with=switchover,kill,put_many,list_changes --first=$(or $(SEED),1) --seeds=50 $(ARGS)

role-model: $(DEV) ## explore all orders of changes of role; ARGS="--changes=4 --promotions=1"
	@.venv/bin/python -m tests.unit.replication.roles.exploration $(ARGS)

bad-days: $(DEV) ## show what clients, commands and alerts report in each incident; needs Prometheus
	@.venv/bin/python -m tests.faults.availability.incidents $(ARGS)

abuse: $(DEV) ## measure the cost of each known HTTP/2 attack
	.venv/bin/python -m tests.faults.abuse.table

siege: $(DEV) ## run all attacks at once against 1 GiB of memory; SECONDS=600, ARGS=--each
	.venv/bin/python -m tests.faults.siege $(or $(SECONDS),600) $(ARGS)

loop-held: $(DEV) ## measure how long the largest requests block the event loop and the data thread
	.venv/bin/python -m tests.faults.loop_latency

soak: $(DEV) ## run a mixed load on a node, whose memory must not grow; SECONDS=120
	.venv/bin/python -m tests.faults.soak $(or $(SECONDS),120) $(ARGS)

soak-cluster: $(DEV) ## run a mixed load on a cluster while one node fails; SECONDS=120
	.venv/bin/python -m tests.faults.soak.cluster $(or $(SECONDS),120) $(ARGS)

# --- Instrumented builds --------------------------------------------------------------------------

# Keeps the current directory, and with it the release build, off the module search path.
ELSEWHERE := PYTHONSAFEPATH=1
# Runs pytest, and the processes that tests start, with a build in build/.
PYTEST_OF = $(ELSEWHERE) PYTHONPATH=$(CURDIR)/build/$(1):$(CURDIR) \
  REGATTA_TESTED=$(CURDIR)/build/$(1) .venv/bin/python $(2) -m pytest -o pythonpath="build/$(1) ."

coverage: $(DEV) ## report which lines of Python and Cython the tests reach; much slower
	REGATTA_BUILD=coverage $(SETUP) build --build-lib build/coverage --build-temp build/coverage-objects
	COVERAGE_CORE=ctrace $(call PYTEST_OF,coverage,-m coverage run) $(ARGS)
	.venv/bin/python -m coverage report

# AddressSanitizer and UBSan abort the process at the first error. Most tests that start a daemon are
# left out, because the daemon is instrumented, too. When a thread exits, AddressSanitizer would try
# to unmap the signal stack that Python's faulthandler has given it.
SANITIZED = PYTHONMALLOC=malloc ASAN_OPTIONS=detect_leaks=0:use_sigaltstack=0 UBSAN_OPTIONS=print_stacktrace=1 \
  LD_PRELOAD="$$(cc -print-file-name=libasan.so) $$(cc -print-file-name=libubsan.so)"
SANITIZED_TESTS := tests/unit/base/wire tests/unit/base/http1 tests/unit/base/http2 tests/unit/raft tests/unit/storage \
  tests/unit/tables tests/unit/replication/test_swap_copies.py tests/unit/cluster/replica \
  tests/integration/python_client/test_calls.py tests/unit/server/net/test_tls_transport.py \
  tests/unit/server/net/test_half_close.py \
  tests/integration/daemon/test_uncached.py tests/unit/server/api --ignore=tests/unit/server/api/test_sockets.py
SANITIZED_TESTS_SHORT := tests/unit/base/wire tests/unit/base/http1 tests/unit/base/http2 \
  tests/unit/raft --ignore=tests/unit/raft/conformance tests/unit/storage/test_state_machine.py \
  tests/unit/storage/test_journal.py tests/unit/storage/test_replay.py tests/unit/tables/kv/test_read.py \
  tests/integration/python_client/test_calls.py

build/.sanitized: $(BUILD_SCRIPTS) $(EXTENSIONS) $(shell find regatta $(CLIENT) -name '*.py') .venv/.built
	$(STEP) "Compiling with sanitizers: this takes a few minutes" env REGATTA_BUILD=sanitize $(SETUP) build $(FORCE) \
	  --build-lib build/sanitize --build-temp build/sanitize-objects
	@touch $@

sanitize: build/.sanitized .venv/.requirements-dev ## run tests with the address and undefined-behaviour sanitizers
	$(SANITIZED) $(call PYTEST_OF,sanitize) $(TOGETHER) $(or $(ARGS),$(SANITIZED_TESTS))

# These tests do not wait, so more workers would only repeat the imports.
sanitize-short: build/.sanitized .venv/.requirements-dev ## run the quick part of sanitize
	$(SANITIZED) $(call PYTEST_OF,sanitize) $(TOGETHER) -n2 $(SANITIZED_TESTS_SHORT)

# Each input is derived from its number: `make fuzz INPUTS=1 FIRST=4711` repeats one. TARGET is http2,
# http1, rest, range, write, txn, command, json, raft, snappy, kafka-batch, avro, decoding, lookup, pages, journal, peer,
# piece, replicated, compressed, authorization, files, keys, client, answers, etcd-command, etcd-call,
# etcd-read, etcd-watch or etcd-json; the default is all of them.
fuzz: build/.sanitized .venv/.requirements-dev ## feed random input to the sanitized build; INPUTS=20000, TARGET=name
	$(SANITIZED) $(ELSEWHERE) PYTHONPATH=$(CURDIR)/build/sanitize:$(CURDIR) .venv/bin/python \
	  -m tests.fuzz $(TARGET) --inputs $(or $(INPUTS),20000) --first $(or $(FIRST),0) $(ARGS)
