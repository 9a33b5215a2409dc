//go:build full

package platforms_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Elasticsearch 9 and OpenSearch are filled, searched and rebuilt.
func TestOtherSearchServers(t *testing.T) {
	script := harness.ServerScript(t, "search.sh")
	for _, name := range []string{"elasticsearch", "opensearch"} {
		t.Run(name, func(t *testing.T) {
			// OpenSearch 2 does not run on the Java that Elasticsearch 9 needs.
			if java := os.Getenv("JAVA_21"); java != "" && name == "elasticsearch" {
				t.Setenv("JAVA_HOME", java)
			}

			addr := harness.FreeAddr(t)
			_, port, _ := net.SplitHostPort(addr)
			get := func(path string, into any) error {
				resp, err := http.Get("http://" + addr + path)
				if err != nil {
					return err
				}
				defer resp.Body.Close()
				if resp.StatusCode != http.StatusOK {
					return fmt.Errorf("%s: %s", path, resp.Status)
				}

				return json.NewDecoder(resp.Body).Decode(into)
			}
			harness.RunExternalServer(t, func() error {
				return get("/_cluster/health?wait_for_status=yellow", new(any))
			}, script, port, name)
			s := harness.NewSystem(t, harness.Servers{
				Brokers:       containers.Kafka(t).Brokers[0],
				Postgres:      containers.Postgres(t).URL,
				Elasticsearch: "http://" + addr,
			})
			if r := s.Must(t, "doctor", "--roles", "project,api"); !strings.Contains(r.Stdout, "search: ok") {
				t.Errorf("doctor does not report that search is ok: %s", r)
			}

			all := s.Serve(t, strings.Join(harness.AllRoles, ","))
			all.AwaitReady(t)
			want := shop(t, s, 20)
			statsPath := "/" + s.Prefix + "-orders*/_stats/search"
			var before searchStats
			if err := get(statsPath, &before); err != nil || len(before.Indices) != 1 {
				t.Fatalf("the indexes before the rebuild: got %+v and the error %v, want one index", before, err)
			}

			s.Must(t, "projection", "rebuild", "orders_search")
			// PostgreSQL would return the same results, so only the server's statistics show who has answered.
			poll.Eventually(t, harness.Timeout, "the new index serves searches", func() error {
				if err := validate.Search(t.Context(), s.Target, want); err != nil {
					t.Fatal(err)
				}

				var after searchStats
				if err := get(statsPath, &after); err != nil {
					return err
				}

				for index, stats := range after.Indices {
					if _, isOld := before.Indices[index]; !isOld && stats.Total.Search.Queries > 0 {
						return nil
					}
				}

				return fmt.Errorf("before the rebuild: %+v, now: %+v", before, after)
			})
			all.Stop(t)
			if log := all.Stderr.String(); strings.Contains(log, "rejected the request") ||
				strings.Contains(log, "does not respond") {
				t.Errorf("the log:\n%s", log)
			}
		})
	}
}

// searchStats is the response of the index stats API, with the number of queries that each index has served.
type searchStats struct {
	Indices map[string]struct {
		Total struct {
			Search struct {
				Queries int `json:"query_total"`
			}
		}
	}
}
