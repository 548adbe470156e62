# Builds the wheels, the image and the chart for a tag, and attaches the files to a draft release.
# CONTRIBUTING.md lists the variable and the secrets that the repository needs.
name: Release

on:
  push:
    tags: ["v[0-9]*", "[0-9]*"]

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

defaults:
  run:
    shell: bash

env:
  IMAGE: ${{ vars.IMAGE_REPOSITORY }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      version: ${{ steps.tag.outputs.version }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: tag
        name: Compare the tag with the version
        run: |
          version=$(.github/scripts/release-version "$GITHUB_REF_NAME")
          echo "version=$version" >>"$GITHUB_OUTPUT"

  wheels:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        python: ["3.11", "3.12", "3.13", "3.14", "3.15"]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    container:
      # Wheels that are built on the runner itself would need a newer glibc than docs/install.md states.
      image: python:${{ matrix.python }}-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # pip must never clone a shallow checkout
          persist-credentials: false
      - name: Build the packages, and test a node that runs from the wheel
        run: |
          AUDITWHEEL_PLAT=manylinux_2_34_$(uname -m) make pyz
          make installs ARGS="-k wheel"
      - uses: actions/upload-artifact@v7
        with:
          name: wheels-${{ matrix.python }}-${{ runner.arch }}
          path: dist/*manylinux*.whl
          if-no-files-found: error
      # Every job builds these files, and one copy is enough.
      - uses: actions/upload-artifact@v7
        if: matrix.python == '3.11' && runner.arch == 'X64'
        with:
          name: portable
          path: |
            dist/*.tar.gz
            dist/*-any.whl
          if-no-files-found: error

  # Each architecture has its own runner, because compiling under emulation is very slow.
  image:
    needs: [version, wheels]
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, arch: amd64}
          - {runner: ubuntu-24.04-arm, arch: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    env:
      TAG: ${{ needs.version.outputs.version }}-${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .github/scripts/registry-login
        env:
          REGISTRY_USERNAME: ${{ secrets.REGISTRY_USERNAME }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - name: Build and push the image of one architecture
        run: |
          docker build --tag "$IMAGE:$TAG" .
          docker run --rm "$IMAGE:$TAG" --version
          docker push "$IMAGE:$TAG"

  manifest:
    needs: [version, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    env:
      VERSION: ${{ needs.version.outputs.version }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .github/scripts/registry-login
        env:
          REGISTRY_USERNAME: ${{ secrets.REGISTRY_USERNAME }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - name: Push the multi-architecture image
        run: docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"

  chart:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .github/scripts/package-chart deploy/helm/regatta "$VERSION" dist
        env:
          VERSION: ${{ needs.version.outputs.version }}
      - uses: actions/upload-artifact@v7
        with:
          name: chart
          path: dist/*.tgz
          if-no-files-found: error

  draft:
    needs: [wheels, manifest, chart]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - name: Attach the files to a draft release
        run: |
          sums=$(sha256sum -- *)
          echo "$sums" >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
