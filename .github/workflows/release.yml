# For a tag such as v1.2.3: the wheels and the image, attached to a draft release. Nothing is published.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - name: The tag is the version of the package
        run: |
          release=$(PYTHONPATH=src python3 -c 'import etcdkit; print(etcdkit.__version__)')
          [ "$GITHUB_REF_NAME" = "v$release" ] || { echo "the tag must be v$release"; exit 1; }

  wheels:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    container:
      # The wheels get the libnghttp2 that CI tests with. Their test needs namespaces.
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Fail without namespaces, instead of skipping the test
        run: unshare --user --map-root-user --mount true
      # Only the test's own environment is uncompiled. This step also installs Debian's packages.
      - run: ETCDKIT_PURE=1 make dev
      - run: make wheels wheel-test
      - name: Keep the sources and the portable wheel of one job
        if: matrix.runner != 'ubuntu-24.04'
        run: rm dist/*.tar.gz dist/*-none-any.whl
      - uses: actions/upload-artifact@v7
        with:
          name: wheel-${{ matrix.runner }}
          path: dist
          if-no-files-found: error

  image:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Build it, write a key with it, and save it
        run: |
          release=${GITHUB_REF_NAME#v}
          docker build -f contrib/Containerfile -t "etcdkit:$release" .
          docker run --detach --name member "etcdkit:$release"
          docker exec member etcdctl --dial-timeout=60s --command-timeout=60s put key value || { docker logs member; exit 1; }
          docker save --output "etcdkit-$release-image-$(uname -m).tar" "etcdkit:$release"
          gzip etcdkit-*.tar
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.runner }}
          path: etcdkit-*.tar.gz
          if-no-files-found: error

  draft:
    needs: [wheels, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
