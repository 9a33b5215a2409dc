package kafkaclient

import "github.com/twmb/franz-go/pkg/kmsg"

// Request is a kind of Kafka request that cqrsflow sends, either directly or through kgo or kadm.
type Request struct {
	Key kmsg.Key
	// MinVersion is the first version with all the fields and guarantees that cqrsflow relies on.
	MinVersion int16
	Need       Need
	// Purpose completes the sentence "cqrsflow uses it to …". It includes the reason for MinVersion.
	Purpose string
	// Loss completes the sentence "Without it, …". Only optional requests have one.
	Loss string
}

// Need says what happens if the brokers lack a request.
type Need int

const (
	// Required means that no role starts without the request.
	Required Need = iota
	// Optional means that all roles work safely without the request.
	Optional
	// ForLogin means that only a SASL login sends the request. It cannot be checked, because the client logs in before
	// it sends any request for its caller.
	ForLogin
)

// Requests lists all requests that cqrsflow sends. Add an entry before you use another request, or a field of a later
// version. `go test ./internal/kafka/kafkaclient -run Documented -update` then writes the reference.
var Requests = []Request{
	{Key: kmsg.ApiVersions, Purpose: "find out which requests the brokers support"},
	{Key: kmsg.SASLHandshake, MinVersion: 1, Need: ForLogin, Purpose: "choose a login mechanism"},
	{Key: kmsg.SASLAuthenticate, Need: ForLogin, Purpose: "log in"},

	{Key: kmsg.Metadata, MinVersion: 10, Purpose: "find partitions, and recognize a recreated topic by its ID"},
	// Brokers with version 11 (Kafka 3.8) implement the first part of KIP-890: they reject records that arrive after
	// their transaction has ended.
	{Key: kmsg.Produce, MinVersion: 11, Purpose: "write, and keep a late write out of another transaction (KIP-890)"},
	{Key: kmsg.Fetch, MinVersion: 13, Purpose: "read a topic by its ID, so that a recreated topic is noticed"},
	{Key: kmsg.ListOffsets, MinVersion: 4, Purpose: "find the ends of partitions, with their leader epochs"},
	{Key: kmsg.OffsetForLeaderEpoch, MinVersion: 2, Purpose: "notice that a partition has lost records"},
	{Key: kmsg.DescribeConfigs, Purpose: "check that events do not expire"},

	{Key: kmsg.FindCoordinator, MinVersion: 1, Purpose: "find the coordinators of groups and transactions"},
	{Key: kmsg.JoinGroup, MinVersion: 1, Purpose: "join a group, with a timeout for rebalances"},
	{Key: kmsg.SyncGroup, Purpose: "assign partitions to the members of a group"},
	{Key: kmsg.Heartbeat, Purpose: "stay in a group"},
	{Key: kmsg.LeaveGroup, MinVersion: 3, Purpose: "leave a group, and remove dead members"},
	{Key: kmsg.OffsetCommit, MinVersion: 6, Purpose: "store the offsets of a group, with their leader epochs"},
	{Key: kmsg.OffsetFetch, MinVersion: 7, Purpose: "read offsets that no open transaction can change (KIP-447)"},
	{Key: kmsg.DescribeGroups, Purpose: "find the other processes that use the prefix"},
	{Key: kmsg.ListGroups, Purpose: "find the groups that have read lost records"},

	{Key: kmsg.InitProducerID, MinVersion: 3, Purpose: "fence earlier producers, and continue after errors (KIP-360)"},
	{Key: kmsg.AddPartitionsToTxn, Purpose: "register the partitions of a transaction"},
	{Key: kmsg.AddOffsetsToTxn, Purpose: "register the group of a transaction"},
	{Key: kmsg.TxnOffsetCommit, MinVersion: 3, Purpose: "fence the former owner of a partition (KIP-447)"},
	{Key: kmsg.EndTxn, Purpose: "commit and abort transactions"},
	// Both ways to end a hanging transaction need the next two requests (see package txn).
	{Key: kmsg.DescribeProducers, Purpose: "find hanging transactions, which could lose committed events"},
	{Key: kmsg.DescribeTransactions, Purpose: "find out whether a hanging transaction was committed"},

	{
		Key:     kmsg.ListTransactions,
		Need:    Optional,
		Purpose: "find the open transactions of other processes",
		Loss: "a takeover may wait until the former owner's transaction times out, and a hanging transaction " +
			"is noticed and ended only by the process that ran it",
	},
	{
		Key:     kmsg.WriteTxnMarkers,
		Need:    Optional,
		Purpose: "end hanging transactions",
		Loss:    "a hanging transaction can be ended only by the process that ran it",
	},
	{
		Key:     kmsg.DescribeCluster,
		Need:    Optional,
		Purpose: "query the user's permissions on the cluster",
		Loss: "cqrsflow cannot check whether every process may end a hanging transaction, so each process runs " +
			"additional empty transactions at its start and after an outage",
	},
	{
		Key:        kmsg.CreateTopics,
		MinVersion: 4,
		Need:       Optional,
		Purpose:    "create topics, also with the brokers' default number of replicas",
		Loss:       "`topology apply`, `restore` and `recover` fail if they must create a topic",
	},
	{
		Key:     kmsg.IncrementalAlterConfigs,
		Need:    Optional,
		Purpose: "change the settings of topics",
		Loss:    "`backup --final` fails, and so do `topology apply` and `restore` if they must change a setting",
	},
	{
		Key:     kmsg.OffsetDelete,
		Need:    Optional,
		Purpose: "delete offsets that refer to lost records",
		Loss:    "`recover` fails if it must delete the offsets of a group",
	},
	{
		Key:     kmsg.DeleteGroups,
		Need:    Optional,
		Purpose: "delete the groups of removed consumers",
		Loss:    "the groups of removed consumers stay until their offsets expire",
	},
	{
		Key:     kmsg.DeleteRecords,
		Need:    Optional,
		Purpose: "free space after a restore",
		Loss:    "the filler records that `restore` writes to the commands topics stay until they expire",
	},
}
