limits:
  visitors: {requests: 30, window: 1m, by: address}
  tracking: {requests: 200, window: 1s, by: route}
routes:
  - {get: "/track/{id}", backend: api, auth: public, timeout: 30s, limits: [visitors, tracking]}
  - {get: /v1/prices, backend: api, auth: optional, waits: true, limits: [visitors]}
