package kafkaserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const testGroup = "readers"

// member sends the requests of a group's member one by one.
type member struct {
	t      *testing.T
	client *kgo.Client
	id     string
	// sentSync is closed when the member has sent its only SyncGroup request.
	sentSync chan struct{}
}

// newMember returns a member that has an ID, but has not joined yet.
func newMember(t *testing.T, s *Server) *member {
	m := &member{t: t, sentSync: make(chan struct{})}
	m.client = client(t, s.Addr(), kgo.WithHooks(m), kgo.RequestRetries(0))
	resp, err := m.join()
	require.NoError(t, err)
	require.Equal(t, kerr.MemberIDRequired.Code, resp.ErrorCode)
	m.id = resp.MemberID
	return m
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (m *member) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.SyncGroup.Int16() {
		close(m.sentSync)
	}
}

func (m *member) join() (*kmsg.JoinGroupResponse, error) {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group = testGroup
	req.MemberID = m.id
	req.SessionTimeoutMillis = 6000 // the minimum
	req.RebalanceTimeoutMillis = int32(time.Hour.Milliseconds())
	req.ProtocolType = "test"
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "test"}}
	return req.RequestWith(testContext(m.t), m.client)
}

// mustJoin returns the generation that the member has joined.
func (m *member) mustJoin() int32 {
	resp, err := m.join()
	require.NoError(m.t, err)
	require.NoError(m.t, kerr.ErrorForCode(resp.ErrorCode))
	return resp.Generation
}

func (m *member) sync(generation int32, assignments ...kmsg.SyncGroupRequestGroupAssignment) ([]byte, error) {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group = testGroup
	req.MemberID = m.id
	req.Generation = generation
	req.GroupAssignment = assignments
	resp, err := req.RequestWith(testContext(m.t), m.client)
	if err != nil {
		return nil, err
	}

	return resp.MemberAssignment, kerr.ErrorForCode(resp.ErrorCode)
}

func awaitMembers(t *testing.T, s *Server, count int) {
	t.Helper()
	hasCount := func() bool { return len(s.cluster.GroupInfo(testGroup).Members) == count }
	require.Eventually(t, hasCount, deadline, 5*time.Millisecond, "the group must have %d members", count)
}

type syncResult struct {
	assignment []byte
	err        error
}

// startRebalance returns when the follower has asked for its assignment, which the leader has not sent.
func startRebalance(t *testing.T) (leader, follower *member, synced <-chan syncResult) {
	s := start(t, t.TempDir())
	leader = newMember(t, s)
	first := leader.mustJoin()
	follower = newMember(t, s)
	results := make(chan syncResult, 1)
	go func() {
		_, _ = follower.join() // after a failure, the sync fails too
		assignment, err := follower.sync(first + 1)
		results <- syncResult{assignment, err}
	}()

	awaitMembers(t, s, 2)
	leader.mustJoin()
	<-follower.sentSync
	return leader, follower, results
}

func TestAFollowerGetsTheAssignmentOfALateLeader(t *testing.T) {
	leader, follower, synced := startRebalance(t)

	_, err := leader.sync(2, kmsg.SyncGroupRequestGroupAssignment{MemberID: follower.id, MemberAssignment: []byte("a")})

	require.NoError(t, err)
	assert.Equal(t, syncResult{assignment: []byte("a")}, <-synced)
}

func TestAGroupContinuesAfterAMemberIsRemovedWhileItWaitsForItsAssignment(t *testing.T) {
	leader, follower, synced := startRebalance(t)

	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group = testGroup
	leave.Members = []kmsg.LeaveGroupRequestMember{{MemberID: follower.id}}
	_, err := leave.RequestWith(testContext(t), leader.client)
	require.NoError(t, err)

	leader.mustJoin()
	assert.ErrorIs(t, (<-synced).err, kerr.UnknownMemberID)
}

func TestMembersThatDieWhileTheyJoinExpire(t *testing.T) {
	t.Parallel() // the test mostly waits for the session timeout
	s := start(t, t.TempDir())
	leader := newMember(t, s)
	leader.mustJoin()

	// Without the workaround, each member has an even chance to expire.
	const dying = 10
	for i := range dying {
		m := newMember(t, s)
		go func() { _, _ = m.join() }() // Close ends the request
		awaitMembers(t, s, 2+i)
		m.client.Close()
	}

	leader.mustJoin()

	awaitMembers(t, s, 0)
}
