package kafkaclient

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

var update = flag.Bool("update", false, "rewrite docs/reference/kafka-requests.md")

const updateRequestsPage = "go test ./internal/kafka/kafkaclient -run Documented -update"

const requestsIntroduction = `# Kafka requests

<!-- Generated from kafkaclient.Requests: ` + updateRequestsPage + ` -->

This page lists every request that cqrsflow sends to Kafka. Apache Kafka 3.9 and newer support all of them. For other
brokers, [check your servers](../guides/deploy.md#check-your-servers).

The check reads the versions that one broker advertises. It does not notice brokers that differ from each other, or a
request that is advertised but does not work.

| Request | Minimum version | Used to | Without it |
|---|---|---|---|
`

func TestRequestsAreDocumented(t *testing.T) {
	var page strings.Builder
	page.WriteString(requestsIntroduction)
	for _, request := range Requests {
		var without string
		switch request.Need {
		case Required:
			without = "**cqrsflow does not start**"
		case ForLogin:
			without = "a SASL login fails"
		case Optional:
			without = request.Loss
		}

		fmt.Fprintf(&page, "| %s | %d | %s | %s |\n", request.Key.Name(), request.MinVersion, request.Purpose, without)
	}

	docpage.Check(t, "../../../docs/reference/kafka-requests.md", page.String(), *update, updateRequestsPage)
}

func TestApacheKafkaHasAllRequests(t *testing.T) {
	for name, release := range map[string]*kversion.Versions{"3.9": kversion.V3_9_0(), "latest": kversion.Stable()} {
		t.Run(name, func(t *testing.T) {
			versions := Versions{}
			release.EachMaxKeyVersion(func(key, latest int16) { versions[kmsg.Key(key)] = latest })

			require.NoError(t, versions.CheckRequired())
			require.Empty(t, versions.Warnings())
		})
	}
}
