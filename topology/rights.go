package topology

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
)

// Usage is what a process does with Kafka, besides reading.
type Usage struct {
	// Decides commands, Reacts to events, Projects them, Publishes its callers' commands.
	Decides, Reacts, Projects, Publishes bool
}

// writes reports whether the process writes to topics of a kind.
func (u Usage) writes(k kind) bool {
	switch k {
	case commands:
		return u.Reacts || u.Publishes
	case parked:
		return u.Decides || u.Reacts || u.Publishes
	default:
		return u.Decides
	}
}

// MissingACLs returns a finding for each ACL that the client's user lacks, with the command that adds it. user is the
// principal's name in these commands. Rights changes nothing: it asks which operations are allowed (KIP-430), and sends
// requests that fail in any case. Its errors are those of Check.
func (t *Topology) MissingACLs(ctx context.Context, user string, use Usage) (found []Finding, err error) {
	if t.err != nil {
		return nil, t.err
	}

	if err := t.reach(ctx); err != nil {
		return nil, err
	}

	lacks := func(what, acl string) {
		found = append(found, Finding{
			Level:   Problem,
			Setting: "ACL",
			Want:    acl,
			Message: what + "; ask for:\n" + t.grant(user, acl),
		})
	}
	below := t.below()
	var all, written []string
	for _, a := range t.aggregates {
		for k, name := range TopicsOf(t.cfg.Prefix, a).All() {
			all = append(all, name)
			if use.writes(kind(k)) {
				written = append(written, name)
			}
		}
	}

	if use.Decides { // the role command records the program's schemas
		all = append(all, SchemasTopic(t.cfg.Prefix))
		written = append(written, SchemasTopic(t.cfg.Prefix))
	}

	may, broker, err := t.allowed(ctx, all)
	if err != nil {
		return nil, t.wrap("ask for the allowed operations", err)
	}
	if len(may.not(kmsg.ACLOperationRead, append(all, RecoveriesTopic(t.cfg.Prefix), SchemasTopic(t.cfg.Prefix)))) > 0 {
		lacks("this user may not read the topics", "--operation Read --topic"+below)
	}

	if topics := may.not(kmsg.ACLOperationWrite, written); len(topics) == len(all) {
		lacks("this user may not write the topics", "--operation Write --topic"+below)
	} else if len(topics) > 0 {
		lacks("this user may not write some topics", "--operation Write --topic "+strings.Join(topics, " --topic "))
	}

	if len(may.not(kmsg.ACLOperationDescribeConfigs, all)) > 0 {
		lacks("this user may not see the settings of the topics, so nobody would notice if events expire",
			"--operation DescribeConfigs --topic"+below)
	}

	group, transactions, err := t.denied(ctx, broker, use)
	if err != nil {
		return nil, t.wrap("try a group and a transactional ID", err)
	}
	if group != "" {
		lacks("this user may not use the consumer groups", "--operation "+group+" --group"+below)
	}
	if transactions {
		lacks("this user may not use transactions", "--operation Write --transactional-id"+below)
	}
	if (use.Decides || use.Reacts) && !t.CanEndHangingTransactions(ctx) {
		found = append(found, Finding{Level: Note, Setting: "hanging transactions", Message: HangingTransactionsNote})
	}

	return found, nil
}

// grant returns the command that adds an ACL.
func (t *Topology) grant(user, acl string) string {
	seeds, _ := t.client.OptValue(kgo.SeedBrokers).([]string)
	return fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --add --allow-principal 'User:%s' %s", seeds[0], user, acl)
}

// below ends an ACL for all names with the prefix.
func (t *Topology) below() string { return " " + t.cfg.Prefix + ". --resource-pattern-type prefixed" }

// HangingTransactionsNote says what it means if EndsHanging is false.
const HangingTransactionsNote = "ending hanging transactions is off, which an administrator then has to do in the " +
	"rare case: it " +
	"needs Read on the topics " +
	"__transaction_state and __consumer_offsets, and Alter on the cluster (docs/platforms.md)"

// internal returns the topics of the coordinators.
func internal() []string { return []string{"__transaction_state", "__consumer_offsets"} }

// CanEndHangingTransactions reports whether the user may end hanging transactions; true if that is unknown.
func (t *Topology) CanEndHangingTransactions(ctx context.Context) bool {
	may, _, err := t.allowed(ctx, internal())
	if err != nil || len(may.not(kmsg.ACLOperationRead, internal())) > 0 {
		return err != nil
	}

	cluster, err := (&kmsg.DescribeClusterRequest{
		IncludeClusterAuthorizedOperations: true,
		EndpointType:                       1,
	}).RequestWith(ctx, t.client)
	return err != nil || cluster.ErrorCode != 0 || cluster.ClusterAuthorizedOperations == math.MinInt32 ||
		cluster.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationAlter|1<<kmsg.ACLOperationClusterAction) != 0
}

// CheckCreatable returns an error, as Apply would, if the topics of a plan cannot be created. It changes nothing but
// the plan.
func (t *Topology) CheckCreatable(ctx context.Context, user string, p Plan) error {
	switch _, _, err := t.create(ctx, p.Changes, true); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf(
			"%w: this user may not create them; ask for the topics that `cqrsflow topology plan` lists, or for:\n%s",
			event.ErrConfig, t.grant(user, "--operation Create --operation AlterConfigs --topic"+t.below()))
	case err != nil:
		return t.wrap("create topics", err)
	}

	return nil
}

// operations has a bit for each allowed operation, by topic. A topic about which the brokers say nothing is missing.
type operations map[string]int32

// not returns those of the topics for which an operation is known to be denied.
func (o operations) not(op kmsg.ACLOperation, topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		bits, known := o[topic]
		return !known || bits&(1<<op) != 0
	})
}

// allowed returns the operations on topics, which need not exist, and some broker.
func (t *Topology) allowed(ctx context.Context, topics []string) (operations, *kgo.Broker, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range append(topics, RecoveriesTopic(t.cfg.Prefix)) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}

	resp, err := req.RequestWith(ctx, t.client)
	if err != nil {
		return nil, nil, err
	}
	if len(resp.Brokers) == 0 {
		return nil, nil, kerr.BrokerNotAvailable
	}

	may := operations{}
	for _, topic := range resp.Topics {
		if topic.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			may[*topic.Topic] = 0
		} else if topic.AuthorizedOperations != math.MinInt32 {
			may[*topic.Topic] = topic.AuthorizedOperations
		}
	}

	return may, t.client.Broker(int(resp.Brokers[0].NodeID)), nil
}

// denied returns the operation on groups that the user lacks, if any, and whether transactions are denied. Any broker
// will do: it checks the permission before it says that it is not the coordinator, or does not know the member or the
// producer.
func (t *Topology) denied(
	ctx context.Context,
	broker *kgo.Broker,
	use Usage,
) (group string, transactions bool, err error) {
	name := t.cfg.Prefix + ".processor"
	if use.Decides || use.Reacts || use.Projects {
		resp, err := (&kmsg.HeartbeatRequest{Group: name, MemberID: "doctor", Generation: -1}).RequestWith(ctx, broker)
		if err != nil {
			return "", false, err
		}
		if resp.ErrorCode == kerr.GroupAuthorizationFailed.Code {
			group = "Read"
		}
	} else {
		resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{name}}).RequestWith(ctx, broker)
		if err != nil {
			return "", false, err
		}
		if len(resp.Groups) > 0 && resp.Groups[0].ErrorCode == kerr.GroupAuthorizationFailed.Code {
			group = "Describe"
		}
	}

	if use.Decides || use.Reacts {
		resp, err := (&kmsg.EndTxnRequest{
			TransactionalID: name + "-doctor",
			ProducerID:      -1,
			ProducerEpoch:   -1,
		}).RequestWith(ctx, broker)
		if err != nil {
			return "", false, err
		}

		transactions = errors.Is(kerr.ErrorForCode(resp.ErrorCode), kerr.TransactionalIDAuthorizationFailed)
	}

	return group, transactions, nil
}
