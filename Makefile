.PHONY: generate schemas-check third-party lint

BUF = go tool -modfile=tools/go.mod buf

# Generates the Go code for the protobuf files of schemas/ and the examples. Needs only Go. The first run builds buf, which takes
# minutes.
generate: third-party
	$(BUF) generate schemas --output schemas
	$(BUF) generate examples/shop --output examples/shop
	$(BUF) generate examples/school --output examples/school
	$(BUF) generate internal/testkit/dcb --output internal/testkit/dcb
	$(BUF) generate docs/examples/ticket --output docs/examples/ticket

# Fails if generated code is stale, or if a schema violates buf's lint rules or cannot read the data of the latest
# release. SCHEMAS_AGAINST=<commit> sets the version to compare with.
schemas-check: third-party
	BUF="$(BUF)" tools/schemas/check.sh

third-party:
	@mkdir -p dist/third_party/buf/validate
	@go run -C tools ./schemas > dist/third_party/buf/validate/validate.proto

# Fails if the source violates a rule of .golangci.yml. tools/lint pins the version of the linter. The first run builds
# it, which takes minutes. PACKAGES sets what to check.
PACKAGES ?= ./...
lint:
	go tool -modfile=tools/lint/go.mod golangci-lint run $(PACKAGES)

.PHONY: test race-packages

# All tests. Those that need Docker are skipped without it.
test:
	go test ./...

# Prints the packages that start goroutines, for the race detector.
race-packages:
	@echo ./producer/... ./consumers/... ./topology ./internal/readside/readstore ./compare/... ./accounts/... ./gateway/... ./internal/http/... ./internal/security/policy ./internal/security/token ./internal/base/lifecycle ./embedded/...

.PHONY: chart binary image release

# Tests the Helm chart and its README.
chart:
	go -C helm test ./...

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
