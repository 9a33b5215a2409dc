# Configuration of golangci-lint. `make lint` builds and runs the version that tools/lint pins.
version: "2"

run:
  timeout: 10m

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
          msg: "use internal/kafkaclient, which bounds the memory that fetched records take"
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
          files: ["**/event/*.go", "**/internal/secret/*.go", "!$test"]
          allow: [$gostd]
        1-principal:
          list-mode: strict
          files: ["**/event/principal/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event$, github.com/cqrsflow/cqrsflow/internal/secret]
        2-decider:
          list-mode: strict
          files: ["**/decider/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event]
        2-topology:
          list-mode: strict
          files: ["**/topology/*.go", "!**/cmd/**", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event, github.com/cqrsflow/cqrsflow/internal/kafkaclient, github.com/cqrsflow/cqrsflow/internal/partlog, github.com/twmb/franz-go]
        3-domain:
          list-mode: strict
          files: ["**/domain/**/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/cqrsflow/cqrsflow/event
            - github.com/cqrsflow/cqrsflow/decider$
            - github.com/cqrsflow/cqrsflow/accounts/internal/domain/throttle
            - github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1
            - google.golang.org/protobuf
            - github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts
            - github.com/cqrsflow/cqrsflow/schemas/cqrsflow/bench/v1
            - github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1
            - github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1
        3-examples:
          list-mode: strict
          files: ["**/examples/shop/**/*.go"]
          allow:
            - $gostd
            - github.com/cqrsflow/cqrsflow$
            - github.com/cqrsflow/cqrsflow/consumers/postgres$
            - github.com/cqrsflow/cqrsflow/consumers/postgres/postgrestest
            - github.com/cqrsflow/cqrsflow/consumers/reactor$
            - github.com/cqrsflow/cqrsflow/decider
            - github.com/cqrsflow/cqrsflow/event
            - github.com/cqrsflow/cqrsflow/examples/shop
            - github.com/cqrsflow/cqrsflow/experiment$
            - github.com/cqrsflow/cqrsflow/producer$
            - github.com/cqrsflow/cqrsflow/query$
            - github.com/cqrsflow/cqrsflow/schemas$
            - github.com/cqrsflow/cqrsflow/schemas/cqrsflow
            - github.com/google/go-cmp
            - github.com/jackc/pgx/v5
            - golang.org/x/sync/errgroup
            - google.golang.org/protobuf
            - pgregory.net/rapid
        3-no-examples:
          files: ["**/*.go", "!**/examples/**", "!**/cmd/**", "!**/integration/**", "!**/*test/*.go", "!**/shopparts/*.go", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/examples
              desc: "rule 3: only tests know the sample shop"
        4-engines:
          files: ["**/producer/**/*.go", "**/consumers/**/*.go", "**/query/**/*.go", "**/compare/*.go", "**/schemas/**/*.go", "!**/*test/**", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/domain
              desc: "rule 4: engines never import a domain"
        5-producer:
          files: ["**/producer/**/*.go", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/consumers
              desc: "rule 5: producer, consumers and query communicate only through the log and the stores"
            - pkg: github.com/cqrsflow/cqrsflow/query
              desc: "rule 5: producer, consumers and query communicate only through the log and the stores"
        5-consumers:
          files: ["**/consumers/**/*.go", "!**/*test/**", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/producer
              desc: "rule 5: producer, consumers and query communicate only through the log and the stores"
            - pkg: github.com/cqrsflow/cqrsflow/query
              desc: "rule 5: producer, consumers and query communicate only through the log and the stores"
        5-query:
          files: ["**/query/**/*.go", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/producer
              desc: "rule 5: producer, consumers and query communicate only through the log and the stores"
            - pkg: github.com/cqrsflow/cqrsflow/consumers
              desc: "rule 5: producer, consumers and query communicate only through the log and the stores"
        5-compare:
          files: ["**/compare/*.go", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/producer
              desc: "rule 5: a comparison only reads the log"
            - pkg: github.com/cqrsflow/cqrsflow/consumers
              desc: "rule 5: a comparison only reads the log"
            - pkg: github.com/cqrsflow/cqrsflow/query
              desc: "rule 5: a comparison only reads the log"
        6-concrete:
          files: ["**/producer/**/*.go", "**/consumers/runner/*.go", "**/consumers/postgres/*.go", "**/consumers/elasticsearch/*.go", "**/consumers/history/*.go", "**/query/**/*.go", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/schemas/bench
              desc: "rule 6: only concrete read models and reactors use a domain's events"
            - pkg: github.com/cqrsflow/cqrsflow/schemas/experiment
              desc: "rule 6: only concrete read models and reactors use a domain's events"
            - pkg: github.com/cqrsflow/cqrsflow/schemas/user
              desc: "rule 6: only concrete read models and reactors use a domain's events"
        7-services:
          files: ["**/services/**/*.go", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/consumers
              desc: "rule 7: services use producer.Publisher and query"
            - pkg: github.com/cqrsflow/cqrsflow/topology
              desc: "rule 7: services use producer.Publisher and query"
            - pkg: github.com/cqrsflow/cqrsflow/domain
              desc: "rule 7: services use producer.Publisher and query"
        8-nothing-imports-these:
          files: ["**/*.go", "!**/cmd/**/*.go", "!**/integration/*.go", "!**/integration/**/*.go"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/cmd
              desc: "rule 8: nothing imports cmd"
            - pkg: github.com/cqrsflow/cqrsflow/integration
              desc: "rule 8: nothing imports integration"
        9-experiment:
          list-mode: strict
          files: ["**/experiment/*.go", "!**/domain/**", "!**/schemas/**", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event]
        10-services:
          files: ["**/producer/**/*.go", "**/consumers/**/*.go", "**/query/**/*.go", "**/compare/**/*.go", "!$test"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/services
              desc: "rule 10: engines check permissions through an interface"
        11-cedar:
          files: ["**/*.go", "!**/services/policy/*.go", "!$test"]
          deny:
            - pkg: github.com/cedar-policy/cedar-go
              desc: "rule 11: only services/policy imports Cedar"
        12-root:
          files: ["**/*.go", "!**/cmd/**/*.go", "!**/examples/**/*.go", "!**/cqrsflowtest/*.go", "!**/app_test.go", "!**/example_test.go", "!**/shop_test.go"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow$
              desc: "rule 12: only programs import the module's root package"
        12-cli:
          files: ["**/*.go", "!**/cqrsflow.go"]
          deny:
            - pkg: github.com/cqrsflow/cqrsflow/internal/cli
              desc: "rule 12: only the module's root runs the command line"
        13-elasticsearch:
          files: ["**/*.go", "!**/internal/elastic/*.go", "!**/integration/containers/*.go"]
          deny:
            - pkg: github.com/elastic
              desc: "rule 13: only internal/elastic talks to Elasticsearch"
        13-esapi:
          files: ["**/internal/elastic/*.go"]
          deny:
            - pkg: github.com/elastic/go-elasticsearch/v8$
              desc: "rule 13: use only esapi of go-elasticsearch; the rest compiles its typed API"
            - pkg: github.com/elastic/go-elasticsearch/v8/typedapi
              desc: "rule 13: use only esapi of go-elasticsearch; the rest compiles its typed API"
            - pkg: github.com/elastic/go-elasticsearch/v8/esutil
              desc: "rule 13: use only esapi of go-elasticsearch; the rest compiles its typed API"
  exclusions:
    generated: strict
    rules:
      # Comments may also begin like "BrokerDefault, as Config.Replication, …".
      - linters: [revive]
        text: "should be of the form"
      - path: _test\.go|internal/kafkaclient/client\.go
        linters: [forbidigo]
      - path: _test\.go
        linters: [errcheck, bodyclose, errorlint]
        text: "(Close|Sync|response body|type assertion|comparing with)"

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
