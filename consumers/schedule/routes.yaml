# These routes are appended to the gateway's built-in routes. docs/guides/gateway.md explains the keys.

  - {get: /v1/pipeline/schedules, backend: api, limits: [requests]}
  - {post: "/v1/pipeline/schedules/{name}/run", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/schedules/{name}/skip", backend: api, limits: [requests], audit: true}
  - {post: "/v1/pipeline/schedules/{name}/reset", backend: api, limits: [requests], audit: true}
