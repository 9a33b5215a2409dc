.PHONY: generate schemas-check third-party lint linters format tool-versions

# By default, the tools are compiled from source on first use, which takes minutes. To use installed ones, set these
# variables to their paths.
BUF_VERSION = 1.66.0
GOLANGCI_LINT_VERSION = 2.16.0
ACTIONLINT_VERSION = 1.7.12
BUF ?= go run github.com/bufbuild/buf/cmd/buf@v$(BUF_VERSION)
GOLANGCI_LINT ?= go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_LINT_VERSION)
ACTIONLINT ?= go run github.com/rhysd/actionlint/cmd/actionlint@v$(ACTIONLINT_VERSION)

# Generates the Go code for the protobuf files of schemas/ and the examples.
generate: third-party
	$(BUF) generate schemas --output schemas
	$(BUF) generate auth/accounts/internal/schemas --output auth/accounts/internal/schemas
	$(BUF) generate internal/testkit/schemas --output internal/testkit/schemas
	$(BUF) generate examples/shop --output examples/shop
	$(BUF) generate examples/school --output examples/school
	$(BUF) generate docs/examples/depot --output docs/examples/depot
	$(BUF) generate internal/testkit/dcb --output internal/testkit/dcb
	$(BUF) generate internal/testkit/freight --output internal/testkit/freight
	$(BUF) generate internal/testkit/hotel --output internal/testkit/hotel
	$(BUF) generate internal/testkit/ledger --output internal/testkit/ledger
	$(BUF) generate internal/testkit/lending --output internal/testkit/lending
	$(BUF) generate integration/random/internal --output integration/random/internal
	$(BUF) generate docs/examples/giftcard --output docs/examples/giftcard
	$(BUF) generate docs/examples/ticket --output docs/examples/ticket

# Fails if generated code is stale, or if a schema violates buf's lint rules or cannot read the data of the latest
# release. SCHEMAS_AGAINST=<commit> sets the version to compare with.
schemas-check: third-party
	BUF="$(BUF)" tools/schemas/check.sh

third-party:
	@go run -C tools ./schemas ../dist/third_party

# Fails if the source is not formatted, or violates a rule of .golangci.yml or of internal/codecheck. PACKAGES selects
# the packages for golangci-lint.
#
# Each checkout has a separate cache. A shared cache returns findings with the paths of another checkout, and if that
# checkout is gone, the linter cannot read the comments that suppress them.
PACKAGES ?= ./...
lint: linters
	go test ./internal/codecheck

linters:
	GOLANGCI_LINT_CACHE="$(CURDIR)/dist/lint-cache" $(GOLANGCI_LINT) run $(PACKAGES)
	$(ACTIONLINT)

tool-versions:
	@echo buf=$(BUF_VERSION) actionlint=$(ACTIONLINT_VERSION)

format:
	$(GOLANGCI_LINT) fmt

.PHONY: test race race-full caches

# Runs the tests. Those that need Docker are skipped without it.
test:
	go test ./...

# The packages that start goroutines. The slowest comes first, so that it does not run alone at the end.
RACE_PACKAGES = ./producer/... \
	./auth/accounts/... ./consumers/... ./extras/embedded/... ./extras/personaldata/... ./gateway/... \
	./internal/access/... ./internal/app/... ./internal/backup ./internal/base/lifecycle ./internal/base/secret \
	./internal/base/tracing ./internal/cmdline ./internal/config/datadir ./internal/devserver/... ./internal/http/... \
	./internal/kafka/partitionlog ./internal/kafka/txn ./internal/model/usercode ./internal/process \
	./internal/readmodel/... ./query/... ./topology ./variants/compare/...

# The engines that batch records concurrently. All of RACE_PACKAGES would take .ci/run beyond its 90 minutes.
QUICK_RACE_PACKAGES = ./consumers/internal/runner ./internal/kafka/txn ./producer/internal/publisher

race:
	go test -tags integration -race -short $(QUICK_RACE_PACKAGES)

# integration/application runs whole applications on embedded servers.
race-full:
	go test -tags integration -race -timeout 25m . ./integration/application $(RACE_PACKAGES)

# Compiles and analyzes what the steps of .ci/run need, in their order, and runs no test.
caches:
	go list -export -test -tags integration ./...
	$(MAKE) linters
	go -C helm/tests vet ./...
	go -C benchmarks vet ./...
	go list -export -test -tags integration -race $(QUICK_RACE_PACKAGES)

.PHONY: site site-serve

SITE_TOOLS = dist/site-tools

# Builds the documentation site in dist/site. Fails on a broken link, and on a page that is not in the navigation.
site: $(SITE_TOOLS)/installed
	$(SITE_TOOLS)/bin/mkdocs build --strict

# Serves the documentation site, and rebuilds it whenever a page changes.
site-serve: $(SITE_TOOLS)/installed
	$(SITE_TOOLS)/bin/mkdocs serve

$(SITE_TOOLS)/installed: tools/site/requirements.txt
	python3 -m venv $(SITE_TOOLS)
	$(SITE_TOOLS)/bin/pip install --quiet --requirement $<
	touch $@

.PHONY: chart binary image release

# Tests the Helm chart and its README.
chart:
	go -C helm/tests test ./...

IMAGE ?= cqrsflow
VERSION ?= $(shell git describe --tags --always --dirty)
COMMIT ?= $(shell git rev-parse HEAD)
DATE ?= $(shell git log -1 --format=%cI)
# The certificate authorities that the image trusts; those of this host by default.
CA_CERTIFICATES ?= /etc/ssl/certs/ca-certificates.crt
CLI = github.com/cqrsflow/cqrsflow/cli
LINKED = -X $(CLI).linkedVersion=$(VERSION) -X $(CLI).linkedCommit=$(COMMIT) -X $(CLI).linkedDate=$(DATE)

# Builds dist/cqrsflow, a static binary that contains its version, for GOOS and GOARCH.
binary:
	CGO_ENABLED=0 go build -trimpath -ldflags "-s -w $(LINKED)" -o dist/cqrsflow ./cmd/cqrsflow

# Builds the image $(IMAGE):$(VERSION), for Linux. Needs Go and Docker, and pulls nothing.
image: export GOOS = linux
image: binary
	@test -s $(CA_CERTIFICATES) || { echo "no certificate authorities in $(CA_CERTIFICATES): set a PEM file with make image CA_CERTIFICATES=FILE"; exit 1; }
	rm -rf dist/image
	mkdir -p dist/image/etc/ssl/certs dist/image/data dist/image/tmp
	chmod 1777 dist/image/data dist/image/tmp
	cp dist/cqrsflow dist/image/cqrsflow
	cp $(CA_CERTIFICATES) dist/image/etc/ssl/certs/ca-certificates.crt
	echo 'cqrsflow:x:65532:65532::/data:/' > dist/image/etc/passwd
	echo 'cqrsflow:x:65532:' > dist/image/etc/group
	docker build -q $(if $(GOARCH),--platform linux/$(GOARCH)) -t $(IMAGE):$(VERSION) --build-arg VERSION=$(VERSION) --build-arg COMMIT=$(COMMIT) --build-arg DATE=$(DATE) .
	@echo $(IMAGE):$(VERSION)

PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

# Writes what a release has into dist/release: for each platform a program and a list of what is in it (SBOM, in CycloneDX),
# and the checksums.
release:
	rm -rf dist/release
	mkdir -p dist/release
	set -e; for p in $(PLATFORMS); do \
	  GOOS=$${p%/*} GOARCH=$${p#*/} $(MAKE) -s binary; \
	  name=dist/release/cqrsflow_$(VERSION)_$${p%/*}_$${p#*/}; \
	  tar -czf $$name.tar.gz -C dist cqrsflow -C .. LICENSE README.md; \
	  go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.9.0 bin -json -version $(VERSION) -output $$name.sbom.json dist/cqrsflow; \
	done
	cd dist/release && sha256sum * > checksums.txt

.PHONY: references

# Writes the references of the command line and the settings, the OpenAPI document, and the gateway's golden routes.
references:
	go test -tags integration ./cli -run 'Settings|CommandLineIsDocumented|TestDev$$' -update
	go test ./gateway -run TestResolvedRoutes -update
