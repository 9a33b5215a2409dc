package processor

import (
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/cqrsflow/cqrsflow/schemas"
	benchv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/bench/v1"
)

// Two bodies have the same digest if and only if they say the same, however they are written.
func TestDigestIsOfTheMeaning(t *testing.T) {
	var s scratch
	of := func(m proto.Message, contentType, data string) digest {
		t.Helper()
		if err := schemas.Unmarshal(contentType, []byte(data), m); err != nil {
			t.Fatal(err)
		}
		return s.digestOf("t", m, []byte(data))
	}
	deposit := func(contentType, data string) digest { return of(&benchv1.Deposit{}, contentType, data) }
	const json, protobuf = schemas.ContentTypeJSON, schemas.ContentTypeProtobuf
	for name, same := range map[string][]digest{
		"nothing":                        {deposit(json, ""), deposit(json, "{}"), deposit(json, ` { "amount": 0 }`), deposit(protobuf, ""), deposit(protobuf, "\x08\x00")},
		"seven":                          {deposit(json, `{"amount":7}`), deposit(json, `{"amount": "7"}`), deposit(protobuf, "\x08\x07"), deposit(protobuf, "\x08\x01\x08\x07")},
		"a map":                          {of(&structpb.Struct{}, json, `{"a":1,"b":[true],"c":null}`), of(&structpb.Struct{}, json, `{"c":null, "b":[true], "a":1.0}`)},
		"a field that is not known here": {deposit(protobuf, "\x08\x07\x78\x01"), deposit(protobuf, "\x78\x01\x08\x07")},
	} {
		for i, d := range same {
			if d != same[0] {
				t.Errorf("%s: number %d has another digest", name, i)
			}
		}
	}
	seen := map[digest]int{}
	for i, d := range []digest{deposit(json, ""), deposit(json, `{"amount":7}`), deposit(protobuf, "\x08\x07\x78\x01"), deposit(protobuf, "\x08\x07\x78\x02"),
		s.digestOf("u", &benchv1.Deposit{}, nil), s.digestOf("t", 1, []byte("1")), s.digestOf("t", 1, []byte("1 "))} {
		if other, ok := seen[d]; ok {
			t.Errorf("%d and %d have the same digest", other, i)
		}
		seen[d] = i
	}
}

// remember adds a command to the window, as a commit does.
func remember(t *testing.T, b *pebble.Batch, cp *checkpoint, l *limits, key commandKey, k *acceptedCommand) {
	t.Helper()
	err := b.Set(appendKnownKey(nil, cp.epochOf(l, k.Recorded), key), k.append(nil), nil)
	if err == nil {
		err = expire(b, cp.Epoch)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The window keeps at least the required number of commands, and not many more, by count and by age.
func TestWindowBounds(t *testing.T) {
	key := func(i int) commandKey { return knownKeyOf("s", "", strconv.Itoa(i)) }
	for name, c := range map[string]struct {
		limits limits
		step   time.Duration
	}{
		"by count": {limits{windowCount: 100, windowAge: 24 * time.Hour}, time.Millisecond},
		"by age":   {limits{windowCount: 1_000_000, windowAge: 100 * time.Minute}, time.Minute},
		"by the time for which signatures are valid": {limits{windowLeast: 100 * time.Second, windowCount: 10, windowAge: 24 * time.Hour}, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := openStore(t.TempDir(), nil, new(pace), pebbleLog{quiet})
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := s.close(); err != nil {
					t.Error(err)
				}
			}()
			var cp checkpoint
			for i := range 1000 {
				b := s.db.NewBatch()
				k := acceptedCommand{Offset: int64(i), Recorded: int64(i+1) * int64(c.step), Types: []string{"a", "b"}, Version: 7, Digest: digest{1}, Digested: true}
				remember(t, b, &cp, &c.limits, key(i), &k)
				if err := b.Commit(pebble.NoSync); err != nil {
					t.Fatal(err)
				}
			}
			found := 0
			for i := range 1000 {
				k, ok, err := s.known(cp.Epoch, key(i))
				switch {
				case err != nil:
					t.Fatal(err)
				case ok && (k.Offset != int64(i) || len(k.refs()) != 2 || k.refs()[0].Version != 6):
					t.Fatalf("%+v", k)
				case ok:
					found++
				case i >= 900:
					t.Fatalf("command %d has left the window", i)
				}
			}
			if found > 200 {
				t.Errorf("%d commands are in a window of 100", found)
			}
			stored := 0
			if err := s.scan([]byte{kKnown}, []byte{kKnown + 1}, func(_, _ []byte) bool { stored++; return true }); err != nil || stored != found {
				t.Errorf("%d stored, %d found, %v", stored, found, err)
			}
		})
	}
}
