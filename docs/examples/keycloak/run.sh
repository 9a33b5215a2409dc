#!/usr/bin/env bash
# Runs Keycloak and a cqrsflow whose users are in Keycloak, until Ctrl-C. docs/guides/oidc.md says what to try. Arguments are
# flags for `cqrsflow dev`. KEYCLOAK is a command that runs Keycloak on the port that it is given, with the administrator
# admin and the password admin; without it, Docker does that. PORT is Keycloak's port, and CQRSFLOW the program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd) port=${PORT:-8180}
keycloak=http://localhost:$port work=$(mktemp -d)
trap 'trap - EXIT; kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

if [ -n "${KEYCLOAK:-}" ]; then
  "$KEYCLOAK" "$port" >"$work/keycloak.log" 2>&1 &
else
  docker run --rm -p "127.0.0.1:$port:8080" -e KC_BOOTSTRAP_ADMIN_USERNAME=admin -e KC_BOOTSTRAP_ADMIN_PASSWORD=admin \
    quay.io/keycloak/keycloak:26.4 start-dev >"$work/keycloak.log" 2>&1 &
fi
echo "Keycloak is starting at $keycloak"
until curl -sf -o /dev/null "$keycloak/realms/master"; do
  kill -0 $! 2>/dev/null || { cat "$work/keycloak.log" >&2; exit 1; }
  sleep 1
done

# A realm with a client for the console, two roles, and the user ada with the password ada.
token=$(curl -sf "$keycloak/realms/master/protocol/openid-connect/token" -d grant_type=password -d client_id=admin-cli -d username=admin -d password=admin |
  sed 's/.*"access_token":"\([^"]*\)".*/\1/')
curl -sf -H "Authorization: Bearer $token" -H 'Content-Type: application/json' -d "@$here/realm.json" "$keycloak/admin/realms"

sed "s/8180/$port/" "$here/providers.yaml" >"$work/providers.yaml"
"${CQRSFLOW:-cqrsflow}" dev --oidc-providers "$work/providers.yaml" "$@" &
wait $!
