# Routes at the gateway, which continue its built-in list. docs/guides/gateway.md explains the keys.

  # The console. It needs no token here, because it sends the user's token to the API, which decides who may see what.
  - {get: /, backend: console, auth: open, pages: true, limits: [requests]}
  - {get: /console, backend: console, auth: open, pages: true, waits: true, limits: [requests]}
  - {get: "/console/{path...}", backend: console, auth: open, pages: true, waits: true, limits: [requests]}
  - {post: "/console/{path...}", backend: console, auth: open, pages: true, waits: true, limits: [requests]}

  # The console's pages for links in mails. They work without a login.
  - {get: "/account/{page}", backend: console, auth: open, pages: true, limits: [requests]}
  - {post: "/account/{page}", backend: console, auth: open, pages: true, limits: [accounts], max_body: 32KiB}
