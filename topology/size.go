package topology

import (
	"fmt"
	"strconv"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// findTooSmall returns a finding for each topic of an aggregate type that refuses records of Config.EventBytes. Apply
// does not raise the limit, because it is a decision of the cluster's owner.
func (c Config) findTooSmall(seen *observed, aggregate string) []Finding {
	var findings []Finding
	for kind, name := range TopicsOf(c.Prefix, aggregate).All() {
		found := seen.topics[name]
		needed := c.EventBytes + kafkaclient.RecordOverhead
		if topicKind(kind) == deadLettersKind { // A dead letter has no body.
			needed = kafkaclient.RecordOverhead
		}

		got, known := found.settings[maxMessageBytes]
		if !known || c.EventBytes == 0 || found.isClosed() || parseNumber(got) >= needed {
			continue
		}

		findings = append(findings, Finding{
			Level:     Problem,
			Aggregate: aggregate,
			Topic:     name,
			Setting:   maxMessageBytes,
			Want:      strconv.FormatInt(needed, 10),
			Got:       got,
			Message: fmt.Sprintf("%s of topic %s is %s, so commands are refused although they are within "+
				"processor.event_bytes; raise it to %d, or lower processor.event_bytes to %d KiB less than the limit",
				maxMessageBytes, name, got, needed, kafkaclient.RecordOverhead>>10),
		})
	}

	return findings
}
