package codecheck

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

var update = flag.Bool("update", false, "rewrite docs/reference/metrics.md")

const updateMetricsPage = "go test ./internal/codecheck -run MetricsAreDocumented -update"

func TestMetricsAreDocumented(t *testing.T) {
	page := metricsPage(t, allMetrics(t))
	docpage.Check(t, "../../docs/reference/metrics.md", page, *update, updateMetricsPage)
}

// metricsIntroduction has ' in place of the backticks of Markdown.
const metricsIntroduction = `# Metrics

<!-- Generated from the definitions of the metrics: ` + updateMetricsPage + ` -->

This page lists every metric that a process can export. [Monitoring](../guides/monitoring.md) explains how to collect
the metrics, and which alerts use them.

Each process serves its metrics in the Prometheus format at '/metrics' on its operations port
(['ops.addr'](configuration.md#roles)). 'Config.Metrics' also registers them in a registry of your application, and
'otlp.Part' sends them to an OpenTelemetry collector.

- A histogram appears as three series, whose names end in '_bucket', '_sum' and '_count'.
- Most series appear only after their first sample.
- No label contains the ID of a stream, a user or a tenant.
- The operations port also has the standard metrics of the Prometheus client: 'go_*', 'process_*' and 'promhttp_*'.
`

// metricSections are the sections of the page. A metric is in the first section that has a prefix of its name.
var metricSections = []struct {
	title, about string
	prefixes     []string // without metricPrefix
}{
	{
		"Processes", "These metrics describe the health and the configuration of a process, whatever its roles are.",
		[]string{"ready", "topic_", "policy_", "torn_"},
	},
	{
		"Senders of commands", "A process that sends commands and waits for their outcomes exports these metrics.",
		[]string{"command_seconds", "commands_shed", "commands_timed_out"},
	},
	{
		"Command processor", "The role `command` exports these metrics.",
		[]string{
			"command_", "commands_expired", "caused_", "decider_", "transaction_", "streams_", "restore", "store_",
			"warming_",
		},
	},
	{
		"Consumers",
		"A process exports these metrics for the consumers that it runs. If an operator has paused a consumer, " +
			"its only gauge " +
			"in this section is `cqrsflow_consumer_paused`. Deadlines have no partitions, so they " +
			"have no lag and no checkpoints.",
		[]string{"consumer_", "reactor_", "outbound_"},
	},
	{
		"HTTP and workers",
		"The role `gateway` exports the metric of its requests, and both `gateway` and `api` export the number of " +
			"live queries. The role `api` exports the other metrics.",
		[]string{"gateway_", "live_", "route_", "worker_"},
	},
	{"Inbound topics", "The role `api` exports this metric if there is an `inbound.Part`.", []string{"inbound_"}},
	{"Accounts", "The role `identity` exports these metrics.", []string{"authentication_", "mails_"}},
	{"Personal data", "An application with `personaldata.Part` exports this metric.", []string{"personal_data_"}},
}

// labelMeanings explains every label of a metric.
var labelMeanings = map[string]string{
	"aggregate": "The aggregate type, or the consistency boundary that contains it.",
	"code":      "The error code of the outcome.",
	"committed": "`true` if the Kafka transaction was committed, otherwise `false`.",
	"consumer":  "The name of the consumer, as `cqrsflow consumer list` shows it.",
	"factor":    "`password`, `totp` or `recovery_code`.",
	"from":      "`cache` or `store`.",
	"key":       "The retry key of a subscriber, after its tenant if it has one.",
	"kind": "For a command, the outcome: `accepted`, `rejected`, `conflict`, `invalid` or `denied`. For a " +
		"consumer: `projection`, `index`, `subscriber`, `reactor`, `outbound`, `inbound` or `deadline`.",
	"method":    "The HTTP method.",
	"part":      "The name of a readiness check, as `/readyz` shows it.",
	"partition": "The number of the partition.",
	"reason":    "The description of the metric lists the values.",
	"replayed":  "`true` if the command was a repetition that got the first response, otherwise `false`.",
	"result":    "The description of the metric lists the values.",
	"route":     "The route that has matched the request. It is not the path of the request.",
	"setting":   "The name of a topic setting in Kafka, such as `retention.ms`.",
	"source":    "The topic that is read: `events`, `outcomes`, or `records` for an inbound topic.",
	"status":    "The HTTP status code.",
	"stream":    "A stream, with its aggregate type.",
	"topic":     "The name of the topic in Kafka.",
	"writer":    "The log or the consumer whose transaction was torn.",
	"used":      "`true` if the new policies are used, and `false` if the process keeps the previous policies.",
	"version":   "The version of the consumer, or empty if it has none. During a rebuild, a projection has two.",
	"worker":    "The name of the `cqrsflow.Worker`.",
}

// metricsPage returns the text of docs/reference/metrics.md.
func metricsPage(t *testing.T, metrics []metric) string {
	t.Helper()
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(metricsIntroduction, "'", "`"))

	written := map[string]bool{}
	for _, section := range metricSections {
		fmt.Fprintf(&page, "\n## %s\n\n%s\n\n", section.title, section.about)
		page.WriteString("| Name | Type | Unit | Labels | Description |\n|---|---|---|---|---|\n")
		for _, m := range metrics {
			matches := func(prefix string) bool { return strings.HasPrefix(m.name, metricPrefix+prefix) }
			if written[m.name] || !slices.ContainsFunc(section.prefixes, matches) {
				continue
			}

			written[m.name] = true
			fmt.Fprintf(&page, "| `%s` | %s | %s | %s | %s |\n",
				m.name, m.kind, m.unit(), codeList(m.labels), docpage.Markdown(m.help))
		}
	}

	page.WriteString("\n## Labels\n\n| Label | Value |\n|---|---|\n")
	for _, label := range slices.Sorted(maps.Keys(labelMeanings)) {
		fmt.Fprintf(&page, "| `%s` | %s |\n", label, labelMeanings[label])
	}

	for _, m := range metrics {
		if !written[m.name] {
			t.Errorf("%s is in none of metricSections", m.name)
		}

		for _, label := range m.labels {
			if labelMeanings[label] == "" {
				t.Errorf("the label %s of %s is not in labelMeanings", label, m.name)
			}
		}
	}

	return page.String()
}

// unit returns the unit of a metric. By the convention of Prometheus, the name ends in the unit.
func (m metric) unit() string {
	if strings.HasPrefix(m.help, "1 ") {
		return "0 or 1"
	}

	name := strings.TrimSuffix(m.name, "_total")
	lastWord := name[strings.LastIndex(name, "_")+1:]
	if slices.Contains([]string{"seconds", "bytes", "records", "offset", "events", "commands", "streams"}, lastWord) {
		return lastWord
	}

	return "count"
}

func codeList(names []string) string {
	if len(names) == 0 {
		return "none"
	}

	return "`" + strings.Join(names, "`, `") + "`"
}
