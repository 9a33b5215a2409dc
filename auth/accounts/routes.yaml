# These routes are appended to the gateway's built-in list. docs/guides/gateway.md explains the keys.

  - {get: /.well-known/jwks.json, backend: identity, auth: open, limits: [requests]}

  # Users who have no token yet.
  - {post: /v1/auth/register, backend: identity, auth: open, limits: [accounts], max_body: 32KiB, audit: true}
  - {post: /v1/auth/confirm, backend: identity, auth: open, limits: [accounts], max_body: 32KiB, audit: true}
  - {post: /v1/auth/login, backend: identity, auth: open, limits: [guesses], max_body: 32KiB, audit: true}
  - {post: /v1/auth/mfa, backend: identity, auth: open, limits: [guesses], max_body: 32KiB, audit: true}
  - {post: /v1/auth/refresh, backend: identity, auth: open, limits: [refreshes], max_body: 32KiB, audit: true}
  - {post: /v1/auth/password/reset, backend: identity, auth: open, limits: [accounts], max_body: 32KiB, audit: true}
  - {post: /v1/auth/password/reset/confirm, backend: identity, auth: open, limits: [accounts], max_body: 32KiB, audit: true}

  # Users' own accounts and sessions.
  - {post: /v1/auth/email/confirm, backend: identity, limits: [requests, accounts], max_body: 32KiB, audit: true}
  - {post: /v1/auth/logout, backend: identity, limits: [requests], max_body: 32KiB, audit: true}
  - {get: /v1/auth/sessions, backend: identity, limits: [requests]}
  - {delete: /v1/auth/sessions, backend: identity, limits: [requests], audit: true}
  - {delete: "/v1/auth/sessions/{id}", backend: identity, limits: [requests], audit: true}
  - {get: /v1/me, backend: identity, limits: [requests]}
  - {delete: /v1/me, backend: identity, limits: [requests], audit: true}
  - {post: /v1/me/name, backend: identity, limits: [requests], max_body: 32KiB, audit: true}
  - {post: /v1/me/language, backend: identity, limits: [requests], max_body: 32KiB, audit: true}
  - {post: /v1/me/email, backend: identity, limits: [requests, accounts], max_body: 32KiB, audit: true}
  - {post: /v1/auth/mfa/totp, backend: identity, limits: [requests], max_body: 32KiB, audit: true}
  - {delete: /v1/auth/mfa/totp, backend: identity, limits: [requests], audit: true}
  - {post: /v1/auth/mfa/totp/activate, backend: identity, limits: [requests, accounts], max_body: 32KiB, audit: true}
  - {post: /v1/auth/mfa/recovery-codes, backend: identity, limits: [requests], max_body: 32KiB, audit: true}
  - {post: /v1/auth/password, backend: identity, limits: [requests, accounts], max_body: 32KiB, audit: true}

  # Users' names and addresses, for callers that the policies permit to see them.
  - {get: /v1/users, backend: identity, limits: [requests], audit: true}
  - {get: "/v1/users/{id}", backend: identity, limits: [requests], audit: true}

  # Administration of users.
  - {post: "/v1/users/{id}/roles", backend: identity, auth: [admin], limits: [requests], max_body: 32KiB, audit: true}
  - {post: "/v1/users/{id}/lock", backend: identity, auth: [admin], limits: [requests], max_body: 32KiB, audit: true}
  - {post: "/v1/users/{id}/unlock", backend: identity, auth: [admin], limits: [requests], max_body: 32KiB, audit: true}
  - {post: "/v1/users/{id}/forget", backend: identity, auth: [admin], limits: [requests], max_body: 32KiB, audit: true}
