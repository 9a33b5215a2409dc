name: checks
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # new vulnerabilities become known without a change here
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  checks:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the release is built from the history
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x # the latest, with all fixes of the standard library
          check-latest: true
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends python3-venv prometheus nginx-light pgbouncer kcat
      - run: .ci/run
  vulnerabilities:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x # the latest, with all fixes of the standard library
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@latest ./...
