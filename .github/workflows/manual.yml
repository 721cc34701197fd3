# Publishes the manual of the latest release on GitHub Pages. See docs/internals/RELEASING.md.
name: Manual

on:
  release:
    types: [released]
  workflow_dispatch:

permissions: {}

concurrency: manual

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false

      - run: make manual

      - uses: actions/upload-pages-artifact@v5
        with:
          path: bin/site/manual

  # The job that can write runs none of the repository's code or dependencies.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@v5
