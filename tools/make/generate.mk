# Generated files. They are committed, so that a build needs none of the generators.

PROTOC := .venv/bin/python -m grpc_tools.protoc -Iproto
PROTOS := $(wildcard proto/regatta/pb/*.proto proto/regatta/etcd/pb/*.proto)
# The Python client works without the server, so it has its own copy of the messages that it needs.
CLIENT_MESSAGES := maintenance mvcc regatta replication
UPGRADE ?= --upgrade

proto: .venv/.requirements-dev ## generate regatta/pb and the client's messages from proto/
	$(call GENERATE,.,$(CLIENT))

# Writes to $(1)/regatta/pb and $(2)/regatta_client/pb.
define GENERATE
	$(PROTOC) --python_out=$(1) --pyi_out=$(1) $(PROTOS)
	@for name in $(foreach name,$(CLIENT_MESSAGES),$(name)_pb2.py $(name)_pb2.pyi); do \
	  sed 's/regatta\.pb/regatta_client.pb/g' $(1)/regatta/pb/$$name >$(2)/regatta_client/pb/$$name || exit 1; done
endef

verify-proto: .venv/.requirements-dev ## check that the generated messages are up to date
	rm -rf build/proto && mkdir -p build/proto/regatta_client/pb
	$(call GENERATE,build/proto,build/proto)
	@for file in build/proto/regatta/pb/* build/proto/regatta/etcd/pb/*; do \
	  diff -u "$${file#build/proto/}" "$$file" || exit 1; done
	@for file in build/proto/regatta_client/pb/*; do \
	  diff -u "$(CLIENT)/regatta_client/pb/$${file##*/}" "$$file" || exit 1; done

python-client: .venv/.requirements-dev ## generate the blocking Python client from the asyncio client
	.venv/bin/python $(CLIENT)/make_blocking.py

dashboard: .venv/.built ## generate deploy/grafana/regatta.json, and validate it; needs Go
	.venv/bin/python tools/dashboard.py >deploy/grafana/regatta.json
	go run -C tools/dashboard_check . $(CURDIR)/deploy/grafana/regatta.json

openapi: $(DEV) ## generate docs/openapi/regatta.json
	.venv/bin/python -m tools.openapi >docs/openapi/regatta.json

chart: .venv/.checkout ## draw docs/images/performance.svg from the results in docs/performance.md
	.venv/bin/python -m tools.chart >docs/images/performance.svg

# Schemathesis has its own environment, so that its many dependencies do not constrain ours.
build/schemathesis/.installed: tools/requirements/schemathesis.txt | .venv/.checkout
	$(STEP) "Creating build/schemathesis" .venv/bin/python -m venv --clear $(@D)
	$(STEP) "Installing Schemathesis" $(@D)/bin/python -m pip --disable-pip-version-check -q install -r $<
	@touch $@

fuzz-openapi: $(DEV) build/schemathesis/.installed ## check a node against docs/openapi with Schemathesis; ARGS="--seed=2"
	.venv/bin/python -m testing.openapi_fuzzing.run build/schemathesis/bin/schemathesis $(ARGS)

# Pins tools/requirements/*.in for Python 3.11 and newer, with the hashes of all files of a version.
PIN = build/lock/bin/uv pip compile -q --universal --python-version 3.11 --generate-hashes --no-annotate \
  --custom-compile-command "make lock"
lock: ## pin the newest versions of all packages; UPGRADE= keeps the pinned versions
	$(PYTHON) -m venv --clear build/lock
	build/lock/bin/pip install -q uv
	$(PIN) $(UPGRADE) -o tools/requirements/runtime.txt tools/requirements/runtime.in
	$(PIN) $(UPGRADE) -o tools/requirements/build.txt tools/requirements/build.in
	$(PIN) $(UPGRADE) -o tools/requirements/dev.txt -c tools/requirements/runtime.txt -c tools/requirements/build.txt \
	  tools/requirements/build.in tools/requirements/dev.in tools/requirements/runtime.in
	$(PIN) $(UPGRADE) -o tools/requirements/image.txt -c tools/requirements/dev.txt --all-extras pyproject.toml
	$(PIN) $(UPGRADE) -o tools/requirements/schemathesis.txt tools/requirements/schemathesis.in
	$(PIN) $(UPGRADE) -o tools/requirements/parquet-writers.txt tools/requirements/parquet-writers.in
