# The documentation site: `make docs` builds it into build/site. tools/site_pages.py adds the pages that do not lie in docs/.
site_name: etcdkit
site_description: etcd in Python, server, client and tools
docs_dir: docs
site_dir: build/site
hooks: [tools/site_pages.py]
extra_css: [site.css]

theme:
  name: material
  # Nothing is fetched from elsewhere, neither by the build nor by a reader.
  font: false
  features: [navigation.tabs, navigation.top, toc.integrate, content.code.copy, search.highlight]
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
      - Overview: repository/README.md
      - start/getting-started.md
      - start/tutorial.md
      - concepts/how-it-works.md
      - concepts/guarantees.md
      - start/limits.md
      - start/benchmarks.md
      - start/compatibility.md
  - Test and program:
      - develop/testing.md
      - develop/python.md
      - develop/recipes.md
      - develop/client-failures.md
      - develop/web.md
      - develop/from-python-etcd3.md
      - develop/stability.md
      - Examples: repository/examples/README.md
  - Deploy:
      - deploy/production.md
      - deploy/security.md
      - deploy/containers.md
      - deploy/helm.md
      - deploy/kubernetes.md
      - deploy/two-sites.md
      - deploy/proxies.md
      - Units, alerts, image: repository/contrib/README.md
  - Operate:
      - operate/cluster.md
      - operate/upgrading.md
      - operate/backup.md
      - operate/recovery.md
      - operate/maintenance.md
      - operate/monitoring.md
      - operate/traffic.md
      - operate/troubleshooting.md
  - Reference:
      - reference/glossary.md
      - reference/flags.md
      - reference/metrics.md
      - reference/cli.md
      - reference/commands.md
      - reference/formats.md
      - reference/differences.md
      - Python: reference/python.md
      - develop/v2-api.md
      - Changelog: repository/CHANGELOG.md
  - Internals:
      - internals/architecture.md
      - internals/design.md
      - Simulator: repository/sim/README.md
      - Contributing: repository/CONTRIBUTING.md
      - Tests: repository/tests/README.md
      - Security policy: repository/SECURITY.md
