# For .github/workflows of a project that tests with etcdkit. Replace the URL by your repository's.
on: push
jobs:
  test:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: astral-sh/setup-uv@v7
        with:
          python-version: "3.15"
      - run: uv tool install --compile-bytecode "etcdkit[server] @ git+https://example.org/etcdkit.git"
      - run: uv tool dir --bin >> "$GITHUB_PATH"
      - run: uv run pytest
