# Each job calls the targets that CONTRIBUTING.md describes, so a failure here can be reproduced in a clone.
name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

env:
  DPU_CHANGE_SYSTEM: "1"

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      matrix:
        python: ["3.11", "3.12"] # the oldest that is supported, and that of the images
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - uses: actions/setup-python@v6
      with:
        python-version: ${{ matrix.python }}
    - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
    - run: make check

  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - run: make docs
    - uses: actions/upload-artifact@v6
      with: {name: manual, path: dist/site}

  test:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests install Debian's packages, and create namespaces and mounts.
    container:
      image: debian:12
      options: --privileged --init --cgroupns=host
    steps:
    - run: apt-get update && apt-get install --yes build-essential ca-certificates curl git python3 python3-venv
    - uses: actions/checkout@v5
      # The upgrade tests unpack earlier releases from the history.
      with: {fetch-depth: 0, persist-credentials: false}
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - run: make setup
    - run: .venv/bin/python -m tests.minimal_system --optional make test
    - run: make test-more
