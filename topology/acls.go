package topology

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Usage describes how a process uses Kafka, besides reading.
type Usage struct {
	// Decides is true if the process decides commands.
	Decides bool
	// Reacts is true if the process runs reactors.
	Reacts bool
	// Projects is true if the process runs projections.
	Projects bool
	// Publishes is true if the process publishes the commands of its callers.
	Publishes bool
	// Operates is true if the process serves the API with which operators pause consumers and handle dead letters.
	Operates bool
}

// writes reports whether the process writes to topics of a kind.
func (u Usage) writes(kind topicKind) bool {
	switch kind {
	case commandsKind:
		return u.Reacts || u.Publishes
	case deadLettersKind:
		return u.Decides || u.Reacts || u.Operates
	default:
		return u.Decides
	}
}

// MissingACLs returns a finding for each ACL that the client's Kafka user lacks, with the command that adds the ACL.
// userName is the name of the Kafka user in these commands.
//
// MissingACLs changes nothing. It queries the allowed operations (KIP-430), and sends requests that always fail but
// whose error shows whether they were permitted. It returns the same errors as Check.
func (t *Topology) MissingACLs(ctx context.Context, userName string, usage Usage) (found []Finding, err error) {
	if t.err != nil {
		return nil, t.err
	}

	if err := t.ping(ctx); err != nil {
		return nil, err
	}

	addMissing := func(problem, acl string) {
		found = append(found, Finding{
			Level:   Problem,
			Setting: "ACL",
			Want:    acl,
			Message: problem + "; ask for:\n" + t.grantCommand(userName, acl),
		})
	}
	pattern := t.prefixPatternArgs()
	allTopics, writtenTopics := t.usedTopics(usage)
	allowed, broker, err := t.allowedOperations(ctx, allTopics)
	if err != nil {
		return nil, t.wrapError("query the allowed operations", err)
	}

	readTopics := append(allTopics, RecoveriesTopic(t.cfg.Prefix), SchemasTopic(t.cfg.Prefix))
	if len(allowed.denied(kmsg.ACLOperationRead, readTopics)) > 0 {
		addMissing("this user may not read the topics", "--operation Read --topic"+pattern)
	}

	if topics := allowed.denied(kmsg.ACLOperationWrite, writtenTopics); len(topics) == len(allTopics) {
		addMissing("this user may not write the topics", "--operation Write --topic"+pattern)
	} else if len(topics) > 0 {
		addMissing("this user may not write some topics",
			"--operation Write --topic "+strings.Join(topics, " --topic "))
	}

	if len(allowed.denied(kmsg.ACLOperationDescribeConfigs, allTopics)) > 0 {
		addMissing("this user may not see the settings of the topics, so events could expire unnoticed",
			"--operation DescribeConfigs --topic"+pattern)
	}

	groupOperation, transactionsDenied, err := t.probeGroupAndTransactions(ctx, broker, usage)
	if err != nil {
		return nil, t.wrapError("try a group and a transactional ID", err)
	}
	if groupOperation != "" {
		addMissing("this user may not use the consumer groups", "--operation "+groupOperation+" --group"+pattern)
	}
	if transactionsDenied {
		addMissing("this user may not use transactions", "--operation Write --transactional-id"+pattern)
	}
	if (usage.Decides || usage.Reacts) && !t.CanEndHangingTransactions(ctx) {
		found = append(found, Finding{Level: Note, Setting: "hanging transactions", Message: HangingTransactionsNote})
	}

	return found, nil
}

// usedTopics returns the topics that a process uses, and those of them that it writes to.
func (t *Topology) usedTopics(usage Usage) (allTopics, writtenTopics []string) {
	for _, aggregate := range t.aggregates {
		for kind, name := range TopicsOf(t.cfg.Prefix, aggregate).All() {
			allTopics = append(allTopics, name)
			if usage.writes(topicKind(kind)) {
				writtenTopics = append(writtenTopics, name)
			}
		}
	}

	if usage.Decides { // the "command" role records the application's schemas
		allTopics = append(allTopics, SchemasTopic(t.cfg.Prefix))
		writtenTopics = append(writtenTopics, SchemasTopic(t.cfg.Prefix))
	}

	allTopics = append(allTopics, ConsumersTopic(t.cfg.Prefix))
	if usage.Decides || usage.Reacts || usage.Projects || usage.Operates {
		writtenTopics = append(writtenTopics, ConsumersTopic(t.cfg.Prefix))
	}

	allTopics = append(allTopics, OperationsTopic(t.cfg.Prefix))
	acceptsOperators := usage.Reacts || usage.Projects || usage.Operates || usage.Publishes
	if acceptsOperators {
		writtenTopics = append(writtenTopics, OperationsTopic(t.cfg.Prefix))
	}

	if len(t.cfg.Personal) > 0 {
		allTopics = append(allTopics, KeysTopic(t.cfg.Prefix))
		if usage.Decides {
			writtenTopics = append(writtenTopics, KeysTopic(t.cfg.Prefix))
		}
	}

	return allTopics, writtenTopics
}

// grantCommand returns the command that adds an ACL.
func (t *Topology) grantCommand(user, acl string) string {
	seeds, _ := t.client.OptValue(kgo.SeedBrokers).([]string)
	return fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --add --allow-principal 'User:%s' %s", seeds[0], user, acl)
}

// prefixPatternArgs returns the last arguments of a kafka-acls.sh command for all names under the prefix.
func (t *Topology) prefixPatternArgs() string {
	return " " + t.cfg.Prefix + ". --resource-pattern-type prefixed"
}

// HangingTransactionsNote is the message for operators if CanEndHangingTransactions returns false.
const HangingTransactionsNote = "a hanging transaction, which is rare, can be ended only by the process that ran " +
	"it or by an administrator; to let every process end it, grant Read on the topics __transaction_state and " +
	"__consumer_offsets, and Alter on the cluster (docs/guides/deploy.md#permissions-in-kafka)"

// CanEndHangingTransactions reports whether the Kafka user may end hanging transactions. It returns true if the
// permissions cannot be determined.
func (t *Topology) CanEndHangingTransactions(ctx context.Context) bool {
	hasRights, err := kafkaclient.HasClusterRights(ctx, t.client)
	return hasRights || err != nil
}

// CheckCreatable returns the error that Apply would return if the topics of a plan cannot be created. It changes
// nothing on Kafka, but it may remove rejected settings from the plan.
func (t *Topology) CheckCreatable(ctx context.Context, user string, p Plan) error {
	switch _, _, err := t.createTopics(ctx, p.Changes, checkOnly); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf(
			"%w: this user may not create them; ask for the topics that `cqrsflow topology plan` lists, or for:\n%s",
			event.ErrConfig,
			t.grantCommand(user, "--operation Create --operation AlterConfigs --topic"+t.prefixPatternArgs()))
	case err != nil:
		return t.wrapError("create topics", err)
	}

	return nil
}

// operations contains a bit for each allowed operation, by topic. A topic is missing if the brokers did not report its
// operations.
type operations map[string]int32

// denied returns the topics for which an operation is known to be denied.
func (o operations) denied(op kmsg.ACLOperation, topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		bits, known := o[topic]
		return !known || bits&(1<<op) != 0
	})
}

// allowedOperations returns the allowed operations on topics, which need not exist. It also returns an arbitrary
// broker.
func (t *Topology) allowedOperations(ctx context.Context, topics []string) (operations, *kgo.Broker, error) {
	resp, err := kafkaclient.DescribeTopics(ctx, t.client, append(topics, RecoveriesTopic(t.cfg.Prefix))...)
	if err != nil {
		return nil, nil, err
	}
	if len(resp.Brokers) == 0 {
		return nil, nil, kerr.BrokerNotAvailable
	}

	allowed := operations{}
	for _, topic := range resp.Topics {
		if topic.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			allowed[*topic.Topic] = 0
		} else if topic.AuthorizedOperations != kafkaclient.OperationsUnknown {
			allowed[*topic.Topic] = topic.AuthorizedOperations
		}
	}

	return allowed, t.client.Broker(int(resp.Brokers[0].NodeID)), nil
}

// probeGroupAndTransactions returns the operation on groups that is denied to the user, if any, and whether
// transactions are denied. Any broker can be used. A broker checks the permission first, and only then rejects the
// request because it is not the coordinator or because the member or producer is unknown.
func (t *Topology) probeGroupAndTransactions(
	ctx context.Context,
	broker *kgo.Broker,
	usage Usage,
) (groupOperation string, transactionsDenied bool, err error) {
	name := ProcessorGroup(t.cfg.Prefix)
	if usage.Decides || usage.Reacts || usage.Projects {
		req := &kmsg.HeartbeatRequest{Group: name, MemberID: "doctor", Generation: -1}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return "", false, err
		}
		if resp.ErrorCode == kerr.GroupAuthorizationFailed.Code {
			groupOperation = "Read"
		}
	} else {
		req := &kmsg.DescribeGroupsRequest{Groups: []string{name}}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return "", false, err
		}
		if len(resp.Groups) > 0 && resp.Groups[0].ErrorCode == kerr.GroupAuthorizationFailed.Code {
			groupOperation = "Describe"
		}
	}

	if usage.Decides || usage.Reacts {
		req := &kmsg.EndTxnRequest{TransactionalID: name + "-doctor", ProducerID: -1, ProducerEpoch: -1}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return "", false, err
		}

		transactionsDenied = errors.Is(kerr.ErrorForCode(resp.ErrorCode), kerr.TransactionalIDAuthorizationFailed)
	}

	return groupOperation, transactionsDenied, nil
}
