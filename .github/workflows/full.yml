# The long searches, the repeats and the slow tests of "make check-full".
name: Full check

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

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
          names=$(make full-list | jq -Rcn '[inputs]')
          echo "names=$names" >>"$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.name }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.list.outputs.names) }}
    # Only for a runner that is discarded after the job: the tests get root on it.
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the SBOM takes its version from the tags
          persist-credentials: false

      - uses: ./.github/actions/debian
        with:
          command: .ci/install && make ${{ matrix.name }}

      - name: Collect failing fuzz inputs and the artifacts of tests
        if: failure()
        run: |
          { git ls-files --others --exclude-standard; echo bin/_artifacts; } |
            sudo tar --create --gzip --ignore-failed-read --files-from - --file "$RUNNER_TEMP/failure.tar.gz"

      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: ${{ matrix.name }}
          path: ${{ runner.temp }}/failure.tar.gz
          overwrite: true
