name: full
on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  full:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ (matrix.part == 'soak' || matrix.part == 'random') && 75 || 45 }}
    strategy:
      fail-fast: false
      matrix:
        # The parts "servers" and "cluster" are missing, because they need start scripts from outside the repository.
        part:
          [release, upgrade, race, recovery, robustness, overload, takeover, warm-stores, scale-out, keyed, acl, kafka3, three-brokers,
          broker-faults, late-requests, schedules,
          erasure, topics, webhooks, jobs, commit, platforms, tiered, clients, browser, backends, long-log, rebuilds,
          soak, random, mutants, peers]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the release is built from the history
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends python3-venv prometheus nginx-light pgbouncer kcat
      - run: .ci/full ${{ matrix.part }}
