backends:
  billing:
    address: "http://{{.Express}}"
    strip_prefix: /billing
    header_files: {X-Api-Key: "{{.Dir}}/api-key"}
  library: {address: "http://{{.Django}}", strip_prefix: /library}

routes:
  - {methods: [GET, POST], path: "/billing/{path...}", backend: billing}
  - {methods: [GET, PUT], path: /billing/invoices, backend: billing, forward_token: true}
  - {get: /billing/public, backend: billing, auth: open}
  - {get: /billing/chat, backend: billing, websocket: true}
  - {methods: [GET, POST], path: "/library/{path...}", backend: library, auth: open, pages: true}
  - get: /home
    parts:
      - {name: cart, get: /billing/cart}
      - {name: books, get: "/library/books/?limit={query.limit}"}
