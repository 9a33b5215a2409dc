package codecheck

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// importRule is a rule of the linter depguard.
type importRule struct {
	Files []string
	Allow []string
	Deny  []struct{ Pkg string }
}

// depguard accepts a glob that matches no file, and a package that does not exist. So a rule would silently stop
// working after a folder has moved.
func TestImportRulesMatchTheTree(t *testing.T) {
	var files, packages []string
	for _, f := range repository(t) {
		if f.syntax != nil {
			files = append(files, "/"+f.path)
			packages = append(packages, path.Join(modulePath, path.Dir(f.path)))
		}
	}

	for name, rule := range readImportRules(t) {
		for _, glob := range rule.Files {
			glob = strings.TrimPrefix(glob, "!")
			if glob == "$test" {
				continue
			}

			matches := slices.ContainsFunc(files, compileGlob(glob).MatchString)
			assert.True(t, matches, "rule %s: %s matches no file", name, glob)
		}

		for _, pattern := range rule.ownPackages() {
			exists := slices.ContainsFunc(packages, func(pkg string) bool { return matchesPackage(pattern, pkg) })
			assert.True(t, exists, "rule %s: there is no package %s", name, pattern)
		}
	}
}

func readImportRules(t *testing.T) map[string]importRule {
	t.Helper()
	text, err := os.ReadFile(path.Join(root, ".golangci.yml"))
	require.NoError(t, err)

	var config struct {
		Linters struct {
			Settings struct {
				Depguard struct{ Rules map[string]importRule }
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &config))

	rules := config.Linters.Settings.Depguard.Rules
	require.NotEmpty(t, rules)
	return rules
}

// ownPackages returns the packages of this module that the rule allows or denies.
func (r importRule) ownPackages() []string {
	patterns := slices.Clone(r.Allow)
	for _, denied := range r.Deny {
		patterns = append(patterns, denied.Pkg)
	}

	return slices.DeleteFunc(patterns, func(pattern string) bool { return !strings.HasPrefix(pattern, modulePath) })
}

// compileGlob translates a glob of depguard. The result matches paths from the root that begin with a slash.
func compileGlob(glob string) *regexp.Regexp {
	quoted := regexp.QuoteMeta(strings.TrimPrefix(glob, "${config-path}"))
	return regexp.MustCompile("^" + strings.NewReplacer(`\*\*`, ".*", `\*`, "[^/]*").Replace(quoted) + "$")
}

// matchesPackage reports whether a pattern of depguard names a package, or a folder above it.
func matchesPackage(pattern, pkg string) bool {
	if exact, isExact := strings.CutSuffix(pattern, "$"); isExact {
		return pkg == exact
	}

	return strings.HasPrefix(pkg+"/", strings.TrimSuffix(pattern, "/")+"/")
}
