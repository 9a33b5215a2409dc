version: 2
updates:
  - package-ecosystem: gomod
    directories: ["/", "/benchmarks", "/helm", "/tools"]
    schedule: {interval: weekly}
    groups:
      go: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: weekly}
    groups:
      actions: {patterns: ["*"]}
