package consumerstate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The topics of a prefix belong to the first system that has recorded the fingerprints of its signing keys. A later
// record adds its fingerprints only if it shares one with the owner. So the keys can be rotated, and if two systems
// start at the same time, all readers agree on the winner. The name of the system is recorded in the same way.

// These prefixes begin the key of such a record. The rest is random, so that compaction never changes their order.
const (
	keysPrefix = "keys/"
	namePrefix = "system/"
)

// Owner contains the recorded marks of one kind: fingerprints or a name. It is empty if none has been recorded.
type Owner []string

// Admits reports whether a process with some marks belongs to the owner, or can become the owner. A process without
// marks cannot be told apart, so it is admitted.
func (o Owner) Admits(marks []string) bool {
	return len(o) == 0 || len(marks) == 0 || slices.ContainsFunc(marks, o.has)
}

func (o Owner) has(mark string) bool { return slices.Contains(o, mark) }

// lacking returns the marks that a claim would add.
func (o Owner) lacking(marks []string) []string {
	if !o.Admits(marks) {
		return nil
	}

	return slices.DeleteFunc(slices.Clone(marks), o.has)
}

// after returns the owner after a record with a claim. A value that cannot be decoded claims nothing.
func (o Owner) after(value []byte) Owner {
	var marks []string
	_ = json.Unmarshal(value, &marks)
	return slices.Concat(o, o.lacking(marks))
}

// Claim contains the marks of a process. Name has at most one element.
type Claim struct{ Keys, Name []string }

// Claim records the new marks of a process, unless the owner refuses the process. It returns the resulting state.
func (t *Topic) Claim(ctx context.Context, claim Claim) (*State, error) {
	state, err := t.Read(ctx)
	if err != nil || !state.Keys.Admits(claim.Keys) || !state.Name.Admits(claim.Name) {
		return state, err
	}

	// Both records are written together, so that two systems that start at the same time do not win one each.
	var records []*kgo.Record
	add := func(prefix string, owner Owner, marks []string) {
		if len(owner.lacking(marks)) > 0 {
			value, _ := json.Marshal(marks) // strings cannot fail
			records = append(records, &kgo.Record{Topic: t.name, Key: []byte(prefix + rand.Text()), Value: value})
		}
	}
	add(keysPrefix, state.Keys, claim.Keys)
	add(namePrefix, state.Name, claim.Name)
	if len(records) == 0 {
		return state, nil
	}

	if err := t.produce(ctx, records...); err != nil {
		return nil, err
	}

	return t.Read(ctx) // Another system may have been faster.
}

const probeKey = "probe"

// Probe sets State.IsProbed.
func (t *Topic) Probe(ctx context.Context) error { return t.write(ctx, probeKey, []byte("{}")) }

// DeleteProbe clears State.IsProbed, which confirms that the recorded database is in use.
func (t *Topic) DeleteProbe(ctx context.Context) error { return t.write(ctx, probeKey, nil) }
