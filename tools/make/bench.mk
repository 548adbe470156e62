# Benchmarks; bench/README.md describes them.

# ARGS="--go-regatta=PROGRAM" adds that peer; names in ARGS select benchmarks.
bench-manual: $(DEV) ## run the benchmarks of docs/performance.md; needs an idle machine and `make test-programs`
	.venv/bin/python -m bench.manual $(ARGS)

# Needs two cores and the OpenSSL headers. ARGS="--server=NAME,URL,CERTIFICATE" adds another server.
bench-load: $(DEV) ## compare reads and writes with a plain Python server
	.venv/bin/python -m bench.load.table --runs=$(or $(RUNS),3) $(ARGS)

# Needs two cores and h2load. ARGS="--before=DIRECTORY" adds another built checkout.
bench-rest: $(DEV) ## compare REST with gRPC, nginx and etcd's JSON gateway
	.venv/bin/python -m bench.load.rest $(ARGS)

# Needs two cores and the OpenSSL headers. ARGS="--before=DIRECTORY --etcd=PROGRAM" adds comparisons.
bench-history: $(DEV) ## measure the cost of history, of reading the past and of rollbacks
	.venv/bin/python -m bench.history $(ARGS)

# Needs two cores, the OpenSSL headers and etcd: in build/bin or PATH, or ARGS="--etcd=PROGRAM".
bench-etcd: $(DEV) ## compare the etcd API with etcd
	.venv/bin/python -m bench.etcd $(ARGS)

# Needs fio, h2load, Java and Maven. ARGS="--before=DIRECTORY --go-regatta=PROGRAM" adds comparisons.
bench-isolation: $(DEV) ## measure reads of uncached data, and reads while the node is busy
	.venv/bin/python -m bench.isolation $(ARGS)

# Needs two cores, the OpenSSL headers and apt-cache. ARGS="--before=DIRECTORY" adds comparisons.
bench-sizes: $(DEV) ## measure the disk space of tables, and the cost of their compression
	.venv/bin/python -m bench.sizes $(ARGS)

bench-kafka: $(DEV) ## measure how fast tables catch up with raw and decoded topics; needs Java and Maven, 25 minutes
	.venv/bin/python -m bench.kafka.compare $(ARGS)
	.venv/bin/python -m bench.kafka.decoded $(ARGS)

# Needs 10 GB in TMPDIR. ARGS="--before=DIRECTORY" adds another built checkout; --rows=N sets the size.
bench-loading: $(DEV) ## measure regatta load and regatta dump, with 1 and 10 million rows
	.venv/bin/python -m bench.loading $(ARGS)

bench-micro: $(DEV) ## measure single components
	.venv/bin/python -m pytest -s bench/micro

bench-latency: $(DEV) ## check upper bounds on latency and CPU time; needs an idle machine
	.venv/bin/python -m pytest bench/latency $(ARGS)

annotate: .venv/.built ## show where Cython calls into Python, in build/cython-html
	REGATTA_ANNOTATE=1 $(SETUP) --version
