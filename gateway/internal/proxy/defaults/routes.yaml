# The routes of cqrsflow's core. Features append their routes. docs/guides/gateway.md explains the keys.
# A custom routes file adds routes, and replaces routes with the same method and path.

limits:
  requests: {requests: 1000, window: 1s, by: principal}
  # The lines of batches, which do not use up a caller's other requests.
  lines: {requests: 1000, window: 1s, by: principal}
  # Logins. More gateways must not give an attacker more attempts.
  guesses: {requests: 300, window: 1m, by: address, shared: true}
  # Registrations, password resets and changes of credentials, which a flood of logins must not block.
  accounts: {requests: 300, window: 1m, by: address, shared: true}
  # Each refresh is a write. Many people may share an address.
  refreshes: {requests: 1200, window: 1m, by: address}

  # The documents are large, and compressed for each request.
  documents: {requests: 20, window: 1s, by: address}

routes:
  # Public documents.
  - {get: /openapi.json, backend: api, auth: open, limits: [documents]}
  - {get: /docs, backend: api, auth: open, limits: [documents]}

  # The caller's identity, for every method of authentication.
  - {get: /v1/principal, backend: api, limits: [requests]}

  - {get: /asyncapi.json, backend: api, limits: [requests]}

  # Commands.
  - {post: /v1/commands, backend: api, limits: [lines], waits: true, batch: true, max_body: 16MiB}
  - {post: "/v1/{aggregates}/{id}/{command}", backend: api, limits: [requests], waits: true, command: true}

  # Queries. Lists have routes of their own. Only the ID of a command may contain a slash.
  - {get: /v1/events, backend: api, limits: [requests], waits: true}
  - {get: /v1/events/summary, backend: api, limits: [requests], waits: true}
  - {get: /v1/refusals, backend: api, limits: [requests], waits: true}
  - {get: "/v1/{aggregates}/{id}/events", backend: api, limits: [requests], waits: true}
  - {get: "/v1/{aggregates}/{id}/preview", backend: api, limits: [requests], waits: true}
  - {get: "/v1/{aggregates}/{id}/state", backend: api, limits: [requests], waits: true}
  - {get: "/v1/{aggregates}/{id}/commands", backend: api, limits: [requests], waits: true}
  - {get: "/v1/{aggregates}/{id}/commands/{commandId}", backend: api, limits: [requests], waits: true, encoded_slash: true}

  # The pipeline.
  - {get: /v1/pipeline, backend: api, limits: [requests]}
  - {get: /v1/pipeline/consumers, backend: api, limits: [requests]}
  - {post: "/v1/pipeline/{consumer}/pause", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/{consumer}/resume", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/{consumer}/seek", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/{consumer}/forget", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/{consumer}/rebuild", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/{consumer}/rollback", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/{consumer}/cancel-rebuild", backend: api, limits: [requests], timeout: 80s, audit: true}
  - {post: "/v1/pipeline/{consumer}/drop-version", backend: api, limits: [requests], timeout: 80s, audit: true}
  - {get: "/v1/pipeline/{consumer}/row-counts", backend: api, limits: [requests], timeout: 80s}
  - {get: "/v1/pipeline/{consumer}/size", backend: api, limits: [requests]}
  - {get: /v1/pipeline/versions, backend: api, limits: [requests]}
  - {get: /v1/pipeline/operations, backend: api, limits: [requests]}
  - {get: /v1/pipeline/jobs, backend: api, limits: [requests], timeout: 80s}
  - {get: /v1/pipeline/jobs/show, backend: api, limits: [requests]}
  - {get: /v1/pipeline/jobs/finished, backend: api, limits: [requests]}
  - {post: /v1/pipeline/jobs/retry, backend: api, limits: [requests], timeout: 80s, max_body: 8MiB, audit: true}
  - {post: /v1/pipeline/jobs/drop, backend: api, limits: [requests], timeout: 80s, max_body: 8MiB, audit: true}
  - {post: /v1/pipeline/jobs/plan-redo, backend: api, limits: [requests], timeout: 80s, max_body: 8MiB, audit: true}
  - {post: /v1/pipeline/jobs/redo, backend: api, limits: [requests], timeout: 80s, max_body: 8MiB, audit: true}
