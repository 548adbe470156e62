# Tests of the etcd-compatible API. They need etcd 3.7, on PATH or in the variable ETCD.

etcd-differential: $(DEV) ## send the same random calls to etcd and Regatta; CALLS=100000, SEED=1
	@.venv/bin/python -m tests.integration.etcd.differential --calls=$(or $(CALLS),100000) --seed=$(or $(SEED),1) $(ARGS)
