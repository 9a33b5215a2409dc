#!/bin/sh
# Compares the generated code with the schemas, and the schemas with those of the latest release. `make schemas-check`
# runs it, with the command for buf in BUF and an optional commit to compare with in SCHEMAS_AGAINST.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

for module in schemas auth/accounts/internal/schemas internal/testkit/schemas examples/shop examples/school; do
  $BUF lint "$module"
  mkdir -p "$tmp/fresh/$module"
  cp -R "$module/." "$tmp/fresh/$module"
  find "$tmp/fresh/$module" -name '*.pb.go' -delete
  $BUF generate "$module" --output "$tmp/fresh/$module"
  diff -rq "$module" "$tmp/fresh/$module" || {
    echo 'The generated code is not that of the schemas: run make generate, and delete files whose schema is gone.' >&2
    exit 1
  }
done

against=${SCHEMAS_AGAINST:-$(cat integration/release/commit.txt)}
mkdir "$tmp/old"
git archive --output "$tmp/old.tar" "$against" schemas auth/accounts/internal/schemas internal/testkit/schemas examples/shop examples/school
tar -xf "$tmp/old.tar" -C "$tmp/old"
mkdir -p "$tmp/old/internal/testkit"
cp -R internal/testkit/freight internal/testkit/hotel internal/testkit/ledger internal/testkit/lending "$tmp/old/internal/testkit" # buf.yaml names them
mkdir "$tmp/old/integration"
cp -R integration/random "$tmp/old/integration" # buf.yaml names it
mkdir -p "$tmp/old/docs/examples"
cp -R docs/examples/depot docs/examples/giftcard docs/examples/ticket "$tmp/old/docs/examples" # buf.yaml names them
mkdir "$tmp/old/dist"
cp -R dist/third_party "$tmp/old/dist"
cp buf.yaml "$tmp/old"
for module in schemas auth/accounts/internal/schemas internal/testkit/schemas examples/shop examples/school; do
  $BUF breaking "$module" --against "$tmp/old/$module" || {
    echo "The schemas cannot read all data of $against." >&2
    exit 1
  }
done
