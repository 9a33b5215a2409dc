package consumerstate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
)

// The topics of a prefix belong to the first system that has recorded the fingerprints of its signing keys. A later
// record adds its fingerprints only if it shares one with the owner. So the keys can be rotated, and if two systems
// start at the same time, all readers agree on the winner.

// claimPrefix begins the key of such a record. The rest is random, so that compaction never changes their order.
const claimPrefix = "keys/"

// Owner contains the fingerprints of all keys that the system has had. It is empty if none has been recorded.
type Owner []string

// Admits reports whether a process with some fingerprints belongs to the owner, or can become the owner.
func (o Owner) Admits(fingerprints []string) bool {
	return len(o) == 0 || slices.ContainsFunc(fingerprints, o.has)
}

func (o Owner) has(fingerprint string) bool { return slices.Contains(o, fingerprint) }

// lacking returns the fingerprints that a claim would add.
func (o Owner) lacking(fingerprints []string) []string {
	if !o.Admits(fingerprints) {
		return nil
	}

	return slices.DeleteFunc(slices.Clone(fingerprints), o.has)
}

// after returns the owner after a record with a claim. A value that cannot be decoded claims nothing.
func (o Owner) after(value []byte) Owner {
	var fingerprints []string
	_ = json.Unmarshal(value, &fingerprints)
	return slices.Concat(o, o.lacking(fingerprints))
}

// Claim records the fingerprints of a process if they are new and the owner admits them. It returns the owner.
func (t *Topic) Claim(ctx context.Context, fingerprints []string) (Owner, error) {
	state, err := t.Read(ctx)
	if err != nil {
		return nil, err
	}
	if len(state.Owner.lacking(fingerprints)) == 0 {
		return state.Owner, nil
	}

	value, _ := json.Marshal(fingerprints) // strings cannot fail
	if err := t.write(ctx, claimPrefix+rand.Text(), value); err != nil {
		return nil, err
	}

	if state, err = t.Read(ctx); err != nil { // Another system may have been faster.
		return nil, err
	}

	return state.Owner, nil
}
