package store

import (
	"crypto/sha256"
	"strconv"
	"testing"
	"time"
)

func keyOf(name string) CommandKey {
	sum := sha256.Sum256([]byte(name))
	return CommandKey(sum[:])
}

// The window keeps at least the required number of commands, and not many more, by count and by age.
func TestWindowBounds(t *testing.T) {
	key := func(i int) CommandKey { return keyOf(strconv.Itoa(i)) }
	for name, c := range map[string]struct {
		window Window
		step   time.Duration
	}{
		"by count": {Window{Count: 100, Age: 24 * time.Hour}, time.Millisecond},
		"by age":   {Window{Count: 1_000_000, Age: 100 * time.Minute}, time.Minute},
		"by the time for which signatures are valid": {
			Window{MinAge: 100 * time.Second, Count: 10, Age: 24 * time.Hour},
			time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, c.window)
			var cp Checkpoint
			for i := range 1000 {
				b := s.NewBatch(cp)
				k := Accepted{
					Offset:    int64(i),
					Recorded:  int64(i+1) * int64(c.step),
					Types:     []string{"a", "b"},
					Version:   7,
					Digest:    Digest{1},
					HasDigest: true,
				}
				b.Remember(key(i), &k)
				if err := b.Commit(); err != nil {
					t.Fatal(err)
				}

				cp = b.Checkpoint
			}

			found := 0
			for i := range 1000 {
				k, ok, err := s.Accepted(cp.Epoch, key(i))
				switch {
				case err != nil:
					t.Fatal(err)
				case ok && (k.Offset != int64(i) || len(k.Refs()) != 2 || k.Refs()[0].Version != 6):
					t.Fatalf("got %+v, want offset %d and the versions 6 and 7", k, i)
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
			if err := s.scan([]byte{kindAccepted}, []byte{kindAccepted + 1}, func(_, _ []byte) bool {
				stored++
				return true
			}); err != nil || stored != found {
				t.Errorf("%d stored, %d found, %v", stored, found, err)
			}
		})
	}
}

// If some epochs end by count and others by age, no command is dropped that is within both limits.
func TestWindowOfMixedEpochs(t *testing.T) {
	s := open(t, Window{Count: 1000, Age: 24 * time.Hour})
	b := s.NewBatch(Checkpoint{})
	put := func(name string, at time.Time) {
		b.Remember(keyOf(name), &Accepted{Recorded: at.UnixNano()})
	}
	begin := time.Now()
	for i := range 250 {
		put("a"+strconv.Itoa(i), begin)
	}

	for i := range 500 {
		put("b"+strconv.Itoa(i), begin.Add(time.Minute))
	}

	put("c", begin.Add(2*time.Minute))
	put("d", begin.Add(6*time.Hour+10*time.Minute))
	put("e", begin.Add(12*time.Hour+20*time.Minute))
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}

	if _, ok, err := s.Accepted(b.Checkpoint.Epoch, keyOf("a249")); !ok || err != nil {
		t.Fatal("the command is forgotten after only 503 commands and 12 hours", err)
	}
}
