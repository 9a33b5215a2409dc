# Configuration of golangci-lint. `make lint` runs the version that the Makefile pins.
version: "2"

run:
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
      # TestImportRulesMatchTheTree checks that each glob matches a file, and that each package exists.
      rules:
        1-event:
          list-mode: strict
          files: ["${config-path}/event/*.go", "${config-path}/internal/base/secret/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/internal/base/hidden, github.com/cqrsflow/cqrsflow/internal/base/maxsize]
        1-principal:
          list-mode: strict
          files: ["${config-path}/event/principal/*.go", "!$test"]
          allow: [$gostd, github.com/cqrsflow/cqrsflow/event$]
        2-decider:
          list-mode: strict
          files: ["${config-path}/decider/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/cqrsflow/cqrsflow/event
            - github.com/cqrsflow/cqrsflow/internal/model/aggregates
            - github.com/cqrsflow/cqrsflow/internal/model/codec
            - github.com/cqrsflow/cqrsflow/internal/model/personal
            - github.com/cqrsflow/cqrsflow/internal/model/prepared
            - github.com/cqrsflow/cqrsflow/internal/model/wire
            - github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1
            - google.golang.org/protobuf
        2-topology:
          list-mode: strict
          files: ["${config-path}/topology/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/cqrsflow/cqrsflow/event
            - github.com/cqrsflow/cqrsflow/internal/base/backoff
            - github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient
            - github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog
            - github.com/cqrsflow/cqrsflow/internal/model/wire
            - github.com/twmb/franz-go
        3-domain:
          list-mode: strict
          files: ["**/internal/domain/**", "**/experiments/internal/experiment/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain
            - github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas
            - github.com/cqrsflow/cqrsflow/decider$
            - github.com/cqrsflow/cqrsflow/event
            - github.com/cqrsflow/cqrsflow/internal/base/terminal
            - github.com/cqrsflow/cqrsflow/internal/model/wire
            - github.com/cqrsflow/cqrsflow/schemas
            - gonum.org/v1/gonum/mathext
            - google.golang.org/protobuf
        3-examples:
          files: ["${config-path}/examples/**", "${config-path}/docs/examples/depot/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/internal, desc: "rule 3: examples use only the supported API"}
        3-examples-and-their-tests:
          files: ["${config-path}/examples/**", "${config-path}/docs/examples/**"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/producer/server, desc: "rule 3: examples use only the supported API"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/server, desc: "rule 3: examples use only the supported API"}
            - {pkg: github.com/cqrsflow/cqrsflow/query/server, desc: "rule 3: examples use only the supported API"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/enginetest, desc: "rule 3: examples use only the supported API"}
        3-no-examples:
          files: ["**/*.go", "!${config-path}/examples/**", "!${config-path}/docs/examples/**", "!${config-path}/cmd/**",
            "!${config-path}/integration/**", "!${config-path}/internal/testkit/**", "!${config-path}/consumers/enginetest/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/examples, desc: "rule 3: only tests and cmd know the sample shop"}
        # Go's rule for folders named internal hides the engine of each stage from the other stages.
        4-producer:
          files: ["${config-path}/producer/**", "!$test"]
          deny:
            # With the slash, the packages consumers and query themselves are allowed. They have no engine.
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/, desc: "rule 4: the stages meet only in the log and in the tables"}
            - {pkg: github.com/cqrsflow/cqrsflow/query/, desc: "rule 4: the stages meet only in the log and in the tables"}
        4-consumers:
          files: ["${config-path}/consumers/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/producer/, desc: "rule 4: the stages meet only in the log and in the tables"}
            - {pkg: github.com/cqrsflow/cqrsflow/query/, desc: "rule 4: the stages meet only in the log and in the tables"}
        4-query:
          files: ["${config-path}/query/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/producer, desc: "rule 4: the stages meet only in the log and in the tables"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/, desc: "rule 4: the stages meet only in the log and in the tables"}
        4-write-side:
          files: ["${config-path}/producer/*.go", "${config-path}/producer/internal/processor/**", "${config-path}/producer/internal/publisher/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/internal/readmodel, desc: "rule 4: the write side and the read side meet only in the log"}
        4-read-side:
          files: ["${config-path}/consumers/internal/**", "${config-path}/consumers/elasticsearch/internal/**", "${config-path}/variants/compare/internal/**",
            "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/producer, desc: "rule 4: the write side and the read side meet only in the log"}
        4-below-the-stages:
          files: ["${config-path}/internal/**", "${config-path}/schemas/**", "!${config-path}/internal/app/**",
            "!${config-path}/internal/backup/**", "!${config-path}/internal/cmdline/**", "!${config-path}/internal/testkit/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/producer, desc: "rule 4: below internal, only the assembly and test support import a stage"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers, desc: "rule 4: below internal, only the assembly and test support import a stage"}
            - {pkg: github.com/cqrsflow/cqrsflow/query, desc: "rule 4: below internal, only the assembly and test support import a stage"}
        4-servers:
          files:
            - "**/*.go"
            # The assembly.
            - "!${config-path}/*.go"
            - "!${config-path}/internal/app/**"
            - "!${config-path}/internal/backup/**"
            - "!${config-path}/internal/cmdline/**"
            - "!${config-path}/cli/**"
            - "!${config-path}/imports/server/**"
            # The features.
            - "!${config-path}/auth/**"
            - "!${config-path}/consumers/connectors/**"
            - "!${config-path}/consumers/elasticsearch/**"
            - "!${config-path}/consumers/replies/**"
            - "!${config-path}/consumers/schedule/**"
            - "!${config-path}/extras/**"
            - "!${config-path}/gateway/**"
            - "!${config-path}/variants/**"
            # Tests and benchmarks.
            - "!$test"
            - "!${config-path}/consumers/enginetest/**"
            - "!${config-path}/consumers/projection/projectiontest/**"
            - "!${config-path}/cqrsflowtest/**"
            - "!${config-path}/integration/**"
            - "!${config-path}/internal/testkit/**"
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/producer/server, desc: "rule 4: only the assembly, features and tests start a stage"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/server, desc: "rule 4: only the assembly, features and tests start a stage"}
            - {pkg: github.com/cqrsflow/cqrsflow/query/server, desc: "rule 4: only the assembly, features and tests start a stage"}
        4-enginetest:
          files: ["**/*.go", "!${config-path}/consumers/enginetest/**", "!${config-path}/integration/**",
            "!${config-path}/internal/testkit/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/enginetest, desc: "rule 4: only tests and benchmarks reach into the engines of consumers"}
        5-features:
          files:
            - "**/*.go"
            - "!${config-path}/auth/**"
            - "!${config-path}/consumers/connectors/**"
            - "!${config-path}/consumers/elasticsearch/**"
            - "!${config-path}/consumers/replies/**"
            - "!${config-path}/consumers/schedule/**"
            - "!${config-path}/extras/**"
            - "!${config-path}/gateway/**"
            - "!${config-path}/variants/**"
            - "!${config-path}/internal/devserver/**"
            # Programs and tests choose their features.
            - "!$test"
            - "!${config-path}/cmd/**"
            - "!${config-path}/consumers/enginetest/**"
            - "!${config-path}/consumers/projection/projectiontest/**"
            - "!${config-path}/cqrsflowtest/**"
            - "!${config-path}/docs/examples/**"
            - "!${config-path}/examples/**"
            - "!${config-path}/integration/**"
            - "!${config-path}/internal/testkit/**"
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/auth, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/connectors, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/elasticsearch, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/replies, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/consumers/schedule, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/extras, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/gateway, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/variants, desc: "rule 5: the core imports no feature"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/devserver, desc: "rule 5: the core imports no feature"}
        6-cedar:
          files: ["**/*.go", "!${config-path}/internal/access/policy/*.go", "!$test"]
          deny:
            - {pkg: github.com/cedar-policy/cedar-go, desc: "rule 6: only internal/access/policy imports Cedar"}
        6-pebble:
          files: ["**/*.go", "!${config-path}/producer/internal/processor/internal/store/*.go",
            "!${config-path}/producer/internal/processor/disk_test.go", "!${config-path}/variants/compare/internal/replay/*.go",
            "!${config-path}/internal/testkit/**"]
          deny:
            - {pkg: github.com/cockroachdb/pebble, desc: "rule 6: only the stores of the processor and of compare import Pebble"}
        6-elasticsearch:
          files: ["**/*.go", "!${config-path}/consumers/elasticsearch/internal/elastic/*.go", "!${config-path}/internal/testkit/containers/*.go"]
          deny:
            - {pkg: github.com/elastic, desc: "rule 6: only consumers/elasticsearch/internal/elastic talks to Elasticsearch"}
        6-esapi:
          files: ["${config-path}/consumers/elasticsearch/internal/elastic/*.go"]
          deny:
            - {pkg: github.com/elastic/go-elasticsearch/v8$, desc: "rule 6: use only esapi of go-elasticsearch; the rest compiles its typed API"}
            - {pkg: github.com/elastic/go-elasticsearch/v8/typedapi, desc: "rule 6: use only esapi of go-elasticsearch; the rest compiles its typed API"}
            - {pkg: github.com/elastic/go-elasticsearch/v8/esutil, desc: "rule 6: use only esapi of go-elasticsearch; the rest compiles its typed API"}
        7-engines:
          files: ["${config-path}/consumers/internal/**", "${config-path}/consumers/elasticsearch/internal/**", "!${config-path}/consumers/internal/admin/**",
            "!${config-path}/consumers/internal/httpapi/**", "!${config-path}/consumers/internal/monitor/**", "!$test"]
          deny:
            - {pkg: github.com/cqrsflow/cqrsflow/cli, desc: "rule 7: an engine imports nothing above it"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/app, desc: "rule 7: an engine imports nothing above it"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/process, desc: "rule 7: an engine imports nothing above it"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/http, desc: "rule 7: an engine imports nothing above it"}
            - {pkg: github.com/cqrsflow/cqrsflow/internal/access/authn, desc: "rule 7: an engine imports nothing above it"}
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
