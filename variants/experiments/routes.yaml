# These routes are appended to the gateway's built-in routes. docs/guides/gateway.md explains the keys.

  - {post: "/v1/experiments/{id}/define", backend: api, limits: [requests], waits: true, command: true, audit: true}
  - {post: "/v1/experiments/{id}/start", backend: api, limits: [requests], waits: true, command: true, audit: true}
  - {post: "/v1/experiments/{id}/widen", backend: api, limits: [requests], waits: true, command: true, audit: true}
  - {post: "/v1/experiments/{id}/stop", backend: api, limits: [requests], waits: true, command: true, audit: true}
  - {get: /v1/experiments, backend: api, limits: [requests], waits: true}
  - {get: "/v1/experiments/{id}", backend: api, limits: [requests], waits: true}
  - {get: "/v1/experiments/{id}/results", backend: api, limits: [requests], waits: true}
  - {get: "/v1/experiments/{id}/assignment", backend: api, limits: [requests], waits: true}
