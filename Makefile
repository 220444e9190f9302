# An index of what can be done here; the work is in tools/, tests/ and benchmarks/.

# pytest keeps its rewritten tests: without them, every run takes 12 s of CPU more in each of its processes.
unexport PYTHONDONTWRITEBYTECODE

ARGS ?=
SECONDS ?= 30
DIR ?= .reference/raft-scenarios
PYTEST = -m pytest --numprocesses=4 --dist=loadfile -rfEs --durations=20
UNIT_TESTS = tests/unit --part=unit
# Between them they use every library that the product depends on.
LIBRARY_TESTS = $(addprefix tests/unit/, api/ops/test_app.py api/gateway state/auth server/metrics embed/discovery \
	storage/backend/test_backend.py storage/wal/test_record.py transport/tls transport/http1/test_server.py \
	embed/test_self_signed.py embed/settings/test_config_file.py transport/test_http2_client.py \
	pb state/request cli/common/test_printers.py client/rpc/test_outages.py) \
	$(addprefix tests/compat/, monitoring/test_ops_real.py monitoring/test_slow_log_real.py \
	api/test_gateway_streams_real.py::test_web_sockets)
V3_TESTS = $(addprefix tests/compat/, api/test_random_operations.py api/test_watch_real.py api/test_lease_real.py \
	api/test_lock_election_real.py api/test_errors_real.py api/test_limits_real.py \
	security/test_auth_real.py security/test_auth_matrix_real.py etcdctl/test_real_etcdctl_on_ours.py)

.PHONY: help help-all run build unit test check dev format coverage test-rest test-programs test-lowest test-windows test-all browser scenarios step sim models power sizes neighbours compare program-faults attacks bench sweep v2-compare proxy-compare newer robustness kubernetes kubernetes-storage gate docs screenshots wheels wheel-test deploy-test setup

LIST_TARGETS = awk -F ' *\#\# ' '/^\#\#\# / { print "\n" substr($$0, 5) } /^[a-z0-9-]+:.* \#\# / { sub(":.*", "", $$1); printf "make %-15s %s\n", $$1, $$2 }'

help:
	@sed '/^### More tests/,$$d' Makefile | $(LIST_TARGETS)
	@printf '\nmake %-15s %s\n' help-all 'also the other tests, long runs, benchmarks and publishing'

help-all:
	@$(LIST_TARGETS) Makefile

### Getting started

run: setup            ## start a member on 127.0.0.1:2379 (its data in ./default.etcd); ARGS="--name x" adds flags
	exec .venv/bin/etcd $(ARGS)

build:                ## compile the hot modules, for a member about twice as fast: two minutes on two cores
	@ETCDKIT_PURE=0 tools/setup.sh run

unit: dev             ## the unit tests that start no members or clusters: a minute on two cores
	.venv/bin/python $(PYTEST) tests/tidy $(UNIT_TESTS) $(ARGS)

test: dev             ## every package, the comparison with upstream, crashes, the simulator: 2 minutes on two cores
	ETCDKIT_MUST_HAVE="$$(tools/clients.sh quick)" .venv/bin/python $(PYTEST) --numprocesses=3 --part=quick --no-loadscope-reorder $(ARGS)

check: dev            ## style, types, import layers, generated code
	.venv/bin/ruff check .
	.venv/bin/ruff format --check .
	.venv/bin/mypy
	.venv/bin/python tools/check_docs_types.py
	.venv/bin/lint-imports
	.venv/bin/python tools/generate_pb.py --check
	.venv/bin/python tools/generate_sync_client.py --check

### While you edit

dev:                  ## build what changed, and install what tests need; ETCDKIT_PURE=1 compiles nothing from then on
	@tools/setup.sh dev

format: .venv/bin/ruff ## sort imports and format the code
	.venv/bin/ruff check --select I --fix .
	.venv/bin/ruff format .

coverage:             ## the lines that `make test` does not reach, or the tests in ARGS; turns ETCDKIT_PURE=1 on
	@ETCDKIT_PURE=1 tools/setup.sh dev
	.venv/bin/python tools/environment.py coverage
	-build/env-coverage/bin/python $(PYTEST) $(or $(ARGS),--part=quick)
	build/env-coverage/bin/python -m coverage combine --quiet
	build/env-coverage/bin/python -m coverage report

### More tests; CI runs the first after `make check` and `make test`

# These tests wait for timers most of the time, so two cores can serve many of them.
test-rest: test-programs ## the tests marked slow, and what `make test` skipped; ARGS=--full adds long variants
	ETCDKIT_MUST_HAVE="$$(tools/clients.sh rest $(if $(filter --full,$(ARGS)),benchmark))" .venv/bin/python $(PYTEST) --numprocesses=8 --part=rest --no-loadscope-reorder $(ARGS)

test-programs: dev    ## set up what test-rest needs: upstream etcd 3.5, 3.6 and 3.7, the last release, other clients
	tools/clients.sh rest >/dev/null
	.venv/bin/python -m tools.releases previous

test-lowest: dev      ## the tests that use libraries, with the lowest version of each that pyproject.toml allows
	.venv/bin/python tools/environment.py lowest
	build/env-lowest/bin/python $(PYTEST) $(LIBRARY_TESTS) $(ARGS)

test-windows: dev     ## the client and etcdctl on a Windows Python under wine; needs micromamba
	@tools/test_windows.sh

test-all:             ## test, then test-rest
	$(MAKE) test
	$(MAKE) test-rest

browser: dev          ## the dashboard in Chromium, each view and action, on etcdkit and upstream: 5 minutes
	.venv/bin/python -m pytest tests/e2e/dashboard $(ARGS)

scenarios: dev        ## replay the raft scenario files below DIR (default: those of etcd-io/raft, which test-rest fetches)
	.venv/bin/python tools/scenarios.py $(DIR)

### Long runs with faults

step: dev             ## the long form of one step in tools/gate_steps.py: ARGS=campaign, ARGS="soak ETCDKIT_SOAK_MINUTES=5"
	@.venv/bin/python -m tools.gate --step $(ARGS)

sim: dev              ## clusters in virtual time, SEEDS of them (default 1000, about 10 minutes) from FIRST on: sim/README.md
	.venv/bin/python -m sim --seeds $${SEEDS:-1000} --first $${FIRST:-0}

models: dev           ## check the models of Raft, reads and leases with Spin: about 3 minutes; ARGS=leases for one
	@tools/clients.sh spin >/dev/null
	.venv/bin/python tools/models.py $(ARGS)

power: dev            ## as root: real power cuts, 1,000 under load and two at each sync and rename; ARGS=--help for fewer
	.venv/bin/python -m tests.power $(ARGS)

sizes: dev            ## as root: three members under each size of docs/deploy/production.md; ARGS="-k small" for one
	ETCDKIT_SIZES=1 .venv/bin/python -m pytest -s -rs tests/soak/test_sizes.py $(ARGS)

neighbours: dev       ## as root: a client beside fast, slow and hung ones, on members with 512 MiB; ARGS=proxy for fewer; needs Go
	@tools/build_etcd.sh 3.7.5
	.venv/bin/python -m benchmarks.neighbours $(ARGS)

compare: dev          ## the same faults on the PREVIOUS release and on the checkout, which may not be worse; ARGS=leader for fewer
	.venv/bin/python -m tests.compare --previous=$(PREVIOUS) --candidate=$(CANDIDATE) $(ARGS)

program-faults: dev   ## Patroni, jetcd, Go's and Node's clients through faults, here and on upstream; ARGS=jetcd for fewer
	@tools/clients.sh etcd-3.5.37 etcd-3.7.5 postgresql java >/dev/null
	.venv/bin/python -m tests.programs --candidate=$(CANDIDATE) $(ARGS)

attacks: dev          ## hostile clients against a cluster, SECONDS each (default 30, about 25 minutes; needs an idle machine)
	.venv/bin/python -m tests.e2e.attacks --seconds $(SECONDS) $(ARGS)

### With upstream etcd and Kubernetes

bench: dev            ## etcdkit and upstream in turn, a table of ratios: about an hour; ARGS="--only put" for less
	@tools/clients.sh quick >/dev/null
	@! command -v go >/dev/null || tools/build_etcd.sh 3.7.5
	@! command -v go >/dev/null || tools/build_benchmark.sh
	.venv/bin/python -m benchmarks $(ARGS)

sweep: dev            ## the CPU time of each feature beside the fastest peer: about 15 minutes; ARGS="--only watch" for less
	@tools/build_etcd.sh 3.7.5
	@tools/build_etcd.sh 3.5.37
	.venv/bin/python -m benchmarks.sweep $(ARGS)

v2-compare: dev       ## the v2 API of etcdkit and upstream 3.4.23: the same 2,000 random requests, for each of ten seeds
	@tools/clients.sh quick >/dev/null
	ETCDKIT_V2_SEEDS=10 ETCDKIT_V2_STEPS=2000 .venv/bin/python -m pytest tests/compat/v2/test_v2_keys_real.py

proxy-compare: dev    ## the v3 API through `etcd gateway`, compared with upstream: about 3 minutes
	ETCDKIT_THROUGH=gateway .venv/bin/python -m pytest --numprocesses=3 --dist=loadfile $(V3_TESTS)

newer: dev .reference/3.6.18/etcdutl ## compare with upstream 3.6, built from its source: needs Go
	.venv/bin/python -m pytest tests/compat/versions/test_etcdutl_newer_real.py

robustness: dev       ## etcd's own robustness suite, each fault COUNT times (default 1); ONLY=compact for fewer; needs Go
	@tools/robustness.sh

kubernetes: dev       ## Kubernetes' control plane on three members, from kubeadm's manifests: docs/deploy/kubernetes.md
	programs="$$(tools/kubernetes.sh)" && .venv/bin/python -m tests.kubernetes --programs="$$programs" $(ARGS)

kubernetes-storage: dev ## the storage tests of Kubernetes' API server, as 3.5 and as 3.7; ARGS=3.7.5 for upstream; needs Go
	@tools/kubernetes_storage.sh $(ARGS)

### Publishing

gate: dev             ## as root: the release gate, about two hours on two cores; resumes; ARGS=--long, or ARGS=--list
	@.venv/bin/python -m tools.gate $(ARGS)

docs:                 ## the documentation site, into build/site
	@tools/build_docs.sh

screenshots: dev      ## renew the screenshots in docs/dashboard: 2 minutes
	.venv/bin/python -m tests.e2e.dashboard.screenshots

wheels:               ## the sources, a portable wheel, and a compiled one, into dist: a few minutes
	@tools/build_wheels.sh

wheel-test: dev       ## install the wheels in dist into an empty environment, and run them
	ETCDKIT_WHEELS=dist .venv/bin/python -m pytest tests/clients/test_wheels.py

deploy-test: dev      ## as root: the units under systemd, the image, off-site backups; ARGS="-k image" for one part
	ETCDKIT_DEPLOY=1 .venv/bin/python -m pytest --timeout=3600 tests/deploy $(ARGS)

.reference/3.6.18/etcdutl:
	@tools/build_etcd.sh 3.6.18

setup:
	@tools/setup.sh run

# Formatting needs no build.
.venv/bin/ruff:
	@tools/setup.sh dev
