# `make run` runs the default experiment, and `make test` is the CI gate. Both first install what is
# missing. ARGS are passed to kafka-chaos.

PYTHON ?= python3
ARGS ?=
# The gate uses a fixed seed, so that every change gets the same test.
SEED ?= 7
# Worker processes of `spark`, each with its own JVM; 0 runs the tests in pytest's own process.
SPARK_WORKERS ?= 2
# Likewise for `unit`. Each worker collects all of its tests.
UNIT_WORKERS ?= 2
# The versions of the Python packages. `make lock` updates them, and LOCK= installs the newest.
LOCK ?= constraints.txt
OLD_KAFKA := 0.10.2.2
# Chromium starts as root only without its sandbox.
SCREENSHOT = chromium --headless $(if $(filter 0,$(shell id -u)),--no-sandbox) --hide-scrollbars --window-size=1280,1000 --screenshot

VENV := .venv
BIN := $(VENV)/bin
INSTALLED := $(VENV)/.installed
TIMED := $(BIN)/python -m pytest -p tests.cpu_time
RECORDED := $(BIN)/python -m pytest -p tests.night.plugin -m nightly --verbose --durations=12
BACKGROUND := $(BIN)/python -m tests.background
# Limits the wait for a package index. macOS has no `timeout`.
LIMIT := $(shell command -v timeout >/dev/null 2>&1 && echo timeout 1800)
# Keeps the output of parallel targets apart. macOS's make 3.81 lacks it.
sync = $(if $(filter output-sync,$(.FEATURES)),--output-sync=$(1))
# Tests start hundreds of processes; without cached bytecode, each would compile its imports.
export PYTHONDONTWRITEBYTECODE :=

.PHONY: run test quick night-test guest-test hosts-test kubernetes-test checker-cases lock definitions lint images unit clients spark suites gate-spark gate-unit gate-clusters pages docs gallery doctor clean ready
.DELETE_ON_ERROR:

run: ready
	@$(BIN)/kafka-chaos run $(ARGS)

# Three jobs run at once. The tests of clients and clusters depend on timing and mostly wait, so
# they have priority. Spark is one process and comes next. The unit tests fill both cores at the end.
test: $(INSTALLED)
	@$(MAKE) --no-print-directory --jobs $(call sync,target) gate-spark gate-unit gate-clusters

gate-spark:
	@$(BACKGROUND) 5 $(MAKE) --no-print-directory spark SPARK_WORKERS=0

gate-unit:
	@$(BACKGROUND) 10 $(MAKE) --no-print-directory --jobs=1 lint unit

# The output of the suites is shown at once, and that of any other target when it ends.
gate-clusters: ready clients
	@$(MAKE) --no-print-directory $(call sync,none) suites

# For development: no Docker, and one Spark job that covers every checker.
quick: $(INSTALLED)
	@$(MAKE) --no-print-directory --jobs=3 $(call sync,target) lint unit checker-cases

# The tests outside the gate, the most urgent first: make night-test BUDGET=1h SUBJECT=mirror
night-test: images definitions
	@exec $(BIN)/python -m tests.night --budget '$(BUDGET)' --subject '$(SUBJECT)'

# Not in night-test: it needs root and apt, and emulates a whole machine.
guest-test: ready
	@echo "== the fault agent on a QEMU guest with systemd, cgroup v2 and AppArmor"
	@$(RECORDED) --capture=no tests/guest

# Not in night-test: it needs root, apt and micromamba. HOSTS selects: make hosts-test HOSTS='dind or podman'
hosts-test: ready
	@echo "== runs on five kinds of engine"
	@$(RECORDED) -k '$(HOSTS)' tests/hosts

# Not in night-test: it needs root, apt, micromamba and cgroup v1. TESTS selects: make kubernetes-test TESTS=cron
kubernetes-test: ready
	@echo "== runs on three Kubernetes nodes"
	@$(RECORDED) -k '$(TESTS)' tests/kubernetes

# Tests use no network, so Kafka's message definitions are downloaded first.
definitions: $(INSTALLED)
	@$(BIN)/python -c 'from harness.provision.message_definitions import codec; codec()'

unit: definitions
	@echo "== unit tests"
	@$(TIMED) --quiet --numprocesses=$(UNIT_WORKERS) --dist=worksteal tests/unit

# These mostly wait for librdkafka, so more workers than cores help.
clients: $(INSTALLED)
	@echo "== clients, against librdkafka's mock cluster"
	@$(TIMED) --quiet --numprocesses=4 --dist=worksteal tests/clients

# Each worker has one session. A file stays with its worker, and the slowest files are listed first.
spark: $(INSTALLED)
	@echo "== Spark tests"
	@$(TIMED) --quiet --numprocesses=$(SPARK_WORKERS) --dist=loadfile --no-loadscope-reorder tests/spark

checker-cases: $(INSTALLED)
	@echo "== every checker on every test case"
	@$(BIN)/pytest --quiet tests/spark/test_stories.py

suites: $(INSTALLED)
	@echo "== suites: real clusters, real faults"
	@$(TIMED) --durations=12 --chaos-seed=$(SEED) tests/suites

lint: $(INSTALLED)
	@echo "== style, import direction, types"
	@$(BIN)/ruff check
	@$(BIN)/ruff format --check
	@$(BIN)/lint-imports
	@$(BIN)/mypy

# The generated pages. Tests check that they are up to date.
pages: $(INSTALLED)
	@$(BIN)/python -m kafka_chaos.configuration.fault_reference docs/reference/faults.md
	@$(BIN)/python -m kafka_chaos.configuration.fault_reference docs/reference/failpoints.md
	@$(BIN)/python -m verifiers.checks.contracts docs/reference/contracts.md
	@$(BIN)/python -m verifiers.checks.frame_reference docs/reference/frames.md
	@$(BIN)/python -m kafka_chaos.cli.settings_reference docs

# The manual as a site with search, in build/site. It needs no network to be read.
docs: $(INSTALLED)
	@$(LIMIT) $(BIN)/python -m pip install --quiet $(if $(LOCK),--constraint $(LOCK)) --group docs
	@$(BIN)/sphinx-build --quiet --fail-on-warning --fresh-env --conf-dir docs --doctree-dir build/doctrees . build/site
	@echo "Open build/site/index.html."

# The sample reports, each from a real run. Takes about ten minutes; the screenshot needs Chromium.
gallery: ready
	@rm -rf build/gallery
	@$(call sample_report,loss-with-acks-1,run leader_cut_and_kill --acks 1 --seed 11)
	@$(call sample_report,kip-101,claims run kip101-hw-truncation-loss --kafka $(OLD_KAFKA))
	@$(call sample_report,divergence,claims run kip101-divergence --kafka $(OLD_KAFKA))
	@$(call sample_report,application,run --app '$(BIN)/python examples/billing/billing.py --auto-commit' --app-input orders --app-output invoices --seed 1)
	@$(call sample_report,green,run --seed 7)
	@$(call sample_report,unknown,run --faults partition --hold 1s-2s --rate 1 --producers 1 --duration 30s --seed 3)
	@cd build/gallery && PATH="$(CURDIR)/$(BIN):$$PATH" python ../../docs/record.py ../../docs/run.svg \
	  kafka-chaos run leader_cut_and_kill --acks 1 --seed 11
	@$(SCREENSHOT)=docs/report.png "file://$(CURDIR)/docs/results/gallery/application.html"

# Copies the report of the store's only run, whatever its verdict.
define sample_report
echo "== $(1)"; $(BIN)/kafka-chaos $(2) --store build/gallery/$(1) || true; \
  find build/gallery/$(1) -name report.html -exec cp {} docs/results/gallery/$(1).html \;
endef

# One file for all supported versions of Python. It names no package index.
lock: | $(BIN)/python
	@$(LIMIT) $(BIN)/python -m pip install --quiet uv
	@$(LIMIT) $(BIN)/uv pip compile --quiet --system-certs --upgrade --universal --python-version 3.11 --no-annotate \
	  --custom-compile-command 'make lock' --all-extras --group dev --group docs pyproject.toml --output-file constraints.txt

doctor: $(INSTALLED)
	@$(BIN)/kafka-chaos doctor --fix $(ARGS)

# `images` also builds the image of the old Kafka version that the suites use.
images: DOCTOR_FLAGS := --kafka $(OLD_KAFKA)
ready images: $(INSTALLED)
	@echo "== checking requirements: engine, images, agent, Java, Spark"
	@$(BIN)/kafka-chaos doctor --fix --quick $(DOCTOR_FLAGS)

# Removes leftover containers and tool caches. Run folders and the environment are kept.
clean:
	@if [ -x $(BIN)/kafka-chaos ]; then $(BIN)/kafka-chaos clean --all; fi
	@rm -rf build dist .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache
	@rm -rf spark-warehouse metastore_db derby.log

$(BIN)/python:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' \
	  || { echo "Python 3.11 or later is needed: select one with make PYTHON=…" >&2; exit 1; }
	@echo "== a virtual environment in $(VENV)"
	@# Debian packages ensurepip separately.
	@if ! $(PYTHON) -c 'import ensurepip' 2>/dev/null; then \
	  if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
	    echo "== installing python3-venv"; \
	    $(LIMIT) apt-get update -q && DEBIAN_FRONTEND=noninteractive \
	      $(LIMIT) apt-get install -y -q --no-remove --no-install-recommends python3-venv; \
	  else \
	    echo "Python cannot create virtual environments: apt-get install python3-venv" >&2; exit 1; \
	  fi; \
	fi
	@rm -rf $(VENV)
	@$(PYTHON) -m venv $(VENV)

# Dependency groups need pip 25.1. Most installed modules are never imported, so pip compiles none.
$(INSTALLED): pyproject.toml $(LOCK) | $(BIN)/python
	@echo "== Python packages (a minute the first time)"
	@$(LIMIT) $(BIN)/python -m pip install --quiet --upgrade 'pip>=25.1'
	@$(LIMIT) $(BIN)/python -m pip install --quiet --no-compile --editable . --group dev $(LOCK:%=--constraint %)
	@touch $@
