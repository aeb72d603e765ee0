# Runs each stage of .ci/run as a job of its own. Once a week it runs instead the stages of .ci/release that have the
# other long tests, or try other versions of PostgreSQL, logins, systems, browsers and brokers.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 1'

env:
  SCRIPT: ${{ github.event_name == 'schedule' && 'release' || 'run' }}

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  stages:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        shell: bash
        run: |
          words=()
          [ "$SCRIPT" = run ] || words=('other long tests' PostgreSQL login Debian cluster WebKit RabbitMQ kafka sqs engines)
          names=$(".ci/$SCRIPT" --list "${words[@]}" | jq --raw-input . | jq --slurp --compact-output .)
          echo "names=$names" >>"$GITHUB_OUTPUT"

  stage:
    name: ${{ matrix.stage }}
    needs: stages
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.stages.outputs.names) }}
    container:
      image: debian:12
      # Tests make network namespaces and mounts, and keep their servers in /dev/shm.
      options: --init --privileged --shm-size 4g
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      # For GCC, other versions of PostgreSQL, and the search engines.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: |
          git config --global --add safe.directory "$PWD"
          ".ci/$SCRIPT" "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ strategy.job-index }}
          path: .rowbell/ci/*/*.log
          include-hidden-files: true
