package cli

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

// KafkaOptions returns a part that adds options to every Kafka client of every subcommand. Use it for what the settings
// cannot express, such as kgo.SASL with the IAM login of Amazon MSK. The options are applied after the settings, and
// those of several parts are applied in the order of the parts.
//
// The options apply only to the brokers in the setting kafka.brokers. The embedded Kafka has neither TLS nor a login,
// so dev ignores them, and so does a subcommand that finds dev through the data directory.
//
// The part is invalid if it has kgo.SeedBrokers, or an option for producing, consuming or consumer groups.
func KafkaOptions(options ...kgo.Opt) cqrsflow.Part {
	return program.ItemPart(program.Feature{Name: "Kafka options"}, program.KafkaOptions(options), nil)
}
