// Package bank contains what the randomized test and its program agree on: names, settings and foreign records.
package bank

import "path/filepath"

// Tenants are on different partitions.
var Tenants = []string{"north", "south"}

// InterestAccount is the account of each tenant that the schedule credits.
const InterestAccount = "interest"

// The names of some consumers.
const (
	Reactor    = "payments"
	Subscriber = "bonuses"
	Inbound    = "deposits"
	Outbound   = "credits"
	Webhooks   = "webhooks"
)

// The environment variables of the program.
const (
	// InboundTopicEnv and OutboundTopicEnv name the foreign topics.
	InboundTopicEnv  = "BANK_INBOUND_TOPIC"
	OutboundTopicEnv = "BANK_OUTBOUND_TOPIC"
	// KafkaProxyEnv is the address that the process dials instead of the only broker.
	KafkaProxyEnv = "BANK_KAFKA_PROXY"
	// DefectsEnv names the directory of the files that [DefectFile], [EndpointFile] and [DeliveriesFile] return.
	DefectsEnv = "BANK_DEFECTS"
	// ClockEnv names a file. While the file exists, the clock is wrong by the duration in it, such as "-1h".
	ClockEnv = "BANK_CLOCK"
)

// DefectFile returns the path of a file. While the file exists, the handler of the account's credits panics.
func DefectFile(dir, tenant, account string) string {
	return filepath.Join(dir, tenant+"."+account)
}

// EndpointFile returns the path of a file. While the file exists, the account's webhook fails. If the file contains
// Hang, the webhook does not respond instead.
func EndpointFile(dir, tenant, account string) string {
	return DefectFile(dir, tenant, account) + ".endpoint"
}

// Hang is a content of an EndpointFile.
const Hang = "hang"

// DeliveriesFile returns the path of a file with a line "TENANT/ACCOUNT REF" for each successful call of a webhook.
func DeliveriesFile(dir string) string { return filepath.Join(dir, "deliveries") }

// Deposit is a record of the inbound topic.
type Deposit struct {
	Ref      string `json:"ref"`
	Tenant   string `json:"tenant"`
	Account  string `json:"account"`
	Amount   int32  `json:"amount"`
	PersonID string `json:"personId"`
	Name     string `json:"name"`
	// Old marks a record that stands for those from before the deduplication window, which no setting makes short
	// enough for a test. An old record takes effect each time that it is read.
	Old bool `json:"old"`
}

// Entry is a line of a statement.
type Entry struct {
	Account string `json:"account"`
	Ref     string `json:"ref"`
	Amount  int32  `json:"amount"`
	Name    string `json:"name"`
	// Release is the release that has written the entry.
	Release int `json:"release"`
}

// IsDeletedWhenClosed selects the payouts that are deleted when they close: those whose ref ends with an even digit.
func IsDeletedWhenClosed(ref string) bool { return ref[len(ref)-1]%2 == 0 }
