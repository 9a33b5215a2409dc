package consumerstate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestTheFirstClaimWins(t *testing.T) {
	var owner Owner
	for _, claim := range []string{`["a"]`, `["other"]`, `["b", "a"]`, `not JSON`, `["other", "more"]`} {
		owner = owner.after([]byte(claim))
	}

	assert.Equal(t, Owner{"a", "b"}, owner)
}

func TestFollowers(t *testing.T) {
	cold := []ColdStore{{Aggregate: "order", Lag: 7}}
	now := time.Now()
	longAgo := now.Add(-time.Hour)
	state := State{stores: map[string]storesReport{
		"member":                  {Nonce: "1", Seen: longAgo},
		"warming up":              {Nonce: "2", Seen: now, Cold: cold},
		"killed while warming up": {Nonce: "3", Seen: longAgo, Cold: cold},
		"stopped":                 {Nonce: "4", Seen: now},
	}}
	assert.Equal(t, map[string][]ColdStore{"member": nil, "warming up": cold}, state.Followers([]string{"1"}))
}
