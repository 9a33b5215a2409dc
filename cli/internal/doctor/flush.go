package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/topology"
)

// flushSetting is the number of records after which a broker writes a topic to disk. A topic inherits it from the
// broker's log.flush.interval.messages.
const flushSetting = "flush.messages"

// checkFlushing says whether the brokers write everything that a command depends on to disk before they acknowledge it.
func checkFlushing(ctx context.Context, admin *kadm.Client, prefix string, logs []string, diagnosis *Diagnosis) {
	var own []string
	for _, log := range logs {
		own = append(own, topology.TopicsOf(prefix, log).All()...)
	}

	// DescribeTopicConfigs fails for all topics if one is denied, and the internal topics often are.
	groups := [][]string{{"__consumer_offsets"}, {"__transaction_state"}, own}
	values := map[string]string{}
	for _, group := range groups {
		described, _ := admin.DescribeTopicConfigs(ctx, group...) // the finding names the topics without a value
		for _, topic := range described {
			for _, setting := range topic.Configs {
				if setting.Key == flushSetting {
					values[topic.Name] = setting.MaybeValue()
				}
			}
		}
	}

	topics := slices.Concat(groups...)
	diagnosis.Findings = append(diagnosis.Findings, describeFlushing(topics, values))
}

// describeFlushing returns the finding for the topics. values contains flushSetting for those that could be described.
func describeFlushing(topics []string, values map[string]string) topology.Finding {
	var flushed, unflushed, unknown []string
	for _, topic := range topics {
		switch values[topic] {
		case "1":
			flushed = append(flushed, topic)
		case "":
			unknown = append(unknown, topic)
		default:
			unflushed = append(unflushed, topic)
		}
	}

	const advice = "set log.flush.interval.messages=1 on the brokers (docs/concepts/durability.md)"
	finding := topology.Finding{Level: topology.Note, Setting: flushSetting}
	switch {
	case len(flushed) > 0 && len(unflushed) > 0:
		finding.Level = topology.Warning
		finding.Message = "the brokers flush every write to some topics, but a power cut can still lose data of " +
			listSome(unflushed) + "; " + advice
	case len(unflushed) > 0:
		finding.Message = "the brokers do not flush every write, so a power cut of all replicas can lose accepted " +
			"commands; if they share a power supply, " + advice
	case len(unknown) > 0:
		finding.Message = "it is not known whether the brokers flush every write, because these topics do not exist " +
			"yet, or their settings cannot be read: " + listSome(unknown)
	default:
		finding.Message = "the brokers flush every write to the logs, __transaction_state and __consumer_offsets"
	}

	return finding
}

// listSome lists the first names, and counts the others.
func listSome(names []string) string {
	const maxListed = 5
	listed := strings.Join(names[:min(len(names), maxListed)], ", ")
	if len(names) > maxListed {
		listed += fmt.Sprintf(" and %d more", len(names)-maxListed)
	}

	return listed
}
