# These routes are appended to the gateway's built-in routes. docs/guides/gateway.md explains the keys.

  # The timeout is longer than the longest value of the parameter "wait".
  - {post: /v1/personal-data/erase, backend: api, limits: [requests], timeout: 60s, audit: true}
  - {get: /v1/personal-data/preview, backend: api, limits: [requests], timeout: 60s, audit: true}
  - {get: /v1/personal-data/export, backend: api, limits: [requests], timeout: 60s, audit: true}
