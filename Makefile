# What people do here. `make help` lists it; each target sets up what it needs.
SHELL := /bin/bash
PY := .venv/bin/python
SOURCES := operator agent shared tools
.DEFAULT_GOAL := help

help: ## list the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 12

setup: .venv/.ready ## what every other target needs: Python packages into .venv
.venv/.ready: pyproject.toml requirements/dev.txt $(wildcard requirements/*.sh */pyproject.toml)
	@requirements/setup.sh

demo: setup ## the operator between two real clusters; KEEP=1 leaves them up, DPU=vm has a virtual DPU
	@$(PY) -m tools.lab.demo

render: setup ## what the example tenant needs on the DPUs, without any cluster
	@.venv/bin/dpu-operator render

dpu: setup ## a virtual BlueField-2 with the agent running, and a shell on its console
	@$(PY) -m tools.virtual_dpu up

package: setup ## the commands as a wheel in dist/, which pip, pipx and uv install
	@$(PY) -m hatchling build --target wheel

images: setup ## the two container images; BASE_IMAGE=… PLATFORM=linux/arm64 REGISTRY=… TAG=…
	@$(PY) -m tools.images

bundle: setup ## what OLM installs, in charts/olm/bundle; OPERATOR_IMAGE=… AGENT_IMAGE=…, each by digest
	@$(PY) -m tools.bundle bundle

catalog: setup ## the catalog that offers that bundle, in charts/olm/catalog; BUNDLE_IMAGE=… by digest
	@$(PY) -m tools.bundle catalog

dashboards: setup ## those for OpenShift's console and Grafana, and their picture, from tools/dashboards/fleet.py
	@$(PY) -m tools.dashboards && $(PY) -m tests.install.fleets

lint: setup ## linters, types, layers
	@requirements/checkers.sh
	@.venv/bin/ruff check --quiet $(SOURCES) tests && .venv/bin/ruff format --quiet --check $(SOURCES) tests
	@.venv/bin/mypy --num-workers auto --no-error-summary $(SOURCES) && .venv/bin/lint-imports --no-logo 2>&1 | tail -n 3
	@git ls-files -co --exclude-standard '*.sh' .ci/run tools/lab/dpu-lab | xargs shellcheck -x -P SCRIPTDIR

check: lint ## the inner loop: linters, types, unit and wire tests
	@$(PY) -m pytest -q -n $$((2 * $$(nproc))) -m "not each_release" tests/unit tests/wire

test: setup ## the product's tests, real control planes included
	@$(PY) -m tests.run test

test-more: setup ## all others: Helm and OLM, images, real OVN, rights, boot, the virtual DPU
	@$(PY) -m tests.run more

test-all: test test-more ## every test there is

coverage: lint ## which lines and branches the tests without clusters reach
	@$(PY) -m pytest -q -n auto --cov --cov-report=term:skip-covered tests/unit tests/wire

bench: setup ## a table of figures, and one JSON object on the last line; BASE=<commit> compares, ONLY=<parts> chooses, DPUS=2000 enlarges
	@$(PY) -m tools.lab build && $(PY) -m tools.bench $(if $(BASE),--base $(BASE)) $(if $(ONLY),--only $(ONLY)) $(if $(DPUS),--dpus $(DPUS))

lock: ## resolve the requirements anew
	@requirements/lock.sh

.PHONY: help setup demo render dpu package images bundle catalog dashboards lint check test test-more test-all coverage bench lock
