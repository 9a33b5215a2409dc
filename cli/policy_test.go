package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPolicyCheck(t *testing.T) {
	if code, out, _ := runCLI(t, "", nil, "policy", "check"); code != 0 || !strings.HasPrefix(out, "no problems in ") {
		t.Errorf("the built-in policies: %d, %s", code, out)
	}

	dir := t.TempDir()
	bad := filepath.Join(dir, "bad.cedar")
	if err := os.WriteFile(bad,
		[]byte("\n@id(\"x\")\npermit (principal, action == Action::\"order.v1.BurnOrder\", resource);\npermit "+
			"(principal, action, resource);\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for name, args := range map[string][]string{
		"a file":          {bad},
		"a folder":        {"--policy-dir", dir},
		"a folder's name": {dir},
	} {
		code, out, errs := runCLI(t, "", nil, append([]string{"policy", "check"}, args...)...)
		if code != 1 || !strings.Contains(out, bad+":2: policy x: ") ||
			!strings.Contains(out, bad+":4: it has no ID") || errs != "" {
			t.Errorf("%s: %d\n%s%s", name, code, out, errs)
		}
	}

	code, out, _ := runCLI(t, "", nil, "policy", "check", "--json", bad)
	var got policyCheckResult
	if err := json.Unmarshal([]byte(out), &got); err != nil || code != 1 || len(got.Problems) != 2 ||
		got.Problems[0].Line != 2 || got.Problems[0].Policy != "x" {
		t.Errorf("%d, %s, %v", code, out, err)
	}

	if code, _, errs := runCLI(t, "", nil, "policy", "check", filepath.Join(dir, "none.cedar")); code != 1 ||
		!strings.Contains(errs, "no such file") {
		t.Errorf("no file: %d, %s", code, errs)
	}

	code, out, _ = runCLI(t, "", nil, "policy", "built-in")
	if err := os.WriteFile(bad, []byte(out), 0o600); err != nil || code != 0 {
		t.Fatal(code, err)
	}

	_, all, _ := runCLI(t, "", nil, "policy", "check")
	if code, out, errs := runCLI(t, "", nil, "policy", "check", bad); code != 0 || out != all {
		t.Errorf("a copy of the built-in policies: %d, %s%s, want %s", code, out, errs, all)
	}

	if code, out, _ := runCLI(t, "", nil, "policy", "schema"); code != 0 ||
		!strings.Contains(out, `action "order.v1.PayOrder"`) {
		t.Errorf("schema: %d, %s", code, out)
	}
}

func TestPolicyExplain(t *testing.T) {
	for name, c := range map[string]struct {
		args                    []string
		decision, policy, scope string
	}{
		"clerk": {
			[]string{"--principal", "user:bob", "--roles", "clerk", "pay", "order/o-1"},
			"allow",
			"clerk-orders",
			"",
		},
		"clerk ships": {
			[]string{
				"--principal", "user:ada", "--roles", "clerk", "ship", "order/o-1", "--attr", "status=paid",
				"--attr", "totalCents=10001",
			},
			"allow",
			"clerk-orders",
			"",
		},
		"customer, another's": {
			[]string{"--principal", "user:ada", "--roles", "customer", "pay", "order/o-1", "--attr", "owner=bea"},
			"deny",
			"default-deny",
			"",
		},
		"customer, own": {
			[]string{
				"--principal", "user:ada", "--roles", "customer", "order.v1.PayOrder", "order/o-1", "--attr",
				"owner=ada",
			},
			"allow",
			"customer-own-orders",
			"",
		},
		"customer, new": {
			[]string{
				"--principal", "user:ada", "--roles", "customer", "place", "order/o-1", "--new",
				"--assigns", "owner=ada",
			},
			"allow",
			"customer-places-order",
			"",
		},
		"backdated": {
			[]string{"--principal", "user:bob", "--roles", "clerk", "pay", "order/o-1", "--backdated"},
			"deny",
			"backdating",
			"",
		},
		"anonymous": {[]string{"pay", "order/o-1"}, "deny", "default-deny", ""},
		"anonymous with roles": {
			[]string{"pay", "order/o-1", "--policy-anonymous-roles", "clerk"},
			"allow",
			"clerk-orders",
			"",
		},
		"query, own": {
			[]string{"--principal", "user:ada", "--roles", "customer", "orders.read"},
			"allow",
			"customer-reads-own-orders",
			"owner",
		},
		"query, all": {
			[]string{"--principal", "user:cy", "--roles", "auditor", "orders.history"},
			"allow",
			"auditor",
			"all",
		},
		"query, none": {[]string{"daily_sales.read"}, "deny", "default-deny", "none"},
	} {
		code, out, errs := runCLI(t, "", nil, append([]string{"policy", "explain", "--json"}, c.args...)...)
		var got policyExplainResult
		if err := json.Unmarshal([]byte(out), &got); err != nil || code != 0 || got.Decision != c.decision ||
			got.Policy != c.policy || got.Scope != c.scope || len(got.Policies) == 0 {
			t.Errorf("%s: %d, %v\n%s%s", name, code, err, out, errs)
		}
	}

	code, out, _ := runCLI(t, "", nil, "policy", "explain", "--principal", "user:ada", "--roles", "customer", "pay",
		"order/o-1")
	if code != 0 || !strings.HasPrefix(out, "deny    by default-deny\n") ||
		!strings.Contains(out, `the principal is not in Role::"clerk"`) ||
		!strings.Contains(out, "its conditions do not hold") {
		t.Errorf("for people: %d\n%s", code, out)
	}

	for want, args := range map[string][]string{
		"write user:ID, service:NAME or anonymous": {"--principal", "robot:x", "pay", "order/o-1"},
		"--principal: invalid":                     {"--principal", "user:", "pay", "order/o-1"},
		"leave out --roles":                        {"--roles", "clerk", "pay", "order/o-1"},
		`the role "Clerk"`:                         {"--principal", "user:a", "--roles", "Clerk", "pay", "order/o-1"},
		"a command needs a stream":                 {"--principal", "user:a", "pay"},
		`order has no attribute "colour"`: {
			"--principal",
			"user:a",
			"pay",
			"order/o-1",
			"--attr",
			"colour=red",
		},
		`order has no relation "driver"`: {"pay", "order/o-1", "--assigns", "driver=ada"},
		"leave out the tenant":           {"--principal", "user:acme/a", "pay", "order/o-1"},
		"it can have only one user":      {"pay", "order/o-1", "--attr", "owner=ada,bea"},
		`order has no command "burn"`:    {"--principal", "user:a", "burn", "order/o-1"},
		"which has no resource":          {"--principal", "user:a", "orders.read", "order/o-1"},
	} {
		if code, _, errs := runCLI(t, "", nil, append([]string{"policy", "explain"}, args...)...); code != 2 ||
			!strings.Contains(errs, want) {
			t.Errorf("%s: %d, %s", want, code, errs)
		}
	}
}

func TestPolicyExplainSeesTheBody(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "few.cedar"), []byte(`@id("few")
		permit (principal is User, action == Action::"order.v1.AddLine", resource)
		when { context.command.quantity <= 100 };`), 0o600))
	explain := func(args ...string) string {
		common := []string{"policy", "explain", "--policy-dir", dir, "--principal", "user:ada", "add-line", "order/o-1"}
		_, out, errs := runCLI(t, "", nil, append(common, args...)...)
		return out + errs
	}

	require.Regexp(t, `^allow +by few`, explain("--body", `{"quantity": 100}`))
	require.Regexp(t, `^deny +by default-deny`, explain("--body", `{"quantity": 101}`))
	require.Contains(t, explain(), "give them with --body")
	require.Contains(t, explain("--body", `{"units": 1}`), `unknown field "units"`)
}

// A mistake in the policies or the keys keeps the program from starting. The error shows where it is.
func TestServeRejectsWrongPolicies(t *testing.T) {
	bad := t.TempDir()
	if err := os.WriteFile(filepath.Join(bad, "a.cedar"), []byte("\npermit (principal, action, resource);"),
		0o600); err != nil {
		t.Fatal(err)
	}

	args := []string{
		"serve", "--roles", "command", "--ops", "127.0.0.1:0", "--kafka-brokers", "127.0.0.1:1",
		"--data", t.TempDir(),
	}
	if code, _, errs := runCLI(t, "", []string{
		"CQRSFLOW_PRINCIPAL_KEYS=a:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=",
	}, append(args, "--policy-dir", bad)...); code != 1 || !strings.Contains(errs, "a.cedar:2: it has no ID") {
		t.Errorf("%d, %s", code, errs)
	}

	code, _, errs := runCLI(t, "", []string{"CQRSFLOW_PRINCIPAL_KEYS=a:c2hvcnQ"}, args...)
	if code != 2 || !strings.Contains(errs, "principal.keys") || strings.Contains(errs, "c2hvcnQ") {
		t.Errorf("%d, %s", code, errs)
	}
}
