# Builds the files of a release with dev/release, and attaches them to a draft. Publishing the draft is left to a maintainer.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: dev/release notes "$GITHUB_REF_NAME"

  build:
    needs: tag
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        part:
          - {step: archive, container: 'debian:12'}
          - {step: deb, container: 'debian:12'}
          - {step: deb, container: 'debian:13'}
          - {step: image, container: ''} # on the runner itself, which has Docker
        include:
          - runner: ubuntu-24.04
            part: {step: clients, container: 'debian:12'}
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.part.container }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: dev/release "$STEP"
        env:
          STEP: ${{ matrix.part.step }}
      - uses: actions/upload-artifact@v7
        with:
          name: release-${{ strategy.job-index }}
          path: .rowbell/release/
          include-hidden-files: true
          if-no-files-found: error

  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: .rowbell/release
          merge-multiple: true
      - run: dev/release checksums && dev/release notes "$GITHUB_REF_NAME" >.rowbell/notes.md
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file .rowbell/notes.md .rowbell/release/*
        env:
          GH_TOKEN: ${{ github.token }}
