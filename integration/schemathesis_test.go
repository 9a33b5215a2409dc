//go:build integration || full

package integration_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// Schemathesis generates valid and invalid requests from the OpenAPI document and sends them through the gateway. Every
// response must have a status, content type and headers that the document describes, and must not be a server error.
// The test needs Docker, Python and the package index. Without Docker or Python, it is skipped, or fails if
// CQRSFLOW_INTEGRATION=require.
func TestSchemathesis(t *testing.T) {
	testmode.RequireFull(t)
	harness.RequirePrograms(t, "python3")

	// The queries of the shop's own index respond with 503 without Elasticsearch, and until the index is filled.
	dev := harness.NewDev(t, "--elasticsearch-url", containers.Elasticsearch(t).URL)
	target := dev.Start(t)
	awaitOK := func(what, path string) {
		poll.Eventually(t, time.Minute, what, func() error {
			response, err := harness.Request(t.Context(), "GET", target.API+path, "")
			if err == nil && response.Status != http.StatusOK {
				return errors.New(response.String())
			}

			return err
		})
	}
	awaitOK("the index is filled", "/v1/baskets/loyalty")
	awaitOK("the index of events is filled", "/v1/order-lines/demand")

	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	hooks, err := filepath.Abs("testdata/schemathesis_hooks.py")
	if err != nil {
		t.Fatal(err)
	}

	python := filepath.Join(dir, "venv", "bin", "python")
	for _, args := range [][]string{
		{"python3", "-m", "venv", filepath.Join(dir, "venv")},
		{python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "schemathesis>=4.32,<5"},
		{
			filepath.Join(dir, "venv", "bin", "st"), "run", target.API + "/openapi.json", "--checks",
			"not_a_server_error,status_code_conformance,content_type_conformance,response_headers_conformance",
			"--phases", "examples,coverage,fuzzing", "--max-examples", "5", "--header",
			"Authorization: Bearer " + harness.Token, "--seed", "1", "--request-timeout", "30", "--no-color",
		},
	} {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir = dir // Schemathesis writes files there
		cmd.Env = append(os.Environ(), "SCHEMATHESIS_HOOKS="+hooks, "PYTHONPATH="+filepath.Dir(hooks))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}

	awaitOK("dev responds as before", "/v1/orders")
}
