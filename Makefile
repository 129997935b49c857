# `make help` lists the targets. Each one sets up what it needs.
SHELL := /bin/bash
.SHELLFLAGS := -o pipefail -c
PY := .venv/bin/python
SOURCES := operator agent shared tools
.DEFAULT_GOAL := help

help: ## list the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 15

setup: .venv/.ready ## install the Python packages into .venv; PYTHON=… selects the interpreter
.venv/.ready: pyproject.toml requirements/dev.txt $(wildcard requirements/*.sh */pyproject.toml)
	@requirements/setup.sh

# Set up again if PYTHON names another interpreter than that of .venv, or if that one has been removed.
ifneq ($(shell [[ $(PY) -ef $$(PYTHON='$(PYTHON)' requirements/python.sh 2>/dev/null) ]] && echo same),same)
.PHONY: .venv/.ready
endif

demo: setup ## run the operator between two real clusters; KEEP=1 leaves them up, DPU=vm adds a virtual DPU
	@$(PY) -m tools.lab.demo

render: setup ## print the objects for the example tenant, without a cluster
	@.venv/bin/dpu-operator render

dpu: setup ## start a virtual BlueField-2 with the agent, and open its console
	@$(PY) -m tools.virtual_dpu up

package: setup ## build a wheel with the commands in dist/, for pip, pipx or uv
	@$(PY) -m hatchling build --target wheel

images: setup ## build the two container images; BASE_IMAGE=… PLATFORM=linux/arm64 REGISTRY=… TAG=… SBOM=<folder>
	@$(PY) -m tools.images

push: setup ## build both images for amd64 and arm64, push them, and write dist/values.yaml for Helm; REGISTRY=… TAG=…
	@$(PY) -m tools.images.push

bundle: setup ## generate the OLM bundle in charts/olm/bundle; OPERATOR_IMAGE=… AGENT_IMAGE=…, each by digest
	@$(PY) -m tools.bundle bundle

catalog: setup ## generate the catalog that offers the bundle in charts/olm/catalog; BUNDLE_IMAGE=… by digest
	@$(PY) -m tools.bundle catalog

dashboards: setup ## generate the console's and Grafana's dashboards and their picture from tools/dashboards/fleet.py
	@$(PY) -m tools.dashboards && $(PY) -m tests.install.fleet_metrics

reference: setup ## generate the manual's reference sections from the CRD, the chart and the code
	@$(PY) -m tools.manual

docs: setup ## build the manual as a site in dist/site; a broken link fails the build
	@rm -rf dist/site
	@$(PY) -m sphinx --quiet --fail-on-warning --fresh-env --conf-dir tools/manual/site --doctree-dir dist/doctrees . dist/site
	@echo "Open dist/site/index.html in a browser. For excerpts in the search results, serve it instead:"
	@echo "  $(PY) -m http.server --bind 127.0.0.1 --directory dist/site"

lint: setup ## run the linters, the type checker and the import contracts
	@.venv/bin/ruff check --quiet $(SOURCES) tests && .venv/bin/ruff format --quiet --check $(SOURCES) tests
	@.venv/bin/mypy --no-error-summary $(SOURCES) && .venv/bin/lint-imports --no-logo 2>&1 | tail -n 3
	@$(PY) -m tools.shellcheck

check: setup ## run lint, and the unit and wire tests except the exhaustive ones
	@$(PY) -m tests.run check

test: setup ## run check, and the core tests on real control planes
	@$(PY) -m tests.run test

test-more: setup ## run the other tests, except the long ones: exhaustive ones, Helm, images, real OVN and kubelets, permissions, the virtual DPU
	@$(PY) -m tests.run more

test-all: export LONG_TESTS = 1
test-all: test test-more ## run all tests, including the long ones: OLM, crashes, outages, boots of the virtual DPU

release-check: setup ## run everything that a release needs, resuming where it stopped; ONLY=<parts> selects
	@$(PY) -m tests.release_check $(if $(ONLY),--only $(ONLY))

coverage: lint ## measure the coverage of the unit and wire tests
	@$(PY) -m pytest -q -n auto --cov --cov-report=term:skip-covered tests/unit tests/wire

bench: setup ## run the benchmarks; BASE=<commit> compares, ONLY=<parts> selects, DPUS=2000 enlarges the fleet
	@$(PY) -m tools.bench $(if $(BASE),--base $(BASE)) $(if $(ONLY),--only $(ONLY)) $(if $(DPUS),--dpus $(DPUS))

lock: ## regenerate the lock files
	@requirements/lock.sh

.PHONY: help setup demo render dpu package images push bundle catalog dashboards reference docs lint check test test-more test-all release-check coverage bench lock
