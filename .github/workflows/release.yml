# A tag such as v0.1.0 makes a release. CONTRIBUTING.md says what to do before.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
env:
  VERSION: ${{ github.ref_name }}
  IMAGE: ghcr.io/${{ github.repository }}
jobs:
  release:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x # the latest, with all fixes of the standard library
          check-latest: true
      - name: Known vulnerabilities
        run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
      - name: Binaries, SBOM and checksums
        run: make release
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Image
        run: |
          for arch in amd64 arm64; do
            make image GOARCH=$arch
            docker tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-$arch"
            docker push "$IMAGE:$VERSION-$arch"
          done
          docker buildx imagetools create -t "$IMAGE:$VERSION" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
      - name: Chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          helm package helm/cqrsflow --version "${VERSION#v}" --app-version "$VERSION" --destination dist
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push "dist/cqrsflow-${VERSION#v}.tgz" "oci://ghcr.io/$GITHUB_REPOSITORY_OWNER/charts"
      - name: Release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v v="## ${VERSION#v}" 'index($0, "## ") == 1 { on = index($0, v) == 1; next } on' CHANGELOG.md >dist/notes.md
          gh release create "$VERSION" --verify-tag --title "$VERSION" --notes-file dist/notes.md dist/release/*
