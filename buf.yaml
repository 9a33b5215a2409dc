# dist/third_party has the files that the schemas import. make generate and make schemas-check put them there.
version: v2
modules:
  - path: schemas
  - path: auth/accounts/internal/schemas
    breaking: # no application imports these messages, so only their stored forms count
      use: [WIRE_JSON]
  - path: internal/testkit/schemas
  - path: examples/shop
  - path: examples/school
    lint: # one package, whose folder is the module
      use: [STANDARD, COMMENTS]
      except: [PACKAGE_DIRECTORY_MATCH]
  - path: docs/examples/depot
  - path: internal/testkit/freight
  - path: internal/testkit/hotel
  - path: internal/testkit/ledger
  - path: internal/testkit/lending
  - path: integration/random/internal
  - path: docs/examples/ticket
    lint: # the guides explain the messages
      use: [STANDARD]
  - path: docs/examples/giftcard
    lint: # the README explains the messages
      use: [STANDARD]
  - path: dist/third_party
lint:
  use:
    - STANDARD
    - COMMENTS
breaking:
  use:
    - PACKAGE
