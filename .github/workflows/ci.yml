name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - id: list
        shell: bash
        run: |
          names=$(.ci/run --list | jq -Rcn '[inputs] - ["skips"]')
          echo "names=$names" >>"$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.name }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.list.outputs.names) }}
    # Only for a runner that is discarded after the job: the tests get root on it.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the step upgrade uses earlier releases
          persist-credentials: false

      - uses: ./.github/actions/debian
        with:
          command: .ci/run ${{ matrix.name }}

      - uses: actions/upload-artifact@v6
        with:
          name: events-${{ matrix.name }}
          path: bin/test-events/
          if-no-files-found: ignore
          overwrite: true
          retention-days: 7

  # The one check to require for a merge. It always runs, because GitHub counts a skipped check as passed.
  check:
    needs: step
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - name: Require all steps
        run: test "${{ needs.step.result }}" = success

      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false

      - uses: actions/download-artifact@v7
        with:
          pattern: events-*
          path: bin/test-events
          merge-multiple: true

      - run: .ci/run skips

  # The release workflow builds the image only after the tag is pushed, when a fix needs another version.
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - name: Build the images
        run: make release-image

      - name: Check its version
        run: |
          version=$(deploy/release version)
          reported=$(docker run --rm "chronik:$version" version --json)
          echo "$reported"
          jq --exit-status --arg version "$version" '.version == $version and .commit == env.GITHUB_SHA' <<<"$reported"
