// Package bank contains what the randomized test and its program agree on: names, settings and foreign records.
package bank

import (
	"path/filepath"
	"time"
)

// Tenants are on different partitions.
var Tenants = []string{"north", "south"}

// InterestAccount is the account of each tenant that a worker credits every minute.
const InterestAccount = "interest"

// The variants of the accounts. Control is the default.
const (
	Control   = "control"
	Candidate = "candidate"
)

// The names of some consumers.
const (
	Reactor    = "payments"
	Subscriber = "bonuses"
	Inbound    = "deposits"
	Outbound   = "credits"
	Webhooks   = "webhooks"
	Contacts   = "contacts"
)

// The environment variables of the program.
const (
	// InboundTopicEnv and OutboundTopicEnv name the foreign topics.
	InboundTopicEnv  = "BANK_INBOUND_TOPIC"
	OutboundTopicEnv = "BANK_OUTBOUND_TOPIC"
	// KafkaProxyEnv is the address that the process dials instead of a broker. The process then sends a line with the
	// broker's address.
	KafkaProxyEnv = "BANK_KAFKA_PROXY"
	// DefectsEnv names the directory of the files through which the test and the program communicate, such as
	// [DefectFile].
	DefectsEnv = "BANK_DEFECTS"
	// ClockEnv names a file. While the file exists, the clock is wrong by the duration in it, such as "-1h".
	ClockEnv = "BANK_CLOCK"
	// DeciderVersionEnv and ListVersionEnv are the versions of the accounts and the payouts, and of their lists.
	DeciderVersionEnv = "BANK_DECIDER_VERSION"
	ListVersionEnv    = "BANK_LIST_VERSION"
	// SchemaVersionEnv is the schema version of the statements and of the turnover.
	SchemaVersionEnv = "BANK_SCHEMA_VERSION"
	// KeyedEnv is "true" if the boundary of the accounts and cards has a partition key.
	KeyedEnv = "BANK_KEYED"
	// WindowEnv is the age limit of the deduplication window, such as "4s". It is empty for the default.
	WindowEnv = "BANK_WINDOW"
	// InterestFromEnv contains the first minute for which interest is paid, in the format of RFC 3339.
	InterestFromEnv = "BANK_INTEREST_FROM"
)

// OverdraftFormat is the message with which an account rejects a negative credit. It has the ref, the amount that is
// taken, and the account.
const OverdraftFormat = "%s cannot take %d from %s"

// DefectFile returns the path of a file. While the file exists, the handler of the account's credits panics.
func DefectFile(dir, tenant, account string) string {
	return filepath.Join(dir, tenant+"."+account)
}

// EndpointFile returns the path of a file. While the file exists, the account's calls to other systems fail. If the
// file contains Hang, they get no response instead.
func EndpointFile(dir, tenant, account string) string {
	return DefectFile(dir, tenant, account) + ".endpoint"
}

// StatementFile returns the path of a file. While the file exists, the statements dead-letter the account's entries.
func StatementFile(dir, tenant, account string) string {
	return DefectFile(dir, tenant, account) + ".statement"
}

// Hang is a content of an EndpointFile.
const Hang = "hang"

// DeliveriesFile returns the path of a file with a line "TENANT/ACCOUNT REF" for each successful call of a webhook.
func DeliveriesFile(dir string) string { return filepath.Join(dir, "deliveries") }

// Disputed ends the ref of a credit whose webhook becomes a dead job at its first call.
const Disputed = "/disputed"

// CallsFile returns the path of a file with a line "TIME CONSUMER IDEMPOTENCY-KEY" for each call of the bonuses and the
// webhooks.
func CallsFile(dir string) string { return filepath.Join(dir, "calls") }

// SuccessesFile returns the path of a file with a line "CONSUMER IDEMPOTENCY-KEY" for each call in the [CallsFile] that
// has succeeded.
func SuccessesFile(dir string) string { return filepath.Join(dir, "successes") }

// ContactsFile returns the path of a file with a [ContactChange] in each line, as JSON.
func ContactsFile(dir string) string { return filepath.Join(dir, "contacts") }

// ContactChange is a request to another system, which stores the names of each account.
type ContactChange struct {
	At              time.Time
	Tenant, Account string
	// Version is the version of the account's event.
	Version int64
	// PersonID is empty in a request that removes all names of the account.
	PersonID string
	// Name is empty in a request that removes the name.
	Name string
}

// Deposit is a record of the inbound topic. With a negative amount, it is a withdrawal.
type Deposit struct {
	Ref      string `json:"ref"`
	Tenant   string `json:"tenant"`
	Account  string `json:"account"`
	Amount   int32  `json:"amount"`
	PersonID string `json:"personId"`
	Name     string `json:"name"`
	// Old marks a record that was written two days ago, and that its owner does not write again after a loss.
	Old bool `json:"old"`
}

// Entry is a line of a statement.
type Entry struct {
	Account string `json:"account"`
	Ref     string `json:"ref"`
	Amount  int32  `json:"amount"`
	Name    string `json:"name"`
	// SchemaVersion is that of the release that has written the entry.
	SchemaVersion int `json:"schemaVersion"`
}

// IsDeletedWhenClosed selects the payouts that are deleted when they close: those whose ref ends with an even digit.
func IsDeletedWhenClosed(ref string) bool { return ref[len(ref)-1]%2 == 0 }
