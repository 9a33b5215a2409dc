package token

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRolesAreLimitedForAUserAndNotForAMapping(t *testing.T) {
	var groups, mapping []string
	for i := range 31 {
		groups = append(groups, fmt.Sprint("group", i))
		mapping = append(mapping, fmt.Sprintf("group%d: role%[1]d", i))
	}

	issuer := newOpenID(t).URL + "/shop"
	verifier := verifierOf(t, fmt.Sprintf("sso: {issuer: %q, audience: api, roles_claim: groups, roles: {%s}}",
		issuer, strings.Join(mapping, ", ")))
	claims := object{"iss": issuer, "aud": "api", "sub": "ada", "iat": now.Unix(), "exp": now.Unix() + 60}
	header := object{"typ": "at+jwt"}

	verified, err := verifier.Verify(t.Context(), sign(t, "ES256", header, with(claims, "groups", groups[:16])))
	require.NoError(t, err)
	require.Len(t, verified.Roles, 16)

	_, err = verifier.Verify(t.Context(), sign(t, "ES256", header, with(claims, "groups", groups[:17])))
	require.ErrorIs(t, err, ErrRejected)
	require.ErrorContains(t, err, "17 roles, and at most 16")
}
