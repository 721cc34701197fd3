# Builds a tagged release, attaches its files to a draft, and pushes the images and the chart.
# See docs/internals/RELEASING.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the SBOM takes its version from the tags
          persist-credentials: false

      - name: Check the tag and extract the notes
        run: |
          mkdir bin
          deploy/release notes "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" >bin/notes.md

      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false # a release uses nothing that another run has written

      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"

      - uses: actions/setup-node@v6
        with:
          node-version: "26"
          package-manager-cache: false

      - name: Check the copies of the version
        run: make version check-clean

      - name: Build the archives, the packages and the images
        run: make release packages release-image registry-chart IMAGE="ghcr.io/${GITHUB_REPOSITORY,,}"

      - name: Check the images
        run: |
          for arch in arm64 amd64; do
            docker load --input dist/chronik-image-*-linux-"$arch".tar.gz
            docker cp "$(docker create --platform "linux/$arch" "chronik:${GITHUB_REF_NAME#v}"):/chronik" "$RUNNER_TEMP/$arch"
            go version -m "$RUNNER_TEMP/$arch" | grep "GOARCH=$arch"
          done
          docker run --rm "chronik:${GITHUB_REF_NAME#v}" version --json |
            jq --exit-status '"v" + .version == env.GITHUB_REF_NAME and (.commit | test("^[0-9a-f]+$"))'

      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: |
            bin/notes.md
            bin/registry/
            dist/
          if-no-files-found: error
          retention-days: 7

  # The jobs that can write run none of the repository's code or dependencies.
  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: release

      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          (cd dist && sha256sum --check SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Chronik ${GITHUB_REF_NAME#v}" \
            --notes-file bin/notes.md dist/*

  push:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: release

      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"

      - name: Push the images, and then the chart that needs them
        run: |
          (cd dist && sha256sum --check SHA256SUMS)
          image=ghcr.io/${GITHUB_REPOSITORY,,} version=${GITHUB_REF_NAME#v}
          for arch in amd64 arm64; do
            docker load --input "dist/chronik-image-$version-linux-$arch.tar.gz"
            docker tag "chronik:$version" "$image:$version-$arch"
            docker push "$image:$version-$arch"
          done
          docker buildx imagetools create --tag "$image:$version" "$image:$version-amd64" "$image:$version-arm64"
          helm push "bin/registry/chronik-$version.tgz" "oci://$image/charts"
