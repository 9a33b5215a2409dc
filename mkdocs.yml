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

extra_css:
  - site.css

hooks:
  - tools/site/links.py

# These extensions render lists, code, cautions and the anchors of headings as GitHub does.
markdown_extensions:
  - mdx_truly_sane_lists
  - pymdownx.highlight
  - pymdownx.quotes:
      callouts: true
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
  /drills/
  /examples/

nav:
  - Home: README.md
  - Tutorials:
      - tutorial/pipeline.md
      - Build a box office:
          - tutorial/first-aggregate.md
          - tutorial/transactions.md
          - tutorial/policies.md
          - tutorial/payments.md
          - tutorial/refunds.md
          - tutorial/queries.md
          - tutorial/testing.md
          - tutorial/deployment.md
      - Explore the samples:
          - tutorial/samples.md
          - tutorial/compare.md
          - tutorial/experiment.md
  - Guides:
      - Commands:
          - guides/http-api.md
          - guides/kafka-clients.md
          - guides/import.md
          - guides/decisions.md
          - guides/transactions.md
          - guides/sagas.md
          - guides/schedules.md
          - guides/subscribers.md
          - guides/schema-evolution.md
          - guides/testing.md
      - Queries:
          - guides/lists.md
          - guides/tables.md
          - guides/projections.md
          - guides/elasticsearch.md
          - guides/history.md
      - Access:
          - guides/gateway.md
          - guides/routes.md
          - guides/accounts.md
          - guides/oidc.md
          - guides/service-authentication.md
          - guides/policies.md
      - Extras:
          - guides/tenants.md
          - guides/personal-data.md
          - guides/external-topics.md
          - guides/embedding.md
      - Operations:
          - guides/deploy.md
          - guides/kubernetes.md
          - guides/upgrades.md
          - guides/scaling.md
          - guides/monitoring.md
          - guides/backup.md
  - Concepts:
      - concepts/architecture.md
      - concepts/guarantees.md
      - concepts/idempotency.md
      - concepts/durability.md
      - concepts/why-kafka.md
  - Runbooks:
      - runbook/README.md
      - runbook/failed-work.md
      - runbook/losses.md
      - runbook/caused-commands-refused.md
      - runbook/commands-timed-out.md
      - runbook/decider-panics.md
      - runbook/disk-full.md
      - runbook/foreign-records.md
      - runbook/gateway.md
      - runbook/limits-fall-back.md
      - runbook/mails-fail.md
      - runbook/missing-keys.md
      - runbook/no-pods.md
      - runbook/not-ready.md
      - runbook/poison-command.md
      - runbook/projection-behind.md
      - runbook/restores-slow.md
      - runbook/store-cold.md
      - runbook/topic-expires.md
      - runbook/torn-transaction.md
      - runbook/transactions-abort.md
      - runbook/worker-fails.md
  - Reference:
      - reference/cli.md
      - reference/configuration.md
      - reference/metrics.md
      - reference/kafka-requests.md
      - reference/gateway.md
      - reference/personal-data.md
      - reference/compare.md
      - reference/projection-diff.md
      - reference/version-check.md
      - reference/experiments.md
      - reference/limits.md
      - reference/compatibility.md
      - reference/security.md
      - reference/glossary.md
      - performance.md
      - Formats:
          - format/README.md
          - format/records.md
          - format/principal.md
          - format/sql.md
          - format/search.md
          - format/inbound.md
          - format/outbound.md
          - format/personal-data.md
          - format/backup.md
          - format/assignment.md
