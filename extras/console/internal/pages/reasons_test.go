package pages_test

import (
	"fmt"
	"net/http"
	"testing"
)

func TestAnOutageIsExplainedWithoutAChainOfErrors(t *testing.T) {
	for problem, want := range map[string]string{
		"prepare: unavailable: Elasticsearch at es cannot be reached: dial tcp": ": Elasticsearch cannot be reached",
		"unavailable: PostgreSQL: read the progress: unexpected EOF":            ": PostgreSQL cannot be reached",
		"unavailable: list the ends of x: context deadline exceeded":            ": Kafka cannot be reached",
		"order/0: apply: ERROR: division by zero (SQLSTATE 22012)":              "",
	} {
		t.Run(problem, func(t *testing.T) {
			b := newFixture(t)
			b.login()
			index := fmt.Sprintf(`{"name":"search","kind":"index","lag":-1,"problem":%q,
				"reads":[{"aggregate":"order","lag":-1,"partitions":[]}]}`, problem)
			b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order"}],"consumers":[` + index + `]}`
			b.api.responses["/v1/pipeline/consumers"] = `{"items":[` + index + `]}`

			home := b.get("/console/")
			expectPage(t, home, http.StatusOK, ">search cannot start"+want+"</a>", `"now">failing<`)
			expectAbsent(t, home, problem, "up to date")

			details := "<summary>Error message</summary><code>" + problem
			expectPage(t, b.get("/console/pipeline/search"), http.StatusOK, "It cannot start"+want+".", details)
			expectPage(t, b.get("/console/consumers"), http.StatusOK, details)
		})
	}
}
