package token

import (
	"fmt"
	"slices"
	"strings"
)

// rejectionReason returns why a token of the provider is not a bearer access token, or "" if it is an access token.
//
// Few providers declare the type of a token. A token without a declared type must have a claim that ID tokens lack. The
// claim azp does not count, because ID tokens with several audiences also have it (OpenID Connect Core, 2).
func (p *Provider) rejectionReason(head header, claims map[string]any) string {
	const idToken = "it is an ID token, or another token that is not an access token"
	headerType := strings.TrimPrefix(strings.ToLower(head.Type), "application/")
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return claims[name] != nil })
	}
	differs := func(name, want string) bool { return has(name) && claims[name] != want }

	switch {
	case has("cnf"):
		return "it is bound to a key of its client, which is not supported"
	case headerType == mediaType:
		return ""
	case headerType != "" && headerType != "jwt":
		return fmt.Sprintf("it is a %.20q", head.Type)
	case claims["typ"] == "Bearer": // Keycloak
		return ""
	case has("typ"), differs("token_use", "access"), differs("tokenName", "access_token"): // Keycloak, Cognito, PingAM
		return idToken
	case has("nonce", "at_hash", "c_hash", "s_hash", "events"):
		return idToken
	}

	// The audience of an ID token is its client. That is also true of an access token if the client and the API share
	// one registration.
	clients := p.clientsInAudience(claims)
	switch {
	case slices.ContainsFunc(clients, func(client string) bool { return client != p.Audience }):
		return "it is an ID token, because its audience includes its client; an access token with that audience " +
			"needs the header typ " + mediaType
	// Auth0 and Entra ID use the last three claims to mark machine-to-machine tokens.
	case has("scope", "scp", "gty", "azpacr", "appidacr"):
		return ""
	case len(clients) == 0 && has("appid", "cid", "client_id"):
		return ""
	}

	return idToken
}

// clientsInAudience returns the audiences of a token that are its own client or the console.
func (p *Provider) clientsInAudience(claims map[string]any) []string {
	audiences, isList := claims["aud"].([]any)
	if !isList {
		audiences = []any{claims["aud"]}
	}

	var clients []string
	for _, value := range audiences {
		audience, _ := value.(string)
		isClient := func(claim string) bool { return claims[claim] == audience }
		isConsole := p.Console != nil && p.Console.ClientID == audience
		if isConsole || slices.ContainsFunc([]string{"azp", "appid", "cid", "client_id"}, isClient) {
			clients = append(clients, audience)
		}
	}

	return clients
}
