# The documentation site: `make docs` builds it into build/site. tools/site_pages.py adds the pages that do not lie in docs/.
site_name: etcdkit
site_description: etcd in Python, server, client and tools
docs_dir: docs
site_dir: build/site
hooks: [tools/site_pages.py]

theme:
  name: material
  # Nothing is fetched from elsewhere, neither by the build nor by a reader.
  font: false
  features: [navigation.tabs, navigation.top, content.code.copy, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Light}

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [src]
          options:
            docstring_style: null
            show_source: false
            # Fields, such as those of `Member`, have none.
            show_if_no_docstring: true
            merge_init_into_class: true
            show_root_heading: true
            show_root_full_path: false
            show_signature_annotations: true
            separate_signature: true
            members_order: source
            filters: ["!^_"]

markdown_extensions:
  - tables
  - sane_lists
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences

# A page that is not in the list below, or a link that leads nowhere, ends the build.
validation:
  nav: {omitted_files: warn, not_found: warn}
  links: {not_found: warn, anchors: warn, unrecognized_links: warn, absolute_links: warn}

# Reached from other pages alone.
not_in_nav: |
  /repository/**

nav:
  - Start:
      - index.md
      - getting-started.md
      - secure-cluster.md
      - limits.md
      - compatibility.md
      - benchmarks.md
  - Program:
      - python.md
      - testing.md
      - embedding.md
      - admin.md
      - v2-api.md
      - Examples: repository/examples/README.md
  - Operate:
      - cluster.md
      - failover.md
      - discovery.md
      - systemd.md
      - kubernetes.md
      - security.md
      - tls.md
      - authentication.md
      - backup.md
      - monitoring.md
      - traffic.md
      - dashboard.md
      - proxies.md
      - troubleshooting.md
      - recovery.md
      - upgrading.md
      - Units, alerts, container: repository/contrib/README.md
  - Reference:
      - flags.md
      - metrics.md
      - cli.md
      - data-directory.md
      - Python: reference/python.md
      - Changelog: repository/CHANGELOG.md
  - Inside:
      - architecture.md
      - design.md
      - simulator.md
      - dependencies.md
      - Contributing: repository/CONTRIBUTING.md
      - Security policy: repository/SECURITY.md
