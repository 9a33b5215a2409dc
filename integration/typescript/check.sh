#!/usr/bin/env bash
# Generates TypeScript from docs/openapi.json, which a test keeps current, and compiles client.ts against it. It needs npm.
set -euo pipefail
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp client.ts ../../docs/openapi.json "$work"
cd "$work"
npm install --silent --no-audit --no-fund --prefix . openapi-typescript@7.13.0 openapi-fetch@0.17.0 typescript@5.9.3
npx openapi-typescript openapi.json -o api.d.ts
npx tsc --strict --noEmit --target es2022 --module preserve client.ts
echo "client.ts compiles"
