package dockerserver

import (
	"context"
	"fmt"
	"net/http"
)

// Elasticsearch describes a single node without security.
func Elasticsearch() Spec {
	return Spec{
		Name: "Elasticsearch", Image: "docker.elastic.co/elasticsearch/elasticsearch:8.19.21",
		ImageEnv: "CQRSFLOW_ELASTICSEARCH_IMAGE", Port: 9200,
		Env: map[string]string{
			"discovery.type":         "single-node",
			"path.repo":              "/tmp/snapshots",
			"xpack.security.enabled": "false",
			"ES_JAVA_OPTS":           "-Xms512m -Xmx512m",
			// If its disk is more than 85% full, a node accepts no shards, and developers' disks are often fuller than
			// that.
			"cluster.routing.allocation.disk.threshold_enabled": "false",
			// Even without thresholds, the first periodic check of the disk, by default after 30 s, removes every
			// read_only_allow_delete block. Tests set that block to simulate a full disk.
			"cluster.info.update.interval": "24h",
		},
		// Check the cluster's health, because not every build of Elasticsearch responds to GET /.
		Ready: func(ctx context.Context, hostPort string) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet,
				"http://"+hostPort+"/_cluster/health?wait_for_status=yellow&timeout=2s", nil)
			if err != nil {
				return err
			}

			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return fmt.Errorf("health: %s", resp.Status)
			}

			return nil
		},
	}
}
