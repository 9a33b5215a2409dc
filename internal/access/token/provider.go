package token

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// Provider is an OpenID Connect provider, such as Keycloak, whose access tokens are accepted. docs/guides/oidc.md
// explains the file that configures providers. A Provider is safe for concurrent use.
type Provider struct {
	// Name is the prefix of the IDs of the provider's users.
	Name string `yaml:"-"`
	// Issuer is the claim iss, a URL. The provider's keys and endpoints are found below it (OpenID Connect Discovery).
	Issuer string `yaml:"issuer"`
	// Audience is the claim aud of access tokens for this API.
	Audience string `yaml:"audience"`
	// RolesClaim is the claim that contains the user's roles. A nested claim is written with dots, such as
	// realm_access.roles. Roles maps the names in that claim to the roles of this application. Other names are ignored.
	RolesClaim string            `yaml:"roles_claim"`
	Roles      map[string]string `yaml:"roles"`
	// TenantClaim is the claim that contains the user's tenant, written like RolesClaim. If it is set, a token without
	// exactly one valid tenant is rejected.
	TenantClaim string `yaml:"tenant_claim"`
	// MaxLifetime is the longest time for which a token may be valid. Default 25 h.
	MaxLifetime time.Duration `yaml:"max_lifetime"`
	// Console configures how users log in to the console with this provider. If it is nil, this provider cannot be used
	// for the console.
	Console *ConsoleClient `yaml:"console"`

	// remote fetches and caches the provider's keys.
	remote *Remote
}

// ConsoleClient is the console's registration as a client of a provider.
type ConsoleClient struct {
	// ClientID is the ID that the provider has assigned to the console. SecretFile is the file that contains the client
	// secret, and is empty for a public client.
	ClientID   string `yaml:"client_id"`
	SecretFile string `yaml:"client_secret_file"`
	// Scopes are requested at a login. Default openid.
	Scopes []string `yaml:"scopes"`
}

// defaultMaxLifetime admits the tokens of Azure's managed identities, which last 24 hours and 5 minutes.
const defaultMaxLifetime = 25 * time.Hour

var (
	providerName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}$`)
	roleName     = regexp.MustCompile(`^[a-z0-9_]{1,32}$`)
)

// ReadProviders reads a file of providers and returns them sorted by name. It does not connect to them. The error wraps
// event.ErrConfig and lists every invalid provider.
func ReadProviders(path string) ([]*Provider, error) {
	text, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	byName, err := decodeProviders(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %s", event.ErrConfig, path, strings.TrimPrefix(err.Error(), "yaml: "))
	}
	if len(byName) == 0 {
		return nil, fmt.Errorf("%w: %s has no provider", event.ErrConfig, path)
	}

	var providers []*Provider
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		provider := byName[name]
		if provider == nil {
			provider = &Provider{}
		}

		provider.Name = name
		if err := provider.prepare(); err != nil {
			errs = append(errs, fmt.Errorf("%w: %s: %s: %w", event.ErrConfig, path, name, err))
		}

		providers = append(providers, provider)
	}

	return providers, errors.Join(errs...)
}

func decodeProviders(text []byte) (byName map[string]*Provider, err error) {
	if root, err := textfile.YAML(text); err != nil || root == nil {
		return nil, err
	}

	// A node cannot refuse unknown fields, so the text is parsed again.
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	err = decoder.Decode(&byName)
	return byName, err
}

// prepare validates p and sets its defaults.
func (p *Provider) prepare() (err error) {
	p.MaxLifetime = cmp.Or(p.MaxLifetime, defaultMaxLifetime)

	switch {
	case !providerName.MatchString(p.Name):
		return errors.New("the name must begin with a letter and have at most 32 of the characters a-z 0-9 -")
	case p.Issuer == "" || p.Audience == "" || p.RolesClaim == "" || len(p.Roles) == 0:
		return errors.New("issuer, audience, roles_claim and roles are required")
	case p.MaxLifetime < 0:
		return errors.New("max_lifetime must be positive")
	case p.Console != nil && p.Console.ClientID == "":
		return errors.New("console needs a client_id")
	}

	for from, to := range p.Roles {
		if !roleName.MatchString(to) {
			return fmt.Errorf("roles: %s is mapped to %q; a role has 1 to 32 of the characters a-z 0-9 _", from, to)
		}
	}

	if p.Console != nil && len(p.Console.Scopes) == 0 {
		p.Console.Scopes = []string{"openid"}
	}

	p.remote, err = NewRemote(RemoteConfig{Issuer: p.Issuer})
	return err
}

// unique sorts s in place, and returns it without duplicates.
func unique(s []string) []string {
	slices.Sort(s)
	return slices.Compact(s)
}

// complete checks that a verified token is an access token with an allowed lifetime. It replaces the subject in claims
// with the user's ID, and adds the roles and the tenant from the raw claims. Its errors wrap ErrRejected.
func (p *Provider) complete(claims *Claims, head header, raw map[string]any) error {
	if reason := p.rejectionReason(head, raw); reason != "" {
		return reject("%s", reason)
	}

	// Entra ID replaces more than 200 groups with a link (a distributed claim; OpenID Connect Core, 5.6.2). Without the
	// roles, the user would get an unexplained 403, and would escape the policies that forbid something to a role.
	rolesClaim := findClaim(raw, p.RolesClaim)
	if rolesClaim == nil && findClaim(raw, "_claim_names."+p.RolesClaim) != nil {
		return reject("its issuer has replaced the claim %s with a link, probably because the user has too many "+
			"groups; let the issuer include only the groups of this application", p.RolesClaim)
	}

	claims.Subject = p.userID(claims.Subject)
	for _, name := range p.roleNames(rolesClaim) {
		if role, ok := p.Roles[name]; ok {
			claims.Roles = append(claims.Roles, role)
		}
	}

	claims.Roles = unique(claims.Roles)
	if len(claims.Roles) > signature.MaxRoles { // Dropping a role would evade the policies that forbid something to it.
		return reject("it gives the user %d roles, and at most %d are allowed", len(claims.Roles), signature.MaxRoles)
	}

	if p.TenantClaim != "" {
		claims.Tenant = tenantIn(findClaim(raw, p.TenantClaim))
		if event.CheckTenant(claims.Tenant) != nil {
			return reject("its claim %s must have one tenant: 1 to %d characters of A-Z a-z 0-9 . _ : -",
				p.TenantClaim, maxsize.Tenant)
		}
	}

	return checkLifetime(claims, p.MaxLifetime, "the provider's max_lifetime")
}

// tenantIn returns the tenant in a claim, or "". It also accepts a list with one element, because Keycloak's
// "organization" claim is a list.
func tenantIn(claim any) string {
	if list, ok := claim.([]any); ok && len(list) == 1 {
		claim = list[0]
	}

	tenant, _ := claim.(string)
	return tenant
}

// userID returns the ID of a user or a client of the provider: the provider's name and 128 bits of a hash.
func (p *Provider) userID(subject string) string {
	const hashBytes = 16
	sum := sha256.Sum256([]byte(p.Issuer + "\n" + subject))
	hash := base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[:hashBytes])
	return p.Name + "-" + strings.ToLower(hash)
}

// Metadata returns the provider's discovery document. Errors wrap event.ErrUnavailable.
func (p *Provider) Metadata(ctx context.Context) (Metadata, error) { return p.remote.Metadata(ctx) }

// findClaim returns the claim at path, or nil. Dots in path lead to nested claims, but a claim's name may also contain
// dots.
func findClaim(claims map[string]any, path string) any {
	if v, ok := claims[path]; ok {
		return v
	}

	for i, c := range path {
		if inner, ok := claims[path[:i]].(map[string]any); ok && c == '.' {
			if v := findClaim(inner, path[i+1:]); v != nil {
				return v
			}
		}
	}

	return nil
}

// roleNames returns the names in the roles claim, which is a list or a single name. Spaces are separators only in
// scopes (RFC 6749, 3.3), so the role "former clerk" does not include the role "clerk".
func (p *Provider) roleNames(claim any) (out []string) {
	switch v := claim.(type) {
	case string:
		if p.RolesClaim == "scope" || p.RolesClaim == "scp" {
			return strings.Fields(v)
		}

		return []string{v}
	case []any:
		for _, item := range v {
			if s, ok := item.(string); ok {
				out = append(out, s)
			}
		}
	}

	return out
}
