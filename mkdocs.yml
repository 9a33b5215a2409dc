# The documentation site. `make site` builds it from the Markdown in docs/.
site_name: cqrsflow
site_description: CQRS and event sourcing on Kafka, for Go
site_url: https://cqrsflow.github.io/cqrsflow/
site_dir: dist/site
repo_url: https://github.com/cqrsflow/cqrsflow
edit_uri: edit/main/docs/

theme:
  name: material
  font: false # Readers' browsers need not contact a font service.
  features:
    - content.action.edit
    - content.code.copy
    - navigation.footer
    - navigation.sections
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

hooks:
  - tools/site/links.py

# These extensions render lists, code and the anchors of headings as GitHub does.
markdown_extensions:
  - mdx_truly_sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn

# Links to source code lead to the repository.
exclude_docs: |
  /benchmarks/peer/
  /drills/
  /examples/

# adr/README.md lists the decision records.
not_in_nav: |
  /adr/0*.md

