package deadmembers

import (
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// nthProcess returns the n-th process that was started. Its operations port listens on all addresses.
func nthProcess(n int) Process {
	return Process{System: "shop", Instance: "p" + strconv.Itoa(n), Ops: "[::]:9080", Nonce: "nonce-" + strconv.Itoa(n)}
}

// memberOf returns a member of the n-th process on the host 10.0.0.n.
func memberOf(n int, id string) member {
	return member{Process: nthProcess(n), id: id, host: netip.AddrFrom4([4]byte{10, 0, 0, byte(n)})}
}

func TestClientID(t *testing.T) {
	for _, want := range []Process{New("shop.prod", "cqrsflow-command-0", "[::]:9080"), New("", "", "127.0.0.1:9080")} {
		if got, ok := Parse(want.ClientID()); !ok || got != want {
			t.Errorf("%s is parsed as %+v, %v", want.ClientID(), got, ok)
		}
	}

	if first, second := New("", "", ""), New("", "", ""); first.Nonce >= second.Nonce {
		t.Errorf("the later nonce, %s, is not greater than %s", second.Nonce, first.Nonce)
	}

	for _, foreign := range []string{
		"", "cqrsflow", "kcat", "cqrsflow/a/b/c/d",
		"other/a/b/c/" + New("", "", "").Nonce,
	} {
		if p, ok := Parse(foreign); ok {
			t.Errorf("%q is parsed as %+v", foreign, p)
		}
	}
}

// Each process of a group is probed by exactly one other, the one before it.
func TestNext(t *testing.T) {
	// two have several members
	group := []member{memberOf(2, "c"), memberOf(1, "b"), memberOf(3, "d"), memberOf(1, "a"), memberOf(3, "e")}
	for self, want := range map[int]string{1: "10.0.0.2:9080", 2: "10.0.0.3:9080", 3: "10.0.0.1:9080"} {
		if p, ok := newDetector(nthProcess(self)).next(group); !ok || p.addr != want {
			t.Errorf("%d probes %s, %v; want %s", self, p.addr, ok, want)
		}
	}

	for name, members := range map[string][]member{
		"nobody":      nil,
		"only others": {memberOf(2, "a")},
		"alone":       {memberOf(4, "a"), memberOf(4, "b")},
	} {
		if p, ok := newDetector(nthProcess(4)).next(members); ok {
			t.Errorf("%s: the detector probes %+v, want no peer", name, p)
		}
	}

	// The same process in several groups is probed once.
	if got := newDetector(nthProcess(1)).peers(map[string][]member{
		"x": group,
		"y": group,
		"z": {memberOf(1, "z"), memberOf(3, "z")},
	}, time.Now()); len(got) != 2 {
		t.Errorf("the detector probes %+v, want two peers", got)
	}
}

// A loopback address proves nothing about another host.
func TestAddress(t *testing.T) {
	const here, there, loopback = "10.0.0.1", "10.0.0.2", "127.0.0.1"
	for _, c := range []struct{ ops, host, self, want string }{
		{"[::]:9080", there, here, "10.0.0.2:9080"},
		{"0.0.0.0:9080", there, here, "10.0.0.2:9080"},
		{"[::]:9080", "fd00::2", "fd00::1", "[fd00::2]:9080"},
		{"192.168.0.7:9081", there, here, "192.168.0.7:9081"},
		{"127.0.0.1:9080", here, here, "127.0.0.1:9080"},
		{"127.0.0.1:9080", there, here, ""},
		{"[::1]:9080", there, here, ""},
		{"[::]:9080", loopback, here, ""}, // it runs beside its broker
		{"[::]:9080", loopback, loopback, "127.0.0.1:9080"},
		{"[::]:9080", "", here, ""},
		{"127.0.0.1:9080", "", "", "127.0.0.1:9080"},
		{"nonsense", there, here, ""},
		{"shop.example:9080", there, here, ""},
	} {
		host, _ := netip.ParseAddr(c.host)
		self, _ := netip.ParseAddr(c.self)
		got, ok := address(member{Process: Process{Ops: c.ops}, host: host}, self)
		if !ok {
			got = ""
		}
		if got != c.want {
			t.Errorf("%s on %q is probed by %q at %q, want %q", c.ops, c.host, c.self, got, c.want)
		}
	}
}

func TestHostOf(t *testing.T) {
	for text, want := range map[string]string{
		"/172.17.0.1":              "172.17.0.1",
		"node-1/10.0.0.7":          "10.0.0.7",
		"/0:0:0:0:0:0:0:1":         "::1",
		"127.0.0.1:54321":          "127.0.0.1",
		"[::ffff:127.0.0.1]:54321": "127.0.0.1",
		"":                         "invalid IP",
		"somewhere":                "invalid IP",
	} {
		if got := hostOf(text).String(); got != want {
			t.Errorf("%q is %s, want %s", text, got, want)
		}
	}
}

// A process is dead only if it has responded before, and then its port refuses two consecutive connections or another
// process responds there.
func TestProof(t *testing.T) {
	p := peer{nthProcess(2), "10.0.0.2:9080"}
	hello := probeResult{nonce: p.Nonce}
	refused := probeResult{refused: true}
	other := probeResult{nonce: "nonce-3"}
	timeout := probeResult{}
	for name, c := range map[string]struct {
		results []probeResult
		dead    bool
	}{
		"it lives":                             {[]probeResult{hello, hello}, false},
		"one refusal":                          {[]probeResult{hello, refused}, false},
		"two refusals":                         {[]probeResult{hello, refused, refused}, true},
		"two refusals, a response between":     {[]probeResult{hello, refused, hello, refused}, false},
		"two refusals, a timeout between":      {[]probeResult{hello, refused, timeout, refused}, false},
		"timeouts, as of a frozen process":     {[]probeResult{hello, timeout, timeout, timeout, timeout}, false},
		"another process has its address":      {[]probeResult{hello, other}, true},
		"it never responded, and refuses":      {[]probeResult{refused, refused, refused}, false},
		"it never responded, and another does": {[]probeResult{other, other}, false},
	} {
		d := newDetector(nthProcess(1))
		d.peers(map[string][]member{"g": {memberOf(1, "a"), memberOf(2, "b")}}, time.Now())
		dead := false
		for _, a := range c.results {
			dead = d.recordProbe(p, a)
		}

		if dead != c.dead {
			t.Errorf("%s: dead is %v, want %v", name, dead, c.dead)
		}
	}
}

// The responses of an address count only while the same process is probed there.
func TestProofIsForgotten(t *testing.T) {
	d := newDetector(nthProcess(1))
	p := peer{nthProcess(2), "10.0.0.2:9080"}
	d.recordProbe(p, probeResult{nonce: p.Nonce})
	d.recordProbe(p, probeResult{refused: true})
	if !d.hasSuspect() {
		t.Error("a refused connection does not make the process a suspect")
	}

	d.peers(map[string][]member{"g": {memberOf(1, "a"), memberOf(3, "c")}}, time.Now())
	if d.hasSuspect() || d.recordProbe(p, probeResult{refused: true}) {
		t.Error("the process is suspected because of outdated probes")
	}
}

func TestReplaced(t *testing.T) {
	self := nthProcess(2)
	for name, c := range map[string]struct {
		change func(*Process)
		want   bool
	}{
		"an earlier one of its name": {func(p *Process) { p.Nonce = "nonce-1" }, true},
		"a later one of its name":    {func(p *Process) { p.Nonce = "nonce-3" }, false},
		"itself":                     {func(*Process) {}, false},
		"another name":               {func(p *Process) { p.Nonce, p.Instance = "nonce-1", "p1" }, false},
		"another system":             {func(p *Process) { p.Nonce, p.System = "nonce-1", "other" }, false},
	} {
		p := self
		c.change(&p)
		if got := newDetector(self).replaces(p); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}

	if newDetector(Process{Nonce: "nonce-2"}).replaces(Process{Nonce: "nonce-1"}) {
		t.Error("a process without a name was replaced by another one")
	}
}

// All members of a dead process are removed at once. If one returns, the proof was wrong, and no member is removed for
// ten minutes.
func TestRemoveAndReturn(t *testing.T) {
	d, now := newDetector(nthProcess(1)), time.Now()
	group := []member{memberOf(1, "a"), memberOf(2, "b"), memberOf(2, "c"), memberOf(3, "d")}
	if ids := d.toRemove("g", group, []Process{nthProcess(2)}, now); !slices.Equal(ids, []string{"b", "c"}) {
		t.Fatalf("toRemove returned %v, want b and c", ids)
	}

	if p, ok := d.findRejoined("g", group, now); ok { // they are still listed
		t.Fatalf("%+v has returned", p)
	}

	// The process has not been removed from this group yet.
	if p, ok := d.findRejoined("another", []member{memberOf(1, "f"), memberOf(2, "g")}, now); ok {
		t.Fatalf("%+v has returned", p)
	}

	group = []member{memberOf(1, "a"), memberOf(2, "e"), memberOf(3, "d")}
	if p, ok := d.findRejoined("g", group, now); !ok || p != nthProcess(2) {
		t.Fatalf("%+v has returned, %v", p, ok)
	}

	if _, ok := d.findRejoined("g", group, now); ok {
		t.Error("the rejoined process is reported twice")
	}

	for after, want := range map[time.Duration]int{0: 0, removalPause - 1: 0, removalPause: 1} {
		if ids := d.toRemove("g", group, []Process{nthProcess(3)}, now.Add(after)); len(ids) != want {
			t.Errorf("after %v, toRemove returned %v, want %d members", after, ids, want)
		}
	}
}

// A running process whose operations port is unreachable is removed only once, not again after every pause. During the
// pause, no peer is probed or suspected.
func TestLivingProcessIsRemovedOnce(t *testing.T) {
	self := nthProcess(1)
	self.Instance = "p2" // so the other one also seems to have been replaced
	d, now := newDetector(self), time.Now()
	other := nthProcess(0)
	other.Instance = self.Instance
	lives := func(id string) map[string][]member {
		return map[string][]member{
			"g": {
				{Process: self, id: "a", host: netip.MustParseAddr("10.0.0.1")},
				{Process: other, id: id, host: netip.MustParseAddr("10.0.0.2")},
			},
		}
	}
	before := lives("b")
	probed := d.peers(before, now)
	if len(probed) != 1 {
		t.Fatalf("the detector probes %+v, want one peer", probed)
	}

	dead := false
	for _, a := range []probeResult{{nonce: other.Nonce}, {refused: true}, {refused: true}} {
		dead = d.recordProbe(probed[0], a)
	}

	if !dead || !d.replaces(other) || len(d.toRemove("g", before["g"], []Process{other}, now)) != 1 {
		t.Fatal("the unreachable process is not removed")
	}

	after := lives("c")
	if _, ok := d.findRejoined("g", after["g"], now); !ok {
		t.Fatal("the rejoined process was not detected")
	}

	for _, later := range []time.Duration{0, removalPause - 1, removalPause, 2 * removalPause} {
		if probed := d.peers(after, now.Add(later)); len(probed) > 0 || d.hasSuspect() || d.replaces(other) {
			t.Errorf("after %v, the detector probes %+v or suspects the rejoined process", later, probed)
		}
	}

	third := map[string][]member{"g": {{Process: self, id: "a"}, memberOf(3, "d")}}
	for later, want := range map[time.Duration]int{removalPause - 1: 0, removalPause: 1} {
		if probed := d.peers(third, now.Add(later)); len(probed) != want {
			t.Errorf("after %v, the detector probes %+v, want %d peers", later, probed, want)
		}
	}
}

func TestAProofContinuesWhenTheProcessJoinsAnAwaitedGroup(t *testing.T) {
	d := newDetector(nthProcess(2))
	d.awaited = "processor"
	groups := map[string][]member{"processor": {memberOf(1, "a")}}
	peers := d.peers(groups, time.Now())
	require.Len(t, peers, 1)
	owner := peers[0]
	require.False(t, d.recordProbe(owner, probeResult{nonce: owner.Nonce}))
	require.False(t, d.recordProbe(owner, probeResult{refused: true}))

	groups["processor"] = append(groups["processor"], memberOf(2, "b"))
	require.Equal(t, peers, d.peers(groups, time.Now()))
	require.True(t, d.recordProbe(owner, probeResult{refused: true}))
}
