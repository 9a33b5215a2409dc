package txn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// leaveTimeout is the timeout of the request that removes a killed member from its group.
const leaveTimeout = time.Second

// Member is a client in a consumer group.
type Member struct {
	// Client was created with kgo.WithContext. Kill cancels that context.
	Client *kgo.Client
	Kill   context.CancelFunc
	// Kafka are the options that the client shares with others: seed brokers, TLS, SASL.
	Kafka []kgo.Opt
	Group string
	// Timeout is how long the client may take to leave the group itself, including its callback for revoked partitions.
	Timeout time.Duration
}

// Leave revokes all partitions, leaves the group and closes the client. While the group rebalances, the client would
// wait for all other members to rejoin, which may take longer than the process has. Leave then kills the client and
// removes it from the group. If that fails, the error wraps event.ErrUnavailable, and the other members wait until its
// session times out.
func (m Member) Leave() error {
	id, _ := m.Client.GroupMetadata()
	late := time.AfterFunc(m.Timeout, m.Kill)
	m.Client.CloseAllowingRebalance()
	if late.Stop() || id == "" {
		return nil
	}

	cl, err := kafkaclient.New(m.Kafka...)
	if err != nil {
		return fmt.Errorf("%w: leave the group %s: %w", event.ErrConfig, m.Group, err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	return Remove(ctx, cl, m.Group, "it has ended", id)
}

// Remove removes members from a group with one request (KIP-345), so that it rebalances only once. cl need not be a
// member. Members that have already left do not matter. Errors wrap event.ErrUnavailable.
func Remove(ctx context.Context, cl *kgo.Client, group, reason string, ids ...string) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, id := range ids {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID, m.Reason = id, kmsg.StringPtr(reason)
		req.Members = append(req.Members, m)
	}

	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}

	for i := 0; err == nil && i < len(resp.Members); i++ {
		if why := kerr.ErrorForCode(resp.Members[i].ErrorCode); !errors.Is(why, kerr.UnknownMemberID) {
			err = why
		}
	}

	if err != nil {
		return fmt.Errorf("%w: remove members from the group %s: %w", event.ErrUnavailable, group, err)
	}

	return nil
}
