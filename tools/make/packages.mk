# Packages, tests of their installation, and examples.

share: $(DEV) ## generate manual pages and completion scripts in build/share
	@rm -rf build/share
	.venv/bin/python tools/share.py build/share

# The file works only with the version of Python that built it.
pyz: dist ## build dist/regatta.pyz, a single file with all dependencies
	@rm -rf build/pyz
	$(STEP) "Collecting the dependencies" $(PIP) install --target build/pyz -r tools/requirements/runtime.txt
	$(STEP) "Packing dist/regatta.pyz" sh -c '$(PIP) install --target build/pyz --no-deps dist/regatta_kv-*.whl && \
	  .venv/bin/shiv --compressed --site-packages build/pyz --console-script regatta --output-file dist/regatta.pyz \
	  --python "/usr/bin/env $(notdir $(shell readlink -f .venv/bin/python))"'
	@ls -sh1 dist/regatta.pyz

installs: $(DEV) ## test every installation method in a new environment
	@test -e dist/regatta.pyz || $(MAKE) pyz
	REGATTA_INSTALLS=all .venv/bin/python -m pytest -n2 tests/integration/daemon/test_packages.py $(ARGS)

# This installs only what is committed.
installs-short: ## test only the installation from this clone by pip
	$(MAKE) installs ARGS="-k clone"

distclean: clean ## remove the build output, .venv and third_party
	rm -rf .venv third_party

run-client: .venv/.built ## write four keys to the node of `make run`, and read them back
	@.venv/bin/python docs/examples/client.py $(ARGS)
