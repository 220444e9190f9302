# The runs that are too long for each change. The Makefile and tools/gate_steps.py say what each does.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        # Not `attacks` and `bench`: they measure times, and need a machine of their own.
        target: [sim, v2-compare, proxy-compare, deploy-test, test, test-lowest, step ARGS=crash, step ARGS=campaign,
                 step ARGS=busy-catch-up, step ARGS=client-campaign, step ARGS=backup-model, step ARGS=rescue-model,
                 step ARGS=round-trip, step ARGS=damage, step ARGS=damage-cluster, step ARGS=soak]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:  # as in ci.yml
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The campaign installs an earlier release from the history.
          fetch-depth: 0
      - if: matrix.target == 'deploy-test'
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - if: startsWith(matrix.target, 'step') || matrix.target == 'deploy-test'
        uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - name: Let git read the checkout, which another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Fail without namespaces, instead of skipping their tests
        run: unshare --user --map-root-user --net --mount true
      # FIRST gives the simulator new seeds each week.
      - run: FIRST=$((GITHUB_RUN_NUMBER * 1000)) make ${{ matrix.target }}
      - name: Check that ordinary seeds find a planted bug
        if: matrix.target == 'sim'
        run: .venv/bin/python -m tests.sim.hunt --usual "a promise leaves before what it promises is on disk"
