name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  # These two run the soak.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      # The tests build earlier releases from the history.
      - uses: actions/checkout@v6
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: devcontainers/ci@v0.3
        with:
          push: never
          env: CI=true
          runCmd: .ci/run

  soak-parts:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - id: list
        run: |
          node --input-type=module >>"$GITHUB_OUTPUT" <<'END'
          import { soakParts } from './scripts/test-suites.mjs';
          console.log(`parts=${JSON.stringify(Object.keys(soakParts))}`);
          END

  soak:
    needs: soak-parts
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.soak-parts.outputs.parts) }}
    steps:
      - uses: actions/checkout@v6
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: devcontainers/ci@v0.3
        with:
          push: never
          env: CI=true
          runCmd: source /opt/lanemq-tools/env && npm run test:soak -- ${{ matrix.part }}

  # Builds the artifacts. A maintainer publishes them: see CONTRIBUTING.md.
  release:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      # The archive and the server wheel contain this Node.
      - uses: actions/setup-node@v6
        with: { node-version: 26 }
      - id: check-tag
        run: |
          version="$(node --print 'require("./package.json").version')"
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but package.json has version $version." >&2
            exit 1
          fi
      - run: npm run release
      - uses: actions/upload-artifact@v6
        with:
          name: lanemq-${{ github.ref_name }}
          path: release/
          if-no-files-found: error
