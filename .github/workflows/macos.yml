# What developers need on macOS: the installation, the pytest fixtures and a member.
name: macOS

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: brew install libnghttp2
      - name: Install
        env:
          # Homebrew's library has only the machine's own architecture.
          ARCHFLAGS: -arch arm64
        run: |
          python -m venv .venv
          .venv/bin/pip install '.[test]'
      - run: >-
          .venv/bin/python -m pytest tests/unit/base/host/test_system.py
          tests/unit/throwaway/test_{cluster,member,process,server}.py
