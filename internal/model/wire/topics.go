package wire

import "cmp"

// DefaultPrefix is the default prefix of the names of topics, groups and transactional IDs.
const DefaultPrefix = "cqrsflow"

// CommandsTopic returns the name of the topic for the commands of a log, which a signature covers. An empty prefix
// means DefaultPrefix. Package topology has the names of the other topics.
func CommandsTopic(prefix, log string) string {
	return cmp.Or(prefix, DefaultPrefix) + "." + log + ".commands"
}
