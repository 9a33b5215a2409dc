package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/texttest"
)

// forEachForm calls test with each form of a sample, both as a file and as its content.
func forEachForm(t *testing.T, sample string, test func(t *testing.T, file, content string)) {
	for form, content := range texttest.Forms(sample) {
		t.Run(form, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "sample")
			require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
			test(t, file, content)
		})
	}
}

func TestPublishReadsEveryForm(t *testing.T) {
	environ := processing(t)
	const body = `{
  "customer": "ada",
  "lines": [{"sku": "a", "name": "Grüner Tee", "quantity": 2, "price": {"amount": "1.50", "currency": "EUR"}}]
}
`
	// All commands have one ID, so a body that is read differently is refused.
	forEachForm(t, body, func(t *testing.T, file, content string) {
		for _, source := range []string{"@" + file, "-"} {
			code, out, errs := runCLI(t, content, environ,
				"publish", "order/o-1", "place", source, "--id", "one", "--json")
			require.Zero(t, code, out+errs)
			assert.Contains(t, out, "Grüner Tee")
		}
	})
}

func TestPolicyCheckReadsEveryForm(t *testing.T) {
	const policies = "// For Käthe.\n@id(\"ships\")\npermit (principal, action == Action::\"Unknown\", resource);\n"
	forEachForm(t, policies, func(t *testing.T, file, _ string) {
		_, out, errs := runCLI(t, "", nil, "policy", "check", file)
		assert.Contains(t, out, file+":2: policy ships: ", errs)
	})
}

func TestUserImportReadsEveryForm(t *testing.T) {
	const (
		hash  = `"passwordHash":"$2y$04$V8IKXQj9/LC2URugz1q3vOvHJgO.l6g2WaidIBUZZDaRXiCDL6cZ2"}`
		ada   = `{"id":"6f1f0c9e-3b0a-4c56-9d53-0d6f1f3c7a10","email":"ada@example.org","name":"Ada",` + hash
		kathe = `{"id":"7a2e1d8f-3b0a-4c56-9d53-0d6f1f3c7a10","email":"k@example.org","name":"Käthe",` + hash
	)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			_, _ = w.Write([]byte(`{"roles":["customer"]}`))
			return
		}

		var request struct{ Users []json.RawMessage }
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&request))
		assert.Equal(t, []json.RawMessage{[]byte(ada), []byte(kathe)}, request.Users)
		_, _ = w.Write([]byte(`{"results":[{"status":"created"},{"status":"created"}]}`))
	}))
	defer server.Close()

	forEachForm(t, ada+"\n\n"+kathe+"\n", func(t *testing.T, file, content string) {
		for _, source := range []string{file, "-"} {
			code, out, errs := runCLI(t, content, nil,
				"user", "import", source, "--json", "--ops-url", server.URL, "--token", "t")
			require.Zero(t, code, errs)
			assert.Regexp(t, `"line": ?3,`, out)
		}
	})
}

func TestPasswordsOnStandardInputHaveEveryForm(t *testing.T) {
	forEachForm(t, "grüner Tee\n123456\n", func(t *testing.T, _, content string) {
		server, requests := loginServer(t)
		environ := []string{"HOME=" + t.TempDir(), "CQRSFLOW_SERVER=" + server}
		code, _, errs := runCLI(t, content, environ, "login", "ada@example.org")
		require.Zero(t, code, errs)
		assert.Contains(t, requests.String(), `"password":"grüner Tee"`)
		assert.Contains(t, requests.String(), `"code":"123456"`)
	})
	forEachForm(t, "grüner Tee\n", func(t *testing.T, _, content string) {
		server, requests := loginServer(t)
		code, _, errs := runCLI(t, content, nil, "user", "create", "ada@example.org", "--name", "Ada",
			"--password-stdin", "--ops-url", server, "--token", "t")
		require.Zero(t, code, errs)
		assert.Contains(t, requests.String(), `"password":"grüner Tee"`)
	})
}

func TestAPlanOfJobsHasEveryForm(t *testing.T) {
	planned := &jobServer{}
	planned.add(1, jobs.Dead, "declined")
	saved := filepath.Join(t.TempDir(), "plan.json")
	planned.run(t.Context(), t, 0, "retry --error declined --out "+saved)
	plan, err := os.ReadFile(saved)
	require.NoError(t, err)

	forEachForm(t, string(plan), func(t *testing.T, file, _ string) {
		s := &jobServer{}
		s.run(t.Context(), t, 0, "retry --plan "+file)
		assert.Equal(t, []jobs.Ref{planned.jobs[0].Ref}, s.received)
	})
}

func TestAFileOfStreamsHasEveryForm(t *testing.T) {
	forEachForm(t, "order/o-1\norder/o-2\n", func(t *testing.T, file, content string) {
		for _, source := range []string{file, "-"} {
			filters := redoFilters{StreamsFile: source}
			streams, err := filters.readStreamsFile(&cmdline.Env{Stdin: strings.NewReader(content)})
			require.NoError(t, err)
			assert.Equal(t, []string{"order/o-1", "order/o-2"}, streams)
		}
	})
}

func TestThePlanOfAnExperimentHasEveryForm(t *testing.T) {
	plan, err := os.ReadFile("../docs/tutorial/free-shipping.json")
	require.NoError(t, err)

	// The error shows that the plan has been read, and needs no server.
	forEachForm(t, strings.Replace(string(plan), `"v2"`, `"v3"`, 1), func(t *testing.T, file, _ string) {
		_, _, errs := runCLI(t, "", nil, "experiment", "define", "shipping", file)
		assert.Contains(t, errs, `order has no variant "v3"`)
	})
}

func TestTheErrorForAMalformedPlanNamesTheCause(t *testing.T) {
	_, _, errs := runCLI(t, "{\r\n\"unit\": \"customer\",\r\n}", nil, "experiment", "define", "shipping", "-")
	assert.Contains(t, errs, "is not valid JSON: line 3: invalid character '}'")

	_, _, errs = runCLI(t, "", nil, "jobs", "retry", "--plan", os.DevNull)
	assert.Contains(t, errs, "the file is empty")
}

func TestInvalidUTF8IsRefusedWithItsLine(t *testing.T) {
	const content, want = "\nK\xe4the\n", "line 2 is not valid UTF-8"
	file := filepath.Join(t.TempDir(), "sample")
	require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
	server, requests := loginServer(t)
	ops := " --token t --ops-url " + server

	for _, line := range []string{
		"publish order/o-1 pay -",
		"publish order/o-1 pay @" + file,
		"user import -" + ops,
		"user import " + file + ops,
		"user create ada@example.org --name Ada --password-stdin" + ops,
		"jobs retry --plan " + file + ops,
		"experiment define shipping " + file,
		"policy check " + file,
		"config check " + file,
	} {
		code, out, errs := runCLI(t, content, []string{"CQRSFLOW_DATA=" + t.TempDir()}, strings.Fields(line)...)
		assert.NotZero(t, code, line)
		assert.Contains(t, out+errs, want, line)
	}

	assert.Empty(t, requests.String())
	_, err := readDigests(file)
	assert.ErrorContains(t, err, want)

	for name, settings := range settingsThatNameFiles {
		_, output := checkConfigWith(t, settings, name, content)
		assert.Contains(t, output, want, name)
	}
}

func TestASecondYAMLDocumentIsRefused(t *testing.T) {
	for name, content := range map[string]string{"routes.yaml": "routes: []", "providers": "a: {}"} {
		_, output := checkConfigWith(t, settingsThatNameFiles[name], name, content+"\n---\n"+content)
		assert.Contains(t, output, "line 2 begins a second document", name)
	}
}
