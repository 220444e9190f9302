# What `make check` does, before each commit, with the tools that `make dev` installed: nothing is fetched.
# To turn it on: pipx install pre-commit && pre-commit install
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: mistakes, order of imports
        entry: .venv/bin/ruff check .
        language: system
        pass_filenames: false
      - id: ruff-format
        name: layout (make format)
        entry: .venv/bin/ruff format --check .
        language: system
        pass_filenames: false
      - id: mypy
        name: types
        entry: .venv/bin/mypy
        language: system
        pass_filenames: false
        files: \.(py|pyi|toml)$
      - id: docs-types
        name: types of the code in the docs
        entry: .venv/bin/python tools/check_docs_types.py
        language: system
        pass_filenames: false
        files: \.(py|md)$
      - id: lint-imports
        name: import layers
        entry: .venv/bin/lint-imports
        language: system
        pass_filenames: false
        files: ^(src/.*\.py|pyproject\.toml)$
      - id: generated-code
        name: generated code
        entry: .venv/bin/python tools/generate_pb.py --check
        language: system
        pass_filenames: false
        files: ^(src/etcdkit/pb/.*|tools/generate_pb\.py)$
      - id: generated-client
        name: synchronous client
        entry: .venv/bin/python tools/generate_sync_client.py --check
        language: system
        pass_filenames: false
        files: ^(src/etcdkit/client/.*|tools/generate_sync_client\.py)$
