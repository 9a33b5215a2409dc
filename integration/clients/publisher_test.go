//go:build integration || full

package clients_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// The class Publisher in docs/examples/publisher works with a service key, and without one on a trusted topic. The
// cases are in testdata/test_publisher.py.
func TestPythonPublisher(t *testing.T) {
	harness.RequirePrograms(t, "python3")
	serviceKey := "billing-1:" + base64.StdEncoding.EncodeToString([]byte("only the service billing has this"))
	dev := harness.NewDev(t,
		"--principal-service-keys-file", harness.File(t, serviceKey+";service=billing;roles=admin"),
		"--replies-topics", "billing=billing.replies,dev="+replyTopic,
		fmt.Sprint("--log-partitions=order=", partitions))
	target := dev.Start(t)

	w := copyExample(t, "publisher")
	w.env = []string{"BROKERS=" + target.Brokers, "SERVICE_KEY=" + serviceKey, "PYTHONPATH=" + w.dir}
	python := harness.Virtualenv(t, filepath.Join(w.dir, "requirements.txt"))
	cases, err := filepath.Abs("testdata/test_publisher.py")
	require.NoError(t, err)
	w.run(t, python, cases)

	t.Run("the optional headers reach the event", func(t *testing.T) {
		history := string(target.Do(t, http.MethodGet, "/v1/orders/with-headers/events", "").Body)
		for _, want := range []string{"service:billing", "2020-02-03T03:05:06.000007Z", "a, b=ü/~"} {
			require.Contains(t, history, want)
		}
	})

	t.Run("the program of the guide", func(t *testing.T) {
		output := w.run(t, python, "pay_orders.py", target.Brokers, "with-headers", "missing")
		require.Equal(t, "with-headers accepted \nmissing rejected order_not_found\n", output)
	})

	dev.Stop(t)
}
