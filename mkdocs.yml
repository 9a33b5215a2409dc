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
  - tools/site/ranking.py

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

# adr/README.md lists the decision records.
not_in_nav: |
  /adr/0*.md

nav:
  - Home: README.md
  - Tutorial:
      - tutorial/pipeline.md
      - Build a service:
          - tutorial/first-aggregate.md
          - tutorial/transactions.md
          - tutorial/policies.md
          - tutorial/payments.md
          - tutorial/refunds.md
          - tutorial/queries.md
          - tutorial/testing.md
          - tutorial/deployment.md
      - Explore the samples:
          - tutorial/sample-shop.md
          - tutorial/sample-school.md
  - The pipeline:
      - Commands:
          - guides/http-api.md
          - guides/kafka-clients.md
          - guides/trusted-topics.md
          - guides/import.md
      - Aggregates:
          - guides/transactions.md
          - guides/sagas.md
          - guides/deadlines.md
          - guides/subscribers.md
          - guides/long-streams.md
          - guides/schema-evolution.md
      - PostgreSQL:
          - guides/lists.md
          - guides/projections.md
      - Elasticsearch:
          - guides/elasticsearch.md
      - Queries:
          - guides/temporal-queries.md
          - guides/live.md
      - Testing:
          - guides/testing.md
      - Deploying:
          - guides/deploy.md
          - guides/kubernetes.md
          - guides/upgrades.md
          - guides/monitoring.md
          - guides/scaling.md
          - guides/backup.md
          - guides/disaster-recovery.md
  - Around the pipeline:
      - Gateway:
          - guides/gateway.md
          - guides/existing-service.md
          - guides/routes.md
          - guides/public-endpoint.md
      - Authentication:
          - guides/accounts.md
          - guides/account-mails.md
          - guides/importing-users.md
          - guides/oidc.md
          - guides/service-keys.md
      - Permissions:
          - guides/policies.md
          - guides/relations.md
      - Comparisons:
          - tutorial/compare.md
          - reference/compare.md
          - reference/projection-diff.md
          - tutorial/experiment.md
          - reference/experiments.md
  - Extras:
      - Optional features:
          - guides/console.md
          - guides/tenants.md
          - guides/personal-data.md
          - guides/personal-data-keys.md
          - guides/deleting-streams.md
          - guides/metadata.md
          - guides/prepare.md
          - guides/workers.md
          - guides/embedding.md
      - Other systems:
          - guides/webhooks.md
          - guides/inbound.md
          - guides/outbound.md
          - guides/readers.md
          - guides/migrating-from-a-table.md
      - Changing a running system:
          - guides/correcting-events.md
          - guides/splitting-an-event.md
          - guides/splitting-an-aggregate.md
          - guides/more-partitions.md
      - Operations:
          - guides/platforms.md
          - guides/verify.md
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
          - runbook/torn-transaction.md
          - runbook/mails-fail.md
          - runbook/missing-keys.md
          - runbook/no-pods.md
          - runbook/not-ready.md
          - runbook/poison-command.md
          - runbook/projection-behind.md
          - runbook/restores-slow.md
          - runbook/store-cold.md
          - runbook/topic-expires.md
          - runbook/transactions-abort.md
          - runbook/worker-fails.md
  - Concepts:
      - concepts/architecture.md
      - concepts/outcomes.md
      - concepts/guarantees.md
      - concepts/idempotency.md
      - concepts/ordering.md
      - concepts/consumers.md
      - concepts/failover.md
      - concepts/durability.md
      - concepts/why-kafka.md
      - concepts/objections.md
      - concepts/authentication.md
      - concepts/personal-data.md
      - concepts/randomized-test.md
      - adr/README.md
  - Reference:
      - reference/cli.md
      - reference/configuration.md
      - reference/metrics.md
      - reference/kafka-requests.md
      - reference/limits.md
      - reference/compatibility.md
      - reference/glossary.md
      - reference/security.md
      - reference/gateway.md
      - reference/personal-data.md
      - performance.md
      - Formats:
          - format/README.md
          - format/assignment.md
          - format/backup.md
          - format/consumers.md
          - format/operations.md
          - format/identity.md
          - format/inbound.md
          - format/outbound.md
          - format/dead-letters.md
          - format/personal-data.md
          - format/principal.md
          - format/records.md
          - format/recoveries.md
          - format/schemas.md
          - format/search.md
          - format/sql.md
          - format/topology.md
