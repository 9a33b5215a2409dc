package processor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// newKeyedEnv returns a classEnv whose boundary has a partition key. All keys are on its one partition.
func newKeyedEnv(t *testing.T) *classEnv {
	c := newClassEnv(t)
	c.typ.Keyed = true
	for _, member := range c.typ.Members {
		member.Keyed = true
	}

	return c
}

func TestATransactionAcrossKeysChangesNothing(t *testing.T) {
	c := newKeyedEnv(t)
	c.startProcessor()

	refused := c.script(wire.CodeOutsideKey, "draw ada:n; draw bob:n")
	assert.Equal(t, event.Invalid, refused.Kind)
	assert.Contains(t, refused.Message, "cannot use tally/bob:n")

	c.script("", "draw ada:n")
	assert.Equal(t, []string{"acme/tally/ada:n@1"}, c.log())

	recorded := c.committedRecords(classTopics.Events)[0]
	assert.Equal(t, "acme/ada", string(recorded.Key))
	assert.EqualValues(t, "acme/tally/ada:n", record.KeyOf(recorded))
	assert.Equal(t, "acme/ada", string(c.committedRecords(classTopics.Outcomes)[0].Key))
}

func TestKeysOfOnePartitionHaveSeparateUniqueValues(t *testing.T) {
	c := newKeyedEnv(t)
	register := &schoolv1.RegisterStudent{Name: "x", Email: "a@x.org"}
	_, stop := c.startProcessor()
	c.expect("", "acme/pupil/k1:ada", "", register)
	c.expect("", "acme/pupil/k2:ada", "", register)
	c.expect("", "globex/pupil/k1:ada", "", register)
	c.expect(wire.CodeNotUnique, "acme/pupil/k1:bob", "", register)
	stop()

	c.startProcessor(func(cfg *Config) { cfg.Dir = t.TempDir() })
	c.expect(wire.CodeNotUnique, "acme/pupil/k2", "", register)
	c.expect("", "acme/pupil/k3:ada", "", register)
}

func TestARecordKeyOfTheOtherLayoutIsRefused(t *testing.T) {
	for wantKey, newEnv := range map[string]func(*testing.T) *classEnv{
		"acme/k1": newKeyedEnv,
		"acme":    func(t *testing.T) *classEnv { return newClassEnv(t) },
	} {
		t.Run(wantKey, func(t *testing.T) {
			c := newEnv(t)
			c.startProcessor()
			cmd, data := commandFor("acme/tally/k1:n", "", &schoolv1.DrawNumber{})
			cmd.Keyed = !c.typ.Keyed

			outcome, err := c.pub.Do(c.context(30*time.Second), cmd, cmd.Aggregate, record.Protobuf, data)
			require.NoError(t, err)
			assert.Equal(t, wire.CodeMalformed, outcome.Code)
			assert.Regexp(t, "it must be "+wantKey+"$", outcome.Message)
		})
	}
}

func TestTheRecordKeyOfAnotherStreamIsRefused(t *testing.T) {
	cmd, data := commandFor("acme/tally/k1:n", "1", &schoolv1.DrawNumber{})
	rec := new(record.Encoder).Command(&cmd, classTopics.Commands, 0, record.Protobuf, data)
	rec.Key = []byte("acme/k2")

	_, _, err := record.ParseCommand(rec, "class", true, nil)
	assert.ErrorContains(t, err, "it must be acme/k1")
}
