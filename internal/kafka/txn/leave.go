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
	// Kafka contains the options that all clients share: seed brokers, TLS and SASL.
	Kafka []kgo.Opt
	Group string
	// Timeout is how long the client may take to leave the group itself, including its callback for revoked partitions.
	Timeout time.Duration
}

// Leave revokes all partitions, leaves the group and closes the client.
//
// During a rebalance, the client would wait for all other members to rejoin, which may delay the shutdown for too long.
// So after Timeout, Leave kills the client and removes it from the group. If the removal fails, the error wraps
// event.ErrUnavailable, and the other members wait until the client's session times out.
func (m Member) Leave() error {
	memberID, _ := m.Client.GroupMetadata()
	killTimer := time.AfterFunc(m.Timeout, m.Kill)
	m.Client.CloseAllowingRebalance()
	if killTimer.Stop() || memberID == "" {
		return nil
	}

	client, err := kafkaclient.New(m.Kafka...)
	if err != nil {
		return fmt.Errorf("%w: leave the group %s: %w", event.ErrConfig, m.Group, err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	return Remove(ctx, client, m.Group, "it has ended", memberID)
}

// Remove removes members from a group with one request (KIP-345), so that it rebalances only once. The client does not
// have to be a member. Members that have already left are ignored. Errors wrap event.ErrUnavailable.
func Remove(ctx context.Context, client *kgo.Client, group, reason string, memberIDs ...string) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, id := range memberIDs {
		leaving := kmsg.NewLeaveGroupRequestMember()
		leaving.MemberID = id
		leaving.Reason = new(reason)
		req.Members = append(req.Members, leaving)
	}

	fail := func(err error) error {
		return fmt.Errorf("%w: remove members from the group %s: %w", event.ErrUnavailable, group, err)
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return fail(err)
	}

	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return fail(err)
	}

	for _, member := range resp.Members {
		if err := kerr.ErrorForCode(member.ErrorCode); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
			return fail(err)
		}
	}

	return nil
}
