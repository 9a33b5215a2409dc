# Configuration of golangci-lint. `make lint` runs the version that the Makefile pins.
version: "2"

run:
  timeout: 20m
  build-tags: [full]

linters:
  default: none
  enable:
    - bodyclose # HTTP bodies are closed
    - depguard # import rules
    - errcheck # errors are checked
    - errorlint # wrapped errors are compared with errors.Is and errors.As
    - forbidigo # Kafka clients are created in one place
    - govet
    - ineffassign
    - misspell
    - nolintlint # each exception names the linter and the reason
    - revive
    - rowserrcheck # errors of an iteration over rows are checked
    - sqlclosecheck
    - staticcheck
    - unconvert
    - unused
  settings:
    errcheck:
      exclude-functions:
        # Their errors have been reported before, or there is nobody left to report them to.
        - (io.Closer).Close
        - (net.Listener).Close
        - (*net.TCPListener).Close
        - (net.Conn).Close
        - (*os.File).Close
        - (net/http.ResponseWriter).Write
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      forbid:
        - pattern: ^kgo\.(NewClient|NewGroupTransactSession)$
          msg: "use internal/kafka/kafkaclient, which bounds the memory that fetched records take"
    govet:
      enable:
        - nilness
        - unusedwrite
    nolintlint:
      require-explanation: true
      require-specific: true
      allow-unused: false
    revive:
      rules:
        - name: context-as-argument
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: ["disableStutteringCheck"]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
    staticcheck:
      checks:
        - all
        # revive looks for package comments.
        - -ST1000
        # Comments need not begin with the name of what they document.
        - -ST1020
        - -ST1021
        - -ST1022
        # Matters of taste: De Morgan's law, and naming an embedded field for clarity.
        - -QF1001
        - -QF1008
    depguard:
      rules:
        1-event:
          list-mode: strict
          files: ["**/event/*.go", "**/internal/security/secret/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/internal/base/hidden, github.com/cqrsflow/cqrsflow/internal/wire/maxsize]
        1-principal:
          list-mode: strict
          files: ["**/event/principal/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event$]
        2-decider:
          list-mode: strict
          files: ["**/decider/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event, github.com/cqrsflow/cqrsflow/internal/wire, github.com/cqrsflow/cqrsflow/internal/aggregates, github.com/cqrsflow/cqrsflow/internal/schema/personal, github.com/cqrsflow/cqrsflow/internal/schema/prepared, github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1, google.golang.org/protobuf]
        2-topology:
          list-mode: strict
          files: ["**/topology/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event, github.com/cqrsflow/cqrsflow/internal/wire, github.com/cqrsflow/cqrsflow/internal/base/backoff, github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient, github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog, github.com/twmb/franz-go]
        3-domain:
          list-mode: strict
          files: ["**/internal/domain/**/*.go", "**/internal/domain/*.go", "**/experiments/internal/experiment/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event, github.com/cqrsflow/cqrsflow/decider$, github.com/cqrsflow/cqrsflow/internal/wire, github.com/cqrsflow/cqrsflow/internal/schemas, github.com/cqrsflow/cqrsflow/schemas, github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain, google.golang.org/protobuf]
        3-examples:
          files: ["**/examples/shop/**/*.go", "**/examples/shop/*.go", "**/examples/school/**/*.go", "**/examples/school/*.go", "**/docs/examples/depot/**/*.go", "**/docs/examples/depot/*.go", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/internal, desc: "rule 3: the shop uses only what is promised"}
        3-no-examples:
          files: ["**/*.go", "!**/examples/**", "!**/cmd/**", "!**/internal/cdnow/**", "!**/integration/**", "!**/testkit/**", "!**/enginetest/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/examples, desc: "rule 3: only tests and cmd know the sample shop"}
        4-producer:
          files: ["**/internal/processor/**", "**/internal/publish/*.go", "**/producer/*.go", "!$test"]
          deny:
            # With the slash, the package consumers itself is allowed. It has only errors and constants.
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/, desc: "rule 4: the write side and the read side meet only in the log"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/engine, desc: "rule 4: the write side and the read side meet only in the log"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/readside/readstore, desc: "rule 4: the write side and the read side meet only in the log"}
        4-consumers:
          files: ["**/internal/engine/**/*.go", "!**/consumers/inbound/**", "**/internal/readside/readstore/*.go", "**/compare/internal/**/*.go", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/producer, desc: "rule 4: the write side and the read side meet only in the log"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/processor, desc: "rule 4: the write side and the read side meet only in the log"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/publish, desc: "rule 4: the write side and the read side meet only in the log"}
        5-features:
          files: ["**/*.go", "!**/accounts/**", "!**/oidc/**", "!**/gateway/**", "!**/console/**", "!**/experiments/**", "!**/compare/**", "!**/otlp/**", "!**/embedded/**", "!**/inbound/**", "!**/outbound/**", "!**/consumers/registry/**", "!**/consumers/replies/**", "!**/personaldata/**", "!**/consumers/elasticsearch/**", "!**/searchindex/**", "!**/cmd/**", "!**/integration/**", "!**/testkit/**", "!**/cqrsflowtest/**", "!**/projectiontest/**", "!**/examples/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/auth/accounts, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/auth/oidc, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/web/gateway, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/web/console, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/variants/experiments, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/variants/compare, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/otlp, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/inbound, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/outbound, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/registry, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/replies, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/personaldata, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/embedded, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/elasticsearch, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/embedded, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/engine/searchindex, desc: "rule 5: the core imports no feature"}
        6-cedar:
          files: ["**/*.go", "!**/internal/security/policy/*.go", "!$test"]
          deny:
            - {pkg: github.com/cedar-policy/cedar-go, desc: "rule 6: only internal/security/policy imports Cedar"}
        6-pebble:
          files: ["**/*.go", "!**/processor/internal/store/*.go", "!**/compare/internal/replay/*.go", "!**/testkit/**",
            "!**/processor/disk_test.go"]
          deny:
            - {pkg: github.com/cockroachdb/pebble, desc: "rule 6: only the stores of the processor and of compare import Pebble"}
        6-elasticsearch:
          files: ["**/*.go", "!**/searchindex/elastic/*.go", "!**/internal/testkit/containers/*.go"]
          deny:
            - {pkg: github.com/elastic, desc: "rule 6: only internal/engine/searchindex/elastic talks to Elasticsearch"}
        6-esapi:
          files: ["**/searchindex/elastic/*.go"]
          deny:
            - {pkg: github.com/elastic/go-elasticsearch/v8$, desc: "rule 6: use only esapi of go-elasticsearch; the rest compiles its typed API"}
            - {pkg: github.com/elastic/go-elasticsearch/v8/typedapi, desc: "rule 6: use only esapi of go-elasticsearch; the rest compiles its typed API"}
            - {pkg: github.com/elastic/go-elasticsearch/v8/esutil, desc: "rule 6: use only esapi of go-elasticsearch; the rest compiles its typed API"}
        7-below-engines:
          files: ["**/internal/aggregates/**", "**/internal/base/**", "**/internal/config/**", "**/internal/contract/**", "**/internal/wire/**", "**/internal/kafka/**", "**/internal/postgres/**", "**/internal/readside/**", "**/internal/schema/**", "**/internal/security/**", "**/internal/telemetry/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/internal/engine, desc: "rule 7: the packages below the engines import no engine, and nothing that uses one"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/app, desc: "rule 7: the packages below the engines import no engine, and nothing that uses one"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/cli, desc: "rule 7: the packages below the engines import no engine, and nothing that uses one"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/http/api, desc: "rule 7: the packages below the engines import no engine, and nothing that uses one"}
        7-engines:
          files: ["**/internal/engine/**", "!**/consumers/inbound/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/internal/app, desc: "rule 7: an engine imports nothing above it"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/cli, desc: "rule 7: an engine imports nothing above it"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/http, desc: "rule 7: an engine imports nothing above it"}
  exclusions:
    generated: strict
    rules:
      # Comments may also begin like "BrokerDefault, as Config.Replication, …".
      - linters: [revive]
        text: "should be of the form"
      - path: _test\.go|internal/kafka/kafkaclient/client\.go
        linters: [forbidigo]
      - path: _test\.go
        linters: [errcheck, bodyclose, errorlint]
        text: "(Close|Sync|response body|type assertion|comparing with)"

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gofumpt
  exclusions:
    generated: strict
