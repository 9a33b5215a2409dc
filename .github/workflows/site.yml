# Publishes the documentation. In the repository's settings, the source of GitHub Pages must be "GitHub Actions".
name: site
on:
  push:
    branches: [main]
    paths: [docs/**, mkdocs.yml, tools/site/**, .github/workflows/site.yml]
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: site
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - run: make site
      - uses: actions/upload-pages-artifact@v4
        with:
          path: dist/site
  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4
