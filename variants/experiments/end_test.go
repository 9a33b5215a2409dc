package experiments_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestExperimentStopsAtItsPlannedEnd(t *testing.T) {
	testmode.RequireServers(t)
	system := cqrsflowtest.Start(t)
	request := func(method, path, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, "/v1/experiments/planned"+path, strings.NewReader(body))
		r.SetBasicAuth("ada", "admin")
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		system.App.ServeHTTP(w, r)
		return w
	}
	awaitText := func(path, text string) {
		t.Helper()
		poll.Eventually(t, time.Minute, "the response contains "+text, func() error {
			if body := request(http.MethodGet, path, "").Body.String(); !strings.Contains(body, text) {
				return fmt.Errorf("the response is %s", body)
			}

			return nil
		})
	}

	plan := fmt.Sprintf(`{"plan":{"unit":"customer","aggregate":"order","control":"v1","candidate":"v2",
		"primary":{"name":"rating","kind":"mean","cap":5},"endsAt":%q}}`,
		cqrsflowtest.Now(t).Add(time.Hour).Format(time.RFC3339))
	require.Equal(t, http.StatusOK, request(http.MethodPost, "/define", plan).Code)
	require.Equal(t, http.StatusOK, request(http.MethodPost, "/start", "").Code)
	awaitText("/results", `"code":"before_planned_end"`)
	assert.Equal(t, http.StatusNotFound, request(http.MethodPost, "/end", "").Code)

	cqrsflowtest.Advance(t, time.Hour)
	awaitText("/results", `"test":"fixed_horizon"`)
	awaitText("", `"stopReason":"The planned end was reached."`)
	awaitText("/assignment?unit=ada", `"assigned":false`)
}
