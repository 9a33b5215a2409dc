package evolution

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

const (
	ofStream = ` [(cqrsflow.v1.personal) = {}]`
	ofPayer  = ` [(cqrsflow.v1.personal).subject = "payer"]`
)

// withName returns a release whose event Named has a name with the given options.
func withName(options string) program {
	return firstRelease().with("Named", `string payer = 1; string name = 2`+options+`;`)
}

func TestMarksOfEvents(t *testing.T) {
	t.Run("a new mark warns about earlier events at every start", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(withName(""))
		s.appendEvent("Named")
		for range 2 {
			warnings := s.requireStarts(withName(ofPayer))
			require.Len(t, warnings, 1)
			require.Contains(t, warnings[0].Detail, "test.E.name has become personal")
		}
	})

	t.Run("a new mark does not warn without earlier events", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(withName(""))
		require.Empty(t, s.requireStarts(withName(ofPayer)))
		s.appendEvent("Named")
		require.Empty(t, s.requireStarts(withName(ofPayer)))
	})

	t.Run("the release before the mark starts with a warning", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(withName(""))
		s.appendEvent("Named")
		s.requireStarts(withName(ofPayer))
		warnings := s.requireStarts(withName(""))
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0].Detail, "no longer personal")
	})

	t.Run("a new release must keep the mark and its subject", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(withName(ofPayer))
		s.appendEvent("Named")
		s.requireRejected(withName(""), "test.E.name is no longer personal")
		s.requireRejected(withName(ofStream), "test.E.name has another subject")
	})

	t.Run("the subject's field may be renamed", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(withName(ofPayer))
		s.appendEvent("Named")
		require.Empty(t, s.requireStarts(firstRelease().with("Named",
			`reserved "payer"; string buyer = 1; string name = 2 [(cqrsflow.v1.personal).subject = "buyer"];`)))
	})
}

func TestMarksOfTheState(t *testing.T) {
	forgetting := func(version uint32, options string) program {
		p := firstRelease().with(personal.ForgottenType, ``)
		p.version = version
		p.state = `string name = 1` + options + `;`
		return p
	}

	t.Run("a new mark needs a new version after an erasure", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(forgetting(2, ""))
		s.appendEvent(personal.ForgottenType)
		s.requireRejected(forgetting(2, ofStream), "raise decider.Version")
		s.requireStarts(forgetting(3, ofStream))
	})

	t.Run("a mark from before the first erasure needs no new version", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(forgetting(2, ""))
		s.appendEvent("Paid")
		s.requireStarts(forgetting(2, ofStream))
		s.appendEvent(personal.ForgottenType)
		require.Empty(t, s.requireStarts(forgetting(2, ofStream)))
	})
}

func TestMarkOfACommandAloneWarns(t *testing.T) {
	s := newSystem(t)
	commandOnly := withName("")
	commandOnly.pay = `string name = 1` + ofStream + `;`
	warnings := s.requireStarts(commandOnly)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0].Detail, "only events are encrypted")

	both := withName(ofStream)
	both.pay = commandOnly.pay
	require.Empty(t, s.requireStarts(both))
}

// The release without the field discards it, so its snapshots and rows cannot be continued.
func TestNewPersonalFieldOfTheStateNeedsAVersion(t *testing.T) {
	s := newSystem(t)
	s.appendEvent("Paid")
	extended := firstRelease()
	extended.state += `string name = 2` + ofStream + `;`
	s.requireRejected(extended, "raise decider.Version")
}
